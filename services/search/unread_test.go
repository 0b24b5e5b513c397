package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
)

// tagReactions makes every reaction name the person $1.
const tagReactions = `
INSERT INTO ingest.event_tags
SELECT ingest.index_key(community_id, 'p', ingest.tag_key($1)), ord, community_id, seq, kind
FROM ingest.events WHERE kind = 7`

// In a real community, each of these rows would be on a page of its own.
func TestCountUnread_FetchesNeitherOwnMessagesNorTheirReactions(t *testing.T) {
	t.Parallel()
	pgtest.Fresh(t)
	pool := pgtest.NewAs(t, Role)
	admin := pgtest.New(t)
	s, err := New(testConfig(), Deps{DB: pool})
	require.NoError(t, err)
	db := fixture.New(t.Context(), admin)
	community := db.Community(t, "open")
	db.Channel(t, community, "general", "open")
	db.Channel(t, community, "left", "private")
	post := func(author nostr.PubKey, kind nostr.Kind, channel string, count int) {
		db.Load(t, community, `
SELECT sha256(($4::text || $3::int || n)::bytea), $2::bytea, $3::int, extract(epoch FROM now())::bigint - 60 - n,
    (SELECT id FROM ingest.channels WHERE h = $4), $6::bytea
FROM generate_series(1, $5::int) AS n`, author[:], int(kind), channel, count, chatAt(1, "").AppendJSON(nil))
	}
	post(member, nostr.KindChat, "general", 60)
	post(member, nostr.KindChat, "left", 400)
	post(bot, nostr.KindReaction, "general", 400)
	db.Exec(t, tagReactions, member[:])
	db.Exec(t, `UPDATE ingest.events SET expires_at = 1 WHERE seq <= 10`)
	db.Vacuum(t)

	rowsFetched := func() (n int) {
		for _, conn := range append(pool.AcquireAllIdle(t.Context()), admin.AcquireAllIdle(t.Context())...) {
			_, err := conn.Exec(t.Context(), `SELECT pg_stat_force_next_flush()`)
			conn.Release()
			require.NoError(t, err)
		}
		require.NoError(t, admin.QueryRow(t.Context(),
			`SELECT sum(idx_tup_fetch) FROM pg_stat_user_tables WHERE relname IN ('events', 'event_tags')`).Scan(&n))
		return n
	}
	before := rowsFetched()
	request := &searchv1.CountUnreadRequest{Community: int64(community), Reader: member[:]}
	summary, err := s.CountUnread(t.Context(), request)
	require.NoError(t, err)
	require.Len(t, summary.GetUnanswered(), 50, "without the erased messages, and those of the hidden channel")
	require.Less(t, rowsFetched()-before, 100)
}
