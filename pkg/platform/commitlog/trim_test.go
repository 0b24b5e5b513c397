package commitlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

// trim returns the two counts of Trim with a maximum retention of one day.
func (f *fixture) trim() [2]int {
	f.t.Helper()
	trimmed, dropped, err := Trim(f.t.Context(), f.ingest, 24*time.Hour, 100)
	require.NoError(f.t, err)
	return [2]int{trimmed, dropped}
}

func TestTrim_KeepsRemovedEventUntilEveryCursorHasPassed(t *testing.T) {
	f := newFixture(t)
	f.exec(`INSERT INTO commitlog.consumers VALUES ('slow', true); INSERT INTO commitlog.cursors VALUES (1, 'slow')`)
	f.commit(1, "a")
	f.exec(`DELETE FROM ingest.events`)
	f.receive(1, nil)
	require.Equal(t, [2]int{0, 0}, f.trim())
	f.exec(`UPDATE commitlog.cursors SET seq = 1 WHERE consumer = 'slow'`)
	require.Equal(t, [2]int{1, 0}, f.trim())
}

func TestTrim_ExpiresSummariesRemindersAndEpochs(t *testing.T) {
	f := newFixture(t)
	f.exec(`
INSERT INTO commitlog.entries (community_id, seq, committed_at, created_at, kind, type, id, pubkey, body)
SELECT 1, seq, now() - age::interval, 0, 0, type, '', '', body::bytea FROM (VALUES
    (1, '11 minutes', 'summary', ''), (2, '9 minutes', 'summary', ''),
    (3, '31 days', 'reminder', NULL), (4, '29 days', 'reminder', NULL)) AS q (seq, age, type, body);
INSERT INTO commitlog.histories VALUES (1, 1, 0, now() - interval '31 days'), (1, 2, 0, now() - interval '29 days')`)
	require.Equal(t, [2]int{3, 0}, f.trim())
	require.Equal(t, 2, f.count("entries WHERE seq IN (2, 4)"))
	require.Equal(t, 1, f.count("histories WHERE history = 2"))
}

func TestTrim_ReportsGapToTheCommunitiesConcerned(t *testing.T) {
	f := newFixture(t)
	f.commit(1, "bad")
	f.receive(1, func(*Batch) error { panic("bug") })
	f.commit(1, "removed", "stored")
	f.audit(1, "old")
	f.exec(`DELETE FROM ingest.events WHERE seq = 2;
UPDATE ingest.events SET committed_at = now() - interval '2 days';
UPDATE commitlog.entries SET committed_at = now() - interval '2 days';
UPDATE commitlog.audit_records SET created_at = now() - interval '2 days';
UPDATE commitlog.dead_letters SET failed_at = now() - interval '2 days'`)
	f.audit(2, "recent")
	require.Equal(t, [2]int{1, 1}, f.trim(), "a consumer that is catching up loses only its dead letter")
	f.exec(`UPDATE commitlog.cursors SET moved_at = now() - interval '2 days'`)
	require.Equal(t, [2]int{2, 2}, f.trim())

	require.False(t, f.next(2).Gap)
	require.True(t, f.next(1).Gap, "reading must not clear the gap")
	require.True(t, f.next(1).Gap)
	require.Equal(t, []string{"stored"}, f.receive(1, nil))
	require.Equal(t, []tenant.ID{2}, f.poll().pending)
}

func TestReadStats_DescribesEachConsumer(t *testing.T) {
	f := newFixture(t)
	f.exec(`INSERT INTO commitlog.consumers (name) VALUES ('media')`)
	f.commit(1, "bad")
	f.receive(1, func(*Batch) error { panic("bug") })
	f.commit(2, "late")
	f.exec(`UPDATE ingest.events SET committed_at = now() - interval '1 hour' * (3 - community_id)`)
	f.send(Purge{Community: 7}.Queue)
	stats, err := ReadStats(t.Context(), f.ingest)
	require.NoError(t, err)
	require.Positive(t, stats.Bytes)
	stats.Consumers[0].Lag = stats.Consumers[0].Lag.Truncate(time.Hour)
	require.Equal(t, []ConsumerStats{
		{Name: "audit", Lag: time.Hour, DeadLetters: 1, PendingPurges: 1}, {Name: "media", PendingPurges: 1},
	}, stats.Consumers)
}
