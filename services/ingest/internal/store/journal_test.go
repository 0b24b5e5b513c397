package store

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// published says that rows of one message each are in a stream, where their ids are their
// sequences.
func published(epoch uint64, rows ...*Row) Published {
	p := Published{Epoch: epoch}
	for _, row := range rows {
		p.Receipts = append(p.Receipts, Receipt{Row: row, Sequences: []uint64{uint64(row.ID)}})
	}
	return p
}

func (f *fixture) follow(epoch, last uint64) {
	f.t.Helper()
	followed, err := f.FollowStream(f.t.Context(), func(context.Context) (bus.State, error) {
		return bus.State{Epoch: epoch, LastSeq: last}, nil
	})
	require.NoError(f.t, err)
	require.Equal(f.t, epoch, followed)
}

// committed makes so many outbox rows.
func (f *fixture) committed(n int) (rows []*Row) {
	for i := range n {
		_, row := f.commit(f.candidate("alice", nostrtest.Content(strconv.Itoa(i))))
		rows = append(rows, row)
	}
	return rows
}

func (f *fixture) requireJournal(messages int, horizonEpoch, horizonSequence int64) {
	f.t.Helper()
	require.Equal(f.t, messages, f.count(`SELECT count(*) FROM ingest.journal`))
	require.EqualValues(f.t, horizonEpoch, f.count(`SELECT horizon_epoch FROM ingest.journal_state`))
	require.EqualValues(f.t, horizonSequence, f.count(`SELECT horizon_sequence FROM ingest.journal_state`))
}

func TestNothingIsAddedToTheJournalOfALostStream(t *testing.T) {
	f := newFixture(t)
	rows := f.committed(2)
	f.follow(7, 0)
	require.NoError(t, f.Retire(t.Context(), published(7, rows[0])))
	require.Equal(t, 1, f.count(`SELECT count(*) FROM ingest.journal WHERE epoch = 7 AND sequence = $1 AND partition = $2 AND batch = $3`,
		rows[0].ID, rows[0].Partitions[0].GetPartition(), rows[0].Partitions[0].GetBatch()))

	f.follow(9, 3)
	require.ErrorIs(t, f.Retire(t.Context(), published(7, rows[1])), ErrOtherStream)
	_, err := f.SweepOutbox(t.Context(), 0, 0, 10, func(list []*Row) Published { return published(7, list...) })
	require.ErrorIs(t, err, ErrOtherStream)
	require.Equal(t, 1, f.rows(), "to be published again")
	f.requireJournal(1, 7, 0)

	require.NoError(t, f.Retire(t.Context(), published(9, rows[1])))
	f.follow(8, 5) // from a backup
	f.requireJournal(1, 8, 5)
	_, err = f.FollowStream(t.Context(), func(context.Context) (bus.State, error) {
		return bus.State{Epoch: 10, LastSeq: 5, Restored: true}, nil
	})
	require.NoError(t, err)
	f.requireJournal(1, 10, 5)
}

func TestTheJournalSaysWhatItHasForgotten(t *testing.T) {
	f := newFixture(t)
	rows := f.committed(4)
	f.follow(7, 0)
	require.NoError(t, f.Retire(t.Context(), published(7, rows...)))
	trim := func(statement string, args ...any) int {
		_, err := f.admin.Exec(t.Context(), statement, args...)
		require.NoError(t, err)
		n, err := f.TrimJournal(t.Context(), time.Hour, 2)
		require.NoError(t, err)
		return n
	}
	require.Zero(t, trim(`UPDATE ingest.journal SET noted_at = now() - interval '2 hours' WHERE sequence < $1`,
		rows[3].ID), "the stream is young")
	require.Equal(t, 2, trim(`UPDATE ingest.journal_state SET since = now() - interval '2 hours'`))
	f.requireJournal(2, 7, rows[1].ID)
	require.Equal(t, 1, trim(`SELECT`))
	f.requireJournal(1, 7, rows[2].ID)
}
