package commitlog

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errUnavailable = errors.New("unavailable")

// fixture is a log with one consumer, "audit", that reads envelopes and audit records.
type fixture struct {
	Consumer
	t     *testing.T
	admin *pgxpool.Pool
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, admin: pgtest.New(t)}
	f.Consumer = Consumer{Name: "audit", DB: pgtest.NewAs(t, "apiary_audit"), Log: slog.New(slog.DiscardHandler)}
	f.exec(`DELETE FROM commitlog.consumers; INSERT INTO commitlog.consumers VALUES ('audit', true, true)`)
	return f
}

func (f *fixture) exec(sql string, args ...any) {
	f.t.Helper()
	_, err := f.admin.Exec(f.t.Context(), sql, args...)
	require.NoError(f.t, err)
}

func (f *fixture) count(table string) (n int) {
	f.t.Helper()
	require.NoError(f.t, f.admin.QueryRow(f.t.Context(), `SELECT count(*) FROM commitlog.`+table).Scan(&n))
	return n
}

// commit appends a batch with one audit record per action.
func (f *fixture) commit(actions ...string) {
	f.t.Helper()
	var records []*busv1.AuditRecord
	for _, action := range actions {
		records = append(records, &busv1.AuditRecord{Action: action})
	}
	require.NoError(f.t, pgx.BeginFunc(f.t.Context(), f.admin, func(tx pgx.Tx) error {
		return AppendAudit(f.t.Context(), tx, records...)
	}))
}

// expireDelays ends all leases and retry delays.
func (f *fixture) expireDelays() {
	f.exec(`UPDATE commitlog.deliveries SET available_at = now(); UPDATE commitlog.purges SET available_at = now()`)
}

// receive runs one delivery on a new replica and returns its messages. handle may be nil.
func (f *fixture) receive(handle func([]*Message)) (received []*Message) {
	f.t.Helper()
	replica := f.Consumer
	replica.Handle = func(_ context.Context, messages []*Message) error {
		if received = messages; handle != nil {
			handle(messages)
		}
		return nil
	}
	_, err := replica.deliver(f.t.Context())
	require.NoError(f.t, err)
	return received
}

func actions(messages []*Message) (list []string) {
	for _, m := range messages {
		list = append(list, m.Audit.GetAction())
	}
	return list
}

func TestAppendAudit_FollowsTransactionOutcome(t *testing.T) {
	f := newFixture(t)
	begin := func(role, action string) pgx.Tx {
		tx, err := pgtest.NewAs(t, role).Begin(t.Context())
		require.NoError(t, err)
		t.Cleanup(func() { _ = tx.Rollback(context.WithoutCancel(t.Context())) })
		require.NoError(t, AppendAudit(t.Context(), tx, &busv1.AuditRecord{Action: action}))
		return tx
	}
	slow := begin("apiary_media", "slow")
	require.NoError(t, begin("apiary_workflow", "aborted").Rollback(t.Context()))
	require.NoError(t, begin("apiary_workflow", "fast").Commit(t.Context()))
	require.Equal(t, []string{"fast"}, actions(f.receive(nil)))
	require.NoError(t, slow.Commit(t.Context()))
	require.Equal(t, []string{"slow"}, actions(f.receive(nil)), "a late commit with a lower ID must not be skipped")
}

func TestConsumer_AppliesPerMessageResults(t *testing.T) {
	f := newFixture(t)
	f.commit("ok", "retry", "poison")
	first := f.receive(func(m []*Message) {
		m[1].Retry(errUnavailable)
		m[2].DeadLetter(errors.New("bad input \x00\xff"))
	})
	require.NotEqual(t, first[0].Key, first[1].Key)
	f.expireDelays()
	second := f.receive(nil)
	require.Equal(t, []string{"retry"}, actions(second))
	require.Equal(t, first[1].Key, second[0].Key)
	require.Zero(t, f.count("deliveries"))
	require.Equal(t, 1, f.count("dead_letters"))

	f.exec(`SELECT commitlog.requeue_dead_letters('audit')`)
	require.Equal(t, first[2].Key, f.receive(nil)[2].Key)
	require.Zero(t, f.count("dead_letters"))
}

