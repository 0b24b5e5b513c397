package store

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// skewedEvents adds the channels c1 to c1250, whose events are interleaved. Each has 2 messages with the tag "thread",
// and 30 others. The channel "huge" has another 10,000, and "secret" is private. Author(1) writes nearly all of them.
// The oldest events of "huge" are the rare ones: they have the tag "rare" or are by Author(2), and some have kind 1.
const skewedEvents = `
WITH added AS (
    INSERT INTO ingest.channels (community_id, h, visibility, created_by)
    SELECT $1, CASE n WHEN 0 THEN 'huge' WHEN 1251 THEN 'secret' ELSE 'c' || n END,
        CASE n WHEN 1251 THEN 'private' ELSE 'open' END, sha256('author1')
    FROM generate_series(0, 1251) AS n RETURNING id, h
), messages AS (
    SELECT c.id AS channel_id, sha256((c.h || '/' || n)::bytea) AS id,
        CASE c.h WHEN 'huge' THEN 4 * n ELSE 1252 * n + c.id % 1252 END AS created_at,
        CASE WHEN c.h IN ('huge', 'secret') AND n IN (3, 4) THEN sha256('author2') ELSE sha256('author1') END AS pubkey,
        CASE WHEN c.h IN ('huge', 'secret') AND n IN (2, 4) THEN 1 ELSE 9 END AS kind,
        CASE WHEN n IN (1, 2) THEN ARRAY[ingest.index_key($1, 't', 'thread'), ingest.index_key($1, 'g', 'common')]
            || CASE WHEN c.h IN ('huge', 'secret') THEN ARRAY[ingest.index_key($1, 't', 'rare')] END END AS tag_keys
    FROM added c CROSS JOIN generate_series(1, CASE c.h WHEN 'huge' THEN 10000 ELSE 32 END) AS n
)
INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, channel_id, kind, size,
    in_thread, imported, id, pubkey, tag_keys, body)
SELECT $1, row_number() OVER (ORDER BY created_at), ingest.ord(created_at, id), ingest.author_key(pubkey), created_at,
    now(), channel_id, kind, 400, false, false, id, pubkey, tag_keys, convert_to(repeat('x', 400), 'UTF8')
FROM messages ORDER BY created_at`

func probeWith(t *testing.T, s *Store, sql string, args []any) (e plan.Extent) {
	t.Helper()
	require.NoError(t, s.Read(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql, args...).Scan(&e.Entries, &e.Span)
	}))
	return e
}

// idsOf runs a plan from plan.Rows as it is.
func idsOf(t *testing.T, s *Store, p plan.Plan) (ids [][]byte) {
	t.Helper()
	require.NoError(t, s.Read(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, "SELECT id FROM ("+p.SQL+") AS result WHERE id IS NOT NULL", p.Args...)
		var err error
		ids, err = pgx.CollectRows(rows, pgx.RowTo[[]byte])
		return err
	}))
	return ids
}

func isOverrun(id []byte) bool { return len(id) == 0 }

