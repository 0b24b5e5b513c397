package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
)

// addReplies makes the events of author $2 replies to root $1.
const addReplies = `
WITH e AS (UPDATE ingest.events SET in_thread = true WHERE pubkey = $2 RETURNING *),
tags AS (
    INSERT INTO ingest.event_tags
    SELECT ingest.index_key(community_id, 'e', ingest.tag_key($1)), ord, community_id, seq, kind FROM e),
counts AS (
    INSERT INTO ingest.reply_counts SELECT community_id, id, 1, 1, 1,
        channel_id, ingest.arrival(created_at, committed_at, imported), seq
    FROM ingest.events WHERE id = $1)
INSERT INTO ingest.replies SELECT community_id, id, $1, $1, 1, false, pubkey, created_at, NULL,
    ingest.arrival(created_at, committed_at, imported), seq
FROM e`

func TestReadPage_CostsItsRowsDuringAFlood(t *testing.T) {
	t.Parallel()
	pgtest.Fresh(t)
	pool := pgtest.NewAs(t, Role)
	admin := pgtest.New(t)
	s, err := New(testConfig(), Deps{DB: pool})
	require.NoError(t, err)
	db := fixture.New(t.Context(), admin)
	community := db.Community(t, "open")
	db.Channel(t, community, "alerts", "open")
	post := func(author nostr.PubKey, kind nostr.Kind, first, count int) {
		db.Load(t, community, `
SELECT sha256(('event' || n)::bytea), $2::bytea, $3::int, extract(epoch FROM now())::bigint - n % 300,
    (SELECT id FROM ingest.channels), $6::bytea
FROM generate_series($4::int, $4 + $5::int - 1) AS n`,
			author[:], int(kind), first, count, chatAt(1, "").AppendJSON(nil))
	}
	post(member, nostr.KindChat, 0, 3000)
	root := fixture.EventID(2999)
	post(bot, nostr.KindChat, 3000, 3000)
	post(member, nostr.KindReaction, 6000, 3000)
	db.Exec(t, addReplies, root[:], bot[:])
	db.Vacuum(t)

	entriesRead := func() (n int) {
		for _, conn := range append(pool.AcquireAllIdle(t.Context()), admin.AcquireAllIdle(t.Context())...) {
			_, err := conn.Exec(t.Context(), `SELECT pg_stat_force_next_flush()`)
			conn.Release()
			require.NoError(t, err)
		}
		require.NoError(t, admin.QueryRow(t.Context(), `SELECT sum(idx_tup_read) FROM pg_stat_user_indexes`).Scan(&n))
		return n
	}
	message := fixture.EventID(1500)
	reply := fixture.EventID(4500)
	for name, c := range map[string]struct{ root, around []byte }{
		"channel": {}, "within the channel": {around: message[:]},
		"thread": {root: root[:]}, "within the thread": {root[:], reply[:]},
	} {
		before := entriesRead()
		page, err := s.ReadPage(t.Context(), &searchv1.ReadPageRequest{
			Community: int64(community), Principal: principal(member), Channel: "alerts", Root: c.root,
			Related: true, Summaries: true,
			Rows: &searchv1.ReadPageRequest_Timeline{Timeline: &searchv1.TimelineRows{
				Around: c.around, Kinds: []uint32{9, 40003, 40099},
			}},
		})
		require.NoError(t, err)
		require.Len(t, page.GetRows(), 50, name)
		require.Less(t, entriesRead()-before, 200, name)
	}
}

// The page looks for a thread only where its scan has passed one, so each limit ends the scan at another row.
func TestReadPage_SummarizesEveryThreadOfATimeline(t *testing.T) {
	s, db := newService(t, testConfig())
	community := db.Community(t, "open")
	db.Channel(t, community, "lobby", "open")
	const messages = 6
	post := func(author nostr.PubKey, first, count int) {
		db.Load(t, community, `
SELECT sha256(('event' || n)::bytea), $2::bytea, 9, extract(epoch FROM now())::bigint,
    (SELECT id FROM ingest.channels WHERE community_id = $1), $5::bytea
FROM generate_series($3::int, $3 + $4::int - 1) AS n`, author[:], first, count, chatAt(1, "").AppendJSON(nil))
	}
	post(member, 0, messages)
	roots := []int{0, 2, 3, 5}
	for _, n := range roots {
		root := fixture.EventID(n)
		author := nostr.PubKey{byte(1 + n)}
		post(author, messages+n, 1)
		db.Exec(t, addReplies, root[:], author[:])
	}
	late := fixture.EventID(3) // it was imported after its reply
	db.Exec(t, `UPDATE ingest.events SET imported = true, created_at = ingest.arrival(created_at, committed_at, false)
WHERE community_id = $1 AND id = $2`, int64(community), late[:])
	db.Exec(t, `UPDATE ingest.reply_counts SET seq = -seq WHERE community_id = $1 AND id = $2`, int64(community), late[:])

	summarized := func(rows *searchv1.TimelineRows) (ids []nostr.ID) {
		page, err := s.ReadPage(t.Context(), &searchv1.ReadPageRequest{
			Community: int64(community), Principal: principal(member), Channel: "lobby", Summaries: true,
			Rows: &searchv1.ReadPageRequest_Timeline{Timeline: rows},
		})
		require.NoError(t, err)
		require.Len(t, page.GetRows(), int(rows.GetLimit()))
		for _, thread := range page.GetThreads() {
			ids = append(ids, nostr.ID(thread.GetRoot()))
		}
		return ids
	}
	rootsAmong := func(first, count int) (ids []nostr.ID) {
		for _, n := range roots {
			if first <= n && n < first+count {
				ids = append(ids, fixture.EventID(n))
			}
		}
		return ids
	}
	oldest := fixture.EventID(0)
	for limit := 1; limit < messages; limit++ {
		require.Equal(t, rootsAmong(messages-limit, limit), summarized(&searchv1.TimelineRows{Limit: uint32(limit)}))
		require.Equal(t, rootsAmong(1, limit), summarized(&searchv1.TimelineRows{Limit: uint32(limit), After: oldest[:]}))
	}
}
