package commitlog_test

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestPack_IsReversible(t *testing.T) {
	t.Parallel()
	piece := rapid.OneOf(rapid.StringMatching(`[0-9a-f]{60,70}`), rapid.StringMatching(`[0-9a-f]{128}`),
		rapid.StringMatching(`0{64}`), rapid.StringMatching(`[ -~é]{0,8}`))
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOf(piece).Draw(t, "pieces"), "")
		got, err := commitlog.Unpack(commitlog.Pack([]byte(text)))
		require.NoError(t, err)
		require.Equal(t, text, string(got))
	})
}

func TestPack_HalvesIDsKeysAndSignatures(t *testing.T) {
	t.Parallel()
	json := nostrtest.Raw(nostrtest.Event(t, "alice"))
	require.Len(t, commitlog.Pack(json), len(json)-4*31)
}

func TestUnpack_RejectsTruncatedBody(t *testing.T) {
	t.Parallel()
	_, err := commitlog.Unpack([]byte("{\x00short"))
	require.ErrorIs(t, err, commitlog.ErrCorrupt)
}

func TestOrd_SortsLikeNIP01(t *testing.T) {
	t.Parallel()
	times := rapid.OneOf(rapid.Int64Range(0, 2), rapid.Int64Range(commitlog.MaxCreatedAt-1, commitlog.MaxCreatedAt))
	rapid.Check(t, func(t *rapid.T) {
		first := times.Draw(t, "first")
		second := times.Draw(t, "second")
		a := nostr.ID(rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(t, "a"))
		b := nostr.ID(rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(t, "b"))
		byID := bytes.Compare(a[:], b[:])
		require.Equal(t, cmp.Or(cmp.Compare(second, first), byID),
			cmp.Or(cmp.Compare(commitlog.Ord(second, b), commitlog.Ord(first, a)), byID))

		since := rapid.OneOf(times, rapid.Int64()).Draw(t, "since")
		until := rapid.OneOf(times, rapid.Int64()).Draw(t, "until")
		low, high := commitlog.OrdRange(since, until)
		ord := commitlog.Ord(first, a)
		require.Equal(t, since <= first && first <= until, low <= ord && ord <= high)
	})
}

// newLog creates a community and returns a log with the given events.
func newLog(t *testing.T, db *pgxpool.Pool, events ...*nostr.Event) *commitlog.Log {
	t.Helper()
	l := &commitlog.Log{}
	var salt []byte
	err := db.QueryRow(t.Context(), `INSERT INTO ingest.communities DEFAULT VALUES RETURNING id, index_salt`).
		Scan(&l.Community, &salt)
	require.NoError(t, err)
	l.Salt = commitlog.Salt(salt)
	return with(l, events...)
}

// with returns a log of the same community with other events.
func with(l *commitlog.Log, events ...*nostr.Event) *commitlog.Log {
	next := &commitlog.Log{Community: l.Community, Salt: l.Salt}
	for _, ev := range events {
		next.Events = append(next.Events, commitlog.Event{Event: ev, JSON: nostrtest.Raw(ev)})
	}
	return next
}

func send(t *testing.T, db *pgxpool.Pool, a *commitlog.Append) {
	t.Helper()
	b := &pgx.Batch{}
	a.Queue(b)
	require.NoError(t, db.SendBatch(t.Context(), b).Close())
}

func logs(list ...*commitlog.Log) *commitlog.Append { return &commitlog.Append{Logs: list} }

func query[T any](t *testing.T, db *pgxpool.Pool, sql string, args ...any) (value T) {
	t.Helper()
	require.NoError(t, db.QueryRow(t.Context(), sql, args...).Scan(&value))
	return value
}