func TestConsumer_DeadLettersOnlyMessagesThatPanic(t *testing.T) {
	f := newFixture(t)
	f.commit("a", "poison", "retry")
	f.commit("b", "poison", "c")
	var handled []*Message
	f.receive(func(messages []*Message) {
		for _, m := range messages {
			switch m.Audit.GetAction() {
			case "poison":
				messages[0].Retry(errUnavailable) // must be discarded
				panic("bug")
			case "retry":
				m.Retry(errUnavailable)
			}
		}
		handled = append(handled, messages...)
	})
	require.Equal(t, []string{"a", "retry", "b", "c"}, actions(handled))
	require.Equal(t, 2, f.count("dead_letters"))
	require.Equal(t, 2, f.count("dead_letters WHERE item = -2 AND error LIKE '%panicked: bug%'"))
	f.expireDelays()
	require.Equal(t, []string{"retry"}, actions(f.receive(nil)))
}

func TestConsumer_OutageNeverDeadLetters(t *testing.T) {
	f := newFixture(t)
	f.commit("a", "b")
	f.exec(`UPDATE commitlog.deliveries SET attempts = 100000`)
	f.Handle = func(context.Context, []*Message) error { return errUnavailable }
	_, err := f.deliver(t.Context())
	require.ErrorIs(t, err, errUnavailable)
	require.Empty(t, f.receive(nil), "the retry must be delayed")
	f.expireDelays()
	require.Equal(t, []string{"a", "b"}, actions(f.receive(nil)))
	require.Zero(t, f.count("dead_letters"))
}

func TestConsumer_SkipsLiveCopiesAndCorruptPayloads(t *testing.T) {
	f := newFixture(t)
	f.commit("a")
	data, err := proto.Marshal(&busv1.EnvelopeBatch{Envelopes: []*commonv1.Envelope{
		{Header: &commonv1.Header{Partition: 9}},
		{Header: &commonv1.Header{Partition: 2, DueAt: 1}},
		{Header: &commonv1.Header{Partition: 2}, Raw: []byte("event")},
	}})
	require.NoError(t, err)
	f.exec(`INSERT INTO commitlog.messages VALUES (1, 1, '\xff'), (1, 2, $1)`, data)
	got := f.receive(nil)
	require.Len(t, got, 2)
	require.Equal(t, "event", string(got[0].Envelope.GetRaw()))
	require.Equal(t, "a", got[1].Audit.GetAction())
	require.Equal(t, 1, f.count("dead_letters"))
}

func TestConsumer_ExpiredLeaseMovesToAnotherReplica(t *testing.T) {
	f := newFixture(t)
	f.leaseTTL = time.Hour
	f.commit("a")
	f.receive(func(stale []*Message) {
		f.commit("b")
		require.Equal(t, []string{"b"}, actions(f.receive(nil)), "a leased batch must be skipped")
		f.expireDelays()
		require.Equal(t, []string{"a"}, actions(f.receive(func(m []*Message) { m[0].Retry(errUnavailable) })))
		stale[0].DeadLetter(errUnavailable)
	})
	require.Equal(t, 1, f.count("deliveries"), "the stale replica's result must be ignored")
	require.Zero(t, f.count("dead_letters"))
}

func TestConsumer_ExtendsLeaseWhileHandling(t *testing.T) {
	f := newFixture(t)
	f.leaseTTL = 30 * time.Millisecond
	f.commit("a")
	require.Len(t, f.receive(func([]*Message) {
		f.exec(`UPDATE commitlog.deliveries SET available_at = '-infinity'`)
		extended := func() bool { return f.count("deliveries WHERE isfinite(available_at)") == 1 }
		require.Eventually(t, extended, time.Minute, 10*time.Millisecond)
	}), 1)
}

