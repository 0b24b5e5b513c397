package outbox

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

const countOutbox = `SELECT count(*) FROM ingest.outbox`

type fixture struct {
	*Store
	t     *testing.T
	admin *pgxpool.Pool
}

// newFixture returns a store whose journal is in epoch 7 and whose log has no consumers.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{Store: NewStore(pgtest.NewAs(t, "apiary_ingest")), t: t, admin: pgtest.New(t)}
	f.exec(`DELETE FROM commitlog.consumers`)
	f.syncEpoch(bus.State{Epoch: 7})
	return f
}

func (f *fixture) exec(sql string, args ...any) {
	f.t.Helper()
	_, err := f.admin.Exec(f.t.Context(), sql, args...)
	require.NoError(f.t, err)
}

func (f *fixture) queryInt(sql string, args ...any) (n int) {
	f.t.Helper()
	require.NoError(f.t, f.admin.QueryRow(f.t.Context(), sql, args...).Scan(&n))
	return n
}

func (f *fixture) syncEpoch(state bus.State) {
	f.t.Helper()
	epoch, err := f.SyncEpoch(f.t.Context(), func(context.Context) (bus.State, error) { return state, nil })
	require.NoError(f.t, err)
	require.Equal(f.t, state.Epoch, epoch)
}

func (f *fixture) commit(e *Entry) *Row {
	f.t.Helper()
	b := &pgx.Batch{}
	row, err := e.Queue(b, 0)
	require.NoError(f.t, err)
	require.NoError(f.t, f.pool.SendBatch(f.t.Context(), b).Close())
	return row
}

// commitRows commits n batches with one message each.
func (f *fixture) commitRows(n int) (rows []*Row) {
	f.t.Helper()
	for i := range n {
		var e Entry
		e.AddEnvelope(3, &commonv1.Envelope{Raw: []byte{byte(i)}})
		rows = append(rows, f.commit(&e))
	}
	return rows
}

func (f *fixture) requireJournal(positions int, horizonEpoch, horizonSequence int64) {
	f.t.Helper()
	require.Equal(f.t, positions, f.queryInt(`SELECT count(*) FROM ingest.journal`))
	require.EqualValues(f.t, horizonEpoch, f.queryInt(`SELECT horizon_epoch FROM ingest.journal_state`))
	require.EqualValues(f.t, horizonSequence, f.queryInt(`SELECT horizon_sequence FROM ingest.journal_state`))
}

// receipts acknowledges single-message rows, using each row's ID as its sequence.
func receipts(epoch uint64, rows ...*Row) Published {
	p := Published{Epoch: epoch}
	for _, row := range rows {
		p.Receipts = append(p.Receipts, Receipt{Row: row, Sequences: []uint64{uint64(row.ID)}})
	}
	return p
}

func TestEntry_QueuesForInterestedConsumers(t *testing.T) {
	f := newFixture(t)
	f.exec(`
INSERT INTO commitlog.consumers VALUES ('search', true, false), ('audit', true, true), ('media', false, false)`)
	var e Entry
	require.Nil(t, f.commit(&e))
	e.AddAudit(&busv1.AuditRecord{Action: "member.banned"})
	require.Nil(t, f.commit(&e))
	e.AddEnvelope(1, &commonv1.Envelope{Raw: []byte("{}")})
	require.NotNil(t, f.commit(&e))

	require.Equal(t, 2, f.queryInt(`SELECT count(*) FROM commitlog.batches`))
	require.Equal(t, 1, f.queryInt(countOutbox))
	for name, want := range map[string]int{"search": 1, "audit": 2, "media": 0} {
		require.Equal(t, want, f.queryInt(`SELECT count(*) FROM commitlog.deliveries WHERE consumer = $1`, name), name)
	}
	_, err := e.Queue(&pgx.Batch{}, 1)
	require.ErrorIs(t, err, ErrTooLarge)
}