// A query must be cheap if any one of its conditions is selective (P14), whichever index the filter suggests.
func TestRefine_BoundsBuffers(t *testing.T) {
	s := New(pgtest.New(t), time.Minute, time.Minute, nil)
	db := fixture.New(t.Context(), s.pool)
	r := access.Reader{Community: db.Community(t, "open"), Keys: []nostr.PubKey{fixture.Author(3)}, Now: fixture.End}
	db.Exec(t, skewedEvents, int64(r.Community))
	db.Exec(t, `INSERT INTO ingest.event_tags SELECT unnest(tag_keys), ord, community_id, seq, kind FROM ingest.events`)
	type tags = []nostr.TagCondition
	common := []nostr.PubKey{fixture.Author(1)}
	rare := []nostr.PubKey{fixture.Author(2)}
	chat := []nostr.Kind{nostr.KindChat}
	note := []nostr.Kind{nostr.KindText}
	cases := map[string]struct {
		filter nostr.Filter
		events int
	}{
		"common tag in a small channel": {nostr.Filter{Kinds: chat, Tags: tags{tag('h', "c7"), tag('t', "thread")}}, 2},
		"rare tag in a huge channel":    {nostr.Filter{Tags: tags{tag('h', "huge"), tag('t', "rare")}}, 2},
		"rare author in a huge channel": {nostr.Filter{Authors: rare, Tags: tags{tag('h', "huge")}}, 2},
		"rare author in a hidden one":   {nostr.Filter{Authors: rare, Tags: tags{tag('h', "huge", "secret")}}, 2},
		"common author in a channel":    {nostr.Filter{Authors: common, Tags: tags{tag('h', "c7")}}, planLimit},
		"rare author and common tag":    {nostr.Filter{Authors: rare, Tags: tags{tag('t', "thread")}}, 0},
		"rare tag and common tag":       {nostr.Filter{Tags: tags{tag('g', "common"), tag('t', "rare")}}, 2},
		"rare kind and common tag":      {nostr.Filter{Kinds: note, Tags: tags{tag('t', "thread")}}, 1},
		"rare kind and common author":   {nostr.Filter{Kinds: note, Authors: common}, 1},
		"rare kind in a huge channel":   {nostr.Filter{Kinds: note, Tags: tags{tag('h', "huge"), tag('t', "thread")}}, 1},
	}
	check := func(name string, f *nostr.Filter, events int) {
		p, _ := plan.Rows(f, r, planLimit, 1<<20)
		unrefined := s.explain(t, p, true)
		buffers := 0
		require.NoError(t, p.Refine(func(sql string, args []any) (plan.Extent, error) {
			tree := s.explain(t, plan.Plan{SQL: sql, Args: args}, true)
			buffers += tree.Hit + tree.Read
			return probeWith(t, s, sql, args), nil
		}))
		tree := s.explain(t, p, true)
		buffers += tree.Hit + tree.Read
		t.Logf("%s: %d buffers with %s, instead of %d", name, buffers, p.Shape, unrefined.Hit+unrefined.Read)
		require.LessOrEqual(t, buffers, 300, name)
		require.Len(t, slices.DeleteFunc(idsOf(t, s, p), isOverrun), events, name)
	}
	// Until a vacuum, a probe also reads the table.
	first := cases["common tag in a small channel"]
	check("before a vacuum", &first.filter, first.events)
	fixture.New(t.Context(), s.pool).Vacuum(t)
	for name, c := range cases {
		check(name, &c.filter, c.events)
	}
	check("common author in a huge channel", &nostr.Filter{Authors: common, Tags: tags{tag('h', "huge")}}, planLimit)
}

// Each driver must apply all conditions and access rules. The fixture has private channels and gift wraps.
func TestRefine_EveryDriverHasTheSameResult(t *testing.T) {
	s := New(pgtest.New(t), time.Minute, time.Minute, nil)
	fixture.New(t.Context(), s.pool).Seed(t, 3000)
	r := access.Reader{Community: fixture.Seeded, Keys: []nostr.PubKey{fixture.Author(2)}, Now: fixture.End}
	authors := []nostr.PubKey{fixture.Author(1), fixture.Author(6), fixture.Author(49)}
	strangers := make([]nostr.PubKey, 40) // so many that another driver is worth a probe
	for i := range strangers {
		strangers[i][0] = byte(i)
	}
	mentions := tag('p', hexOf(fixture.Author(3)), hexOf(fixture.Author(4)))
	channels := tag('h', "c1", "c2", "c4")
	drivers := map[plan.Driver]bool{}
	for _, f := range []nostr.Filter{
		{Authors: authors, Tags: []nostr.TagCondition{channels}},
		{Authors: authors, Kinds: []nostr.Kind{7}, Tags: []nostr.TagCondition{channels, mentions}},
		{Authors: authors, Kinds: []nostr.Kind{7, 1059}},
		{Authors: slices.Concat(authors, strangers), Kinds: []nostr.Kind{7, 1059}},
	} {
		for _, limit := range []int{3, 1000} { // the second one is stepped
			first, _ := plan.Rows(&f, r, limit, 1<<20)
			want := idsOf(t, s, first)
			require.NotEmpty(t, want)
			for forced := range 3 {
				p, _ := plan.Rows(&f, r, limit, 1<<20)
				p.CheckChannels([]string{"c1"})
				probes := 0
				require.NoError(t, p.Refine(func(string, []any) (plan.Extent, error) {
					probes++
					if probes > forced {
						return plan.Extent{}, nil
					}
					return plan.Extent{Entries: 1 << 20}, nil
				}))
				drivers[p.Shape.Driver] = true
				require.Contains(t, p.Args, []string{"c1"})
				require.Equal(t, want, idsOf(t, s, p), p.Shape)
			}
		}
	}
	require.Len(t, drivers, 4)
}