func TestConsumer_CatchesUpWhileNATSIsDown(t *testing.T) {
	f := newFixture(t)
	server := bustest.New(t)
	f.Bus = server.Connect(t)
	server.Stop(t)
	var want, got []string
	for i := range 2*maxBatches + 1 {
		want = append(want, strconv.Itoa(i))
		f.commit(want[i])
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	f.Handle = func(_ context.Context, messages []*Message) error {
		if got = append(got, actions(messages)...); len(got) >= len(want) {
			cancel()
		}
		return nil
	}
	require.NoError(t, f.Run(ctx, func() {}))
	require.Equal(t, want, got)
}

func TestLease_CachedPlanDoesNotScanBacklog(t *testing.T) {
	f := newFixture(t)
	f.exec(`ANALYZE commitlog.deliveries`)
	tx, err := f.DB.BeginTx(t.Context(), pgx.TxOptions{BeginQuery: sqlBegin})
	require.NoError(t, err)
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	const execute = `EXECUTE lease('audit', '1s', 32)`
	_, err = tx.Exec(t.Context(), sqlConfigure+`; PREPARE lease AS `+sqlLease+`;`+execute)
	require.NoError(t, err)

	f.exec(`SELECT commitlog.append_audit('') FROM generate_series(1, 200)`)
	var plan string
	require.NoError(t, tx.QueryRow(t.Context(), `EXPLAIN (ANALYZE, FORMAT YAML) `+execute).Scan(&plan))
	require.Contains(t, plan, "Actual Rows: 32")
	require.NotRegexp(t, `Rows Removed by Filter: [1-9]`, plan)
}

func TestConsumer_ReportsGapUntilHandled(t *testing.T) {
	f := newFixture(t)
	f.exec(`UPDATE commitlog.consumers SET dropped_batches = 3`)
	var reported []int64
	for _, result := range []error{errUnavailable, nil, nil} {
		f.OnGap = func(_ context.Context, n int64) error {
			reported = append(reported, n)
			return result
		}
		_, err := f.checkGap(t.Context())
		require.ErrorIs(t, err, result)
	}
	require.Equal(t, []int64{3, 3}, reported)
}

func TestConsumer_CannotTakeAnotherServicesWork(t *testing.T) {
	f := newFixture(t)
	f.commit("a")
	f.DB = pgtest.NewAs(t, "apiary_workflow")
	require.Empty(t, f.receive(nil))
	_, err := f.checkGap(t.Context())
	require.ErrorContains(t, err, "the role is not apiary_audit")
}

func TestPurge_FollowsEarlierBatchesAndRepeatsUntilDone(t *testing.T) {
	f := newFixture(t)
	f.exec(`INSERT INTO commitlog.consumers (name) VALUES ('media')`)
	f.commit("earlier")
	want := Purge{Community: 7, PubKey: &nostr.PubKey{1}, Until: 99}
	b := &pgx.Batch{}
	want.Queue(b)
	require.NoError(t, pgtest.NewAs(t, "apiary_ingest").SendBatch(t.Context(), b).Close())

	step := func(done bool, result error) (called bool) {
		f.Purge = func(_ context.Context, got Purge) (bool, error) {
			require.Equal(t, want, got)
			called = true
			return done, result
		}
		_, err := f.purge(t.Context())
		require.ErrorIs(t, err, result)
		return called
	}
	require.False(t, step(true, nil), "the purge must wait for the earlier batch")
	f.receive(nil)
	f.commit("later")
	require.True(t, step(true, errUnavailable))
	f.expireDelays()
	require.True(t, step(false, nil))
	require.True(t, step(true, nil))
	require.Equal(t, 1, f.count("purges"), "media has not acknowledged yet")

	f.Name, f.DB = "media", pgtest.NewAs(t, "apiary_media")
	require.True(t, step(true, nil))
	require.Zero(t, f.count("purges"))
}

func TestConsumer_RedeliversAfterHistoryChange(t *testing.T) {
	f := newFixture(t)
	f.commit("lost")
	// Rewriting the table changes postgres.HistoryID, as a restore does.
	f.receive(func([]*Message) { f.exec(`VACUUM FULL public.apiary_migrations`) })
	f.expireDelays()
	require.Equal(t, []string{"lost"}, actions(f.receive(nil)))
	require.Zero(t, f.count("deliveries"))
}

func TestConsumer_RetriesPurgeAndGapAfterPanic(t *testing.T) {
	f := newFixture(t)
	f.exec(`UPDATE commitlog.consumers SET dropped_batches = 3`)
	b := &pgx.Batch{}
	Purge{Community: 7}.Queue(b)
	require.NoError(t, pgtest.NewAs(t, "apiary_ingest").SendBatch(t.Context(), b).Close())
	var gaps, purges atomic.Int32
	f.OnGap = func(context.Context, int64) error { panic(gaps.Add(1)) }
	f.Purge = func(context.Context, Purge) (bool, error) { panic(purges.Add(1)) }
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = f.Run(t.Context(), func() {}) })
	require.Eventually(t, func() bool {
		f.exec(`UPDATE commitlog.purges SET available_at = now()`)
		return gaps.Load() > 1 && purges.Load() > 1
	}, time.Minute, 50*time.Millisecond)
}