func TestSweep_LocksOverdueRows(t *testing.T) {
	f := newFixture(t)
	rows := f.commitRows(5)
	requireSweep := func(age time.Duration, after int64, want []*Row) {
		var got []*Row
		found, err := f.Sweep(t.Context(), age, after, 10, func(list []*Row) Published {
			got = list
			return Published{}
		})
		require.NoError(t, err)
		require.Len(t, want, found)
		require.Equal(t, want, got)
	}
	requireSweep(time.Hour, 0, nil)
	requireSweep(0, rows[0].ID, rows[1:])

	_, err := f.Sweep(t.Context(), 0, 0, 3, func(list []*Row) Published {
		require.Equal(t, rows[:3], list)
		requireSweep(0, 0, rows[3:]) // a concurrent sweep skips locked rows
		return receipts(7, list[0], list[2])
	})
	require.NoError(t, err)
	f.exec(`UPDATE ingest.outbox SET created_at = created_at - interval '1 minute'`)
	backlog, oldest, err := f.Backlog(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 3, backlog)
	require.Greater(t, oldest, 50*time.Second)

	require.NoError(t, f.MarkPublished(t.Context(), receipts(7, rows[1])))
	require.Equal(t, 3, f.queryInt(countOutbox), "a receipt must not delete another row that reuses its ID")
	f.exec(`UPDATE ingest.outbox SET created_at = created_at + interval '1 minute'`)
	require.NoError(t, f.MarkPublished(t.Context(), receipts(7, rows[1], rows[3], rows[0])))
	require.Equal(t, 1, f.queryInt(countOutbox))
}

func TestJournal_RejectsLostEpoch(t *testing.T) {
	f := newFixture(t)
	rows := f.commitRows(2)
	require.NoError(t, f.MarkPublished(t.Context(), receipts(7, rows[0])))
	require.Equal(t, 1, f.queryInt(`
SELECT count(*) FROM ingest.journal JOIN commitlog.messages USING (batch_id, partition)
WHERE epoch = 7 AND sequence = $1 AND envelopes = $2`, rows[0].ID, rows[0].Messages[0].Data))

	f.syncEpoch(bus.State{Epoch: 9, LastSeq: 3})
	require.ErrorIs(t, f.MarkPublished(t.Context(), receipts(7, rows[1])), ErrEpochMismatch)
	_, err := f.Sweep(t.Context(), 0, 0, 10, func(list []*Row) Published { return receipts(7, list...) })
	require.ErrorIs(t, err, ErrEpochMismatch)
	require.Equal(t, 1, f.queryInt(countOutbox), "the row must stay in the outbox")
	f.requireJournal(1, 7, 0)

	require.NoError(t, f.MarkPublished(t.Context(), receipts(9, rows[1])))
	f.syncEpoch(bus.State{Epoch: 8, LastSeq: 5})
	f.requireJournal(1, 8, 5)
	f.syncEpoch(bus.State{Epoch: 10, LastSeq: 5, Restored: true})
	f.requireJournal(1, 10, 5)
}

func TestTrimJournal_AdvancesHorizon(t *testing.T) {
	f := newFixture(t)
	rows := f.commitRows(4)
	require.NoError(t, f.MarkPublished(t.Context(), receipts(7, rows...)))
	trim := func() int {
		n, err := f.TrimJournal(t.Context(), time.Hour, 2)
		require.NoError(t, err)
		return n
	}
	f.exec(`UPDATE ingest.journal SET published_at = now() - interval '2 hours' WHERE sequence < $1`, rows[3].ID)
	require.Zero(t, trim(), "must not trim right after an epoch change")
	f.exec(`UPDATE ingest.journal_state SET epoch_started_at = now() - interval '2 hours'`)
	require.Equal(t, 2, trim())
	f.requireJournal(2, 7, rows[1].ID)
	require.Equal(t, 1, trim())
	f.requireJournal(1, 7, rows[2].ID)
}