func TestAppend(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	note := func(content string, opts ...nostrtest.Option) *nostr.Event {
		return nostrtest.Event(t, "alice", append(opts, nostrtest.Content(content))...)
	}
	epoch, err := postgres.ReadEpoch(t.Context(), db)
	require.NoError(t, err)

	t.Run("numbers each community's events in order", func(t *testing.T) {
		one := newLog(t, db, note("a"), note("b"))
		one.Reserved = 1
		other := newLog(t, db, note("a"))
		send(t, db, logs(one, other))
		next := with(one, note("c"))
		send(t, db, logs(next))
		require.Equal(t, commitlog.Position{}, one.After)
		require.Equal(t, commitlog.Position{Epoch: epoch, Seq: 1}, other.Upto)
		require.Equal(t, one.Upto, next.After)
		require.Equal(t, "1a 2b 4c", query[string](t, db, `
SELECT string_agg(seq || (json::json ->> 'content'), ' ' ORDER BY seq) FROM ingest.event_json
WHERE community_id = $1`, one.Community))
	})

	t.Run("Go and SQL encodings agree", func(t *testing.T) {
		bob := nostrtest.PubKey("bob").String()
		for i := range 20 {
			ev := nostrtest.Event(t, strconv.Itoa(i), nostrtest.Tag("p", bob), nostrtest.Tag("p", bob),
				nostrtest.Tag("t", "é"), nostrtest.Tag("h", "general"), nostrtest.Tag("long", "name"))
			l := newLog(t, db, ev)
			send(t, db, logs(l))
			require.True(t, query[bool](t, db, `
SELECT ord = ingest.ord(created_at, id) AND author_key = ingest.author_key(pubkey) AND cardinality(tag_keys) = 2
    AND tag_keys @> ARRAY[ingest.index_key($1, 'p', $2), ingest.index_key($1, 't', $3)] AND ingest.unpack(body) = $4
    AND tag_keys = ARRAY(SELECT key FROM ingest.event_tags t WHERE t.community_id = $1 AND t.ord = e.ord ORDER BY key)
FROM ingest.events e WHERE community_id = $1`,
				l.Community, postgres.TagKey(bob), postgres.TagKey("é"), string(nostrtest.Raw(ev))))
			body := query[commitlog.JSON](t, db, `SELECT body FROM ingest.events WHERE community_id = $1`, l.Community)
			require.Equal(t, string(nostrtest.Raw(ev)), string(body))
		}
	})

	t.Run("records the audience", func(t *testing.T) {
		private := newLog(t, db, note("", nostrtest.Kind(30175)))
		send(t, db, logs(private))
		mixed := newLog(t, db, note("public"), note("", nostrtest.Kind(nostr.KindGiftWrap)),
			note("", nostrtest.Kind(nostr.KindGiftWrap), nostrtest.Tag("p", nostrtest.PubKey("bob").String())))
		send(t, db, logs(mixed))
		const sizes = `
SELECT array_agg(coalesce(cardinality(audience), -1) ORDER BY seq) FROM ingest.events WHERE community_id = $1`
		require.Equal(t, []int{0}, query[[]int](t, db, sizes, private.Community))
		require.Equal(t, []int{-1, 0, 1}, query[[]int](t, db, sizes, mixed.Community))
	})

	t.Run("skips only the logs whose cached authorization does not hold", func(t *testing.T) {
		ev := note("cached")
		valid := newLog(t, db, ev)
		outdated := newLog(t, db, ev)
		outdated.Version = -1
		stored := newLog(t, db, ev)
		send(t, db, logs(stored))
		deleted := newLog(t, db, ev)
		query[int](t, db, `INSERT INTO ingest.tombstones VALUES ($1, $2, $2, $2) RETURNING 1`, deleted.Community, ev.ID[:])
		banned := newLog(t, db, ev)
		query[int](t, db, `INSERT INTO ingest.banned_events (community_id, id, reason, decided_by)
VALUES ($1, $2, '', $2) RETURNING 1`, banned.Community, ev.ID[:])
		locked := newLog(t, db, ev)
		tx, err := db.Begin(t.Context())
		require.NoError(t, err)
		defer tx.Rollback(t.Context())
		_, err = tx.Exec(t.Context(), `SELECT FROM commitlog.heads WHERE community_id = $1 FOR UPDATE`, locked.Community)
		require.NoError(t, err)

		for _, expired := range []commitlog.Cached{{Epoch: epoch + 1}, {Epoch: epoch, ValidUntil: 1}} {
			send(t, db, &commitlog.Append{Logs: []*commitlog.Log{valid}, Cached: &expired})
			require.False(t, valid.Appended)
		}
		all := logs(outdated, stored, deleted, valid, banned, locked)
		all.Cached = &commitlog.Cached{Epoch: epoch}
		send(t, db, all)
		for _, l := range all.Logs {
			require.Equal(t, l == valid, l.Appended)
		}
		require.Equal(t, 2, query[int](t, db, `SELECT count(*) FROM ingest.events WHERE id = $1`, ev.ID[:]))
	})

	t.Run("a reader cannot continue at a position that a failover lost", func(t *testing.T) {
		l := newLog(t, db, note("a"), note("b"))
		send(t, db, logs(l))
		const old = 7
		query[int](t, db, `UPDATE commitlog.heads SET history = $2 WHERE community_id = $1 RETURNING 1`, l.Community, old)
		resolve := func(epoch, seq int64) int {
			return query[int](t, db, `SELECT coalesce(commitlog.resolve($1, $2, $3), -1)`, l.Community, epoch, seq)
		}
		require.Equal(t, []int{2, -1}, []int{resolve(old, 2), resolve(old, 4)})
		send(t, db, logs(with(l, note("c"), note("d"), note("e"))))
		require.Equal(t, []int{0, 1, -1, 4, -1},
			[]int{resolve(0, 0), resolve(old, 1), resolve(old, 4), resolve(epoch, 4), resolve(old+1, 1)})
	})

	t.Run("a deleted event is kept only for consumers that have not passed it", func(t *testing.T) {
		l := newLog(t, db, note("a", nostrtest.Tag("t", "x")), note("b", nostrtest.Tag("t", "x")))
		send(t, db, logs(l))
		_, err := db.Exec(t.Context(), `UPDATE commitlog.cursors SET seq = 1 WHERE community_id = $1`, l.Community)
		require.NoError(t, err)
		_, err = db.Exec(t.Context(), `DELETE FROM ingest.events WHERE community_id = $1`, l.Community)
		require.NoError(t, err)
		require.Equal(t, []int{2},
			query[[]int](t, db, `SELECT array_agg(seq) FROM commitlog.entries WHERE community_id = $1`, l.Community))
		require.Zero(t, query[int](t, db, `SELECT count(*) FROM ingest.event_tags WHERE community_id = $1`, l.Community))
	})
}
