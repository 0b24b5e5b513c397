package outbox

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requireTrim trims the log and checks which batches remain.
func (f *fixture) requireTrim(want ...int64) {
	f.t.Helper()
	_, err := f.TrimLog(f.t.Context(), 100)
	require.NoError(f.t, err)
	var batches, messages []int64
	require.NoError(f.t, f.admin.QueryRow(f.t.Context(),
		`SELECT ARRAY(SELECT id FROM commitlog.batches), ARRAY(SELECT batch_id FROM commitlog.messages)`,
	).Scan(&batches, &messages))
	require.ElementsMatch(f.t, want, batches)
	require.ElementsMatch(f.t, want, messages)
}

func TestTrimLog_KeepsReferencedBatches(t *testing.T) {
	f := newFixture(t)
	f.exec(`INSERT INTO commitlog.consumers VALUES ('fast', true), ('slow', true)`)
	rows := f.commitRows(5)
	require.NoError(t, f.MarkPublished(t.Context(), receipts(7, rows[1:]...)))
	f.exec(`DELETE FROM commitlog.deliveries WHERE consumer = 'fast' OR batch_id < 5`)
	f.exec(`INSERT INTO commitlog.dead_letters VALUES (2, 'fast', 0, 'poison')`)
	f.exec(`DELETE FROM ingest.journal WHERE batch_id < 4`)
	f.requireTrim(1, 2, 4, 5) // unpublished, dead letter, journal, slow consumer

	f.exec(`DELETE FROM ingest.journal; DELETE FROM ingest.outbox; DELETE FROM commitlog.dead_letters`)
	f.requireTrim(5)
	f.exec(`DELETE FROM commitlog.deliveries`)
	f.requireTrim()
}

func TestExpireDeliveries_EnforcesMaximumRetention(t *testing.T) {
	f := newFixture(t)
	f.exec(`INSERT INTO commitlog.consumers VALUES ('slow', true)`)
	f.commitRows(3)
	f.exec(`
DELETE FROM ingest.outbox;
INSERT INTO commitlog.dead_letters VALUES (1, 'slow', 0, 'expired'), (3, 'slow', 0, 'recent');
UPDATE commitlog.batches SET created_at = now() - interval '2 days' WHERE id < 3`)
	stats, err := f.LogStats(t.Context())
	require.NoError(t, err)
	require.Positive(t, stats.Bytes)
	require.InDelta(t, 48, stats.Consumers[0].Lag.Hours(), 2)
	require.EqualValues(t, 2, stats.Consumers[0].DeadLetters)

	dropped, err := f.ExpireDeliveries(t.Context(), time.Hour, 100)
	require.NoError(t, err)
	require.Equal(t, 2, dropped)
	require.Equal(t, 2, f.queryInt(`SELECT dropped_batches FROM commitlog.consumers`))
	require.Equal(t, 1, f.queryInt(`SELECT count(*) FROM commitlog.dead_letters`))
	f.requireTrim(3)
}
