package outbox

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var discardLog = slog.New(slog.DiscardHandler)

// fakeMarker records the IDs of rows marked as published.
type fakeMarker struct {
	mu     sync.Mutex
	marked []int64
	err    error
}

func (r *fakeMarker) MarkPublished(_ context.Context, p Published) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return r.err
	}
	r.marked = append(r.marked, ids(p)...)
	return nil
}

func (r *fakeMarker) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
}

func ids(p Published) (list []int64) {
	for _, r := range p.Receipts {
		list = append(list, r.Row.ID)
	}
	return list
}

// fakeJournal accepts any epoch.
type fakeJournal struct{}

func (fakeJournal) SyncEpoch(ctx context.Context, head func(context.Context) (bus.State, error)) (uint64, error) {
	state, err := head(ctx)
	return state.Epoch, err
}

func newTestStream(b Bus) *Stream { return NewStream(b, fakeJournal{}) }

// newRow returns a row with one envelope in each partition.
func newRow(t *testing.T, id int64, partitions ...uint32) *Row {
	t.Helper()
	r := &Row{ID: id, CreatedAt: time.UnixMicro(1_700_000_000_000_000 + id)}
	for _, p := range partitions {
		encoded, err := proto.Marshal(&busv1.EnvelopeBatch{Envelopes: []*commonv1.Envelope{{Raw: []byte{byte(id)}}}})
		require.NoError(t, err)
		r.Messages = append(r.Messages, Message{Partition: p, Data: encoded})
	}
	return r
}

// run runs a publisher until the test ends.
func run(t *testing.T, p *Publisher) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx, func() {}) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
}

func TestPublisher_PublishesInOrderAndMarksRows(t *testing.T) {
	b, marker := bustest.NewBus(t), &fakeMarker{}
	p := NewPublisher(newTestStream(b), marker, discardLog, nil)
	run(t, p)
	var want []int64
	for id := int64(1); id <= 100; id++ {
		p.Publish(t.Context(), newRow(t, id, uint32(id%4), 7))
		want = append(want, id)
	}
	require.NoError(t, p.Drain(t.Context()))
	require.Equal(t, want, marker.marked)
	require.Zero(t, p.Pending())

	var got []byte
	err := b.ConsumeOrdered(t.Context(), subject.StreamEvents, subject.Events(7), 1,
		func(_ context.Context, m bus.Msg) error {
			var batch busv1.EnvelopeBatch
			if err := proto.Unmarshal(m.Data, &batch); err != nil {
				return err
			}
			got = append(got, batch.GetEnvelopes()[0].GetRaw()...)
			if len(got) == 100 {
				return bus.ErrStop
			}
			return nil
		})
	require.NoError(t, err)
	for i, id := range got {
		require.EqualValues(t, i+1, id)
	}
	// A republished row is deduplicated, but an ID reused after a database restore is not.
	p.Publish(t.Context(), newRow(t, 1, 7))
	restored := newRow(t, 1, 7)
	restored.CreatedAt = restored.CreatedAt.Add(time.Microsecond)
	p.Publish(t.Context(), restored)
	require.NoError(t, p.Drain(t.Context()))
	state, err := b.StreamState(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.EqualValues(t, 201, state.LastSeq)
}

func TestPublisher_WakesConsumers(t *testing.T) {
	b := bustest.NewBus(t)
	p := NewPublisher(newTestStream(b), &fakeMarker{}, discardLog, nil)
	run(t, p)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := b.Listen(ctx, subject.Committed,
		func(context.Context, bus.Msg) { cancel() },
		func(ctx context.Context) { p.Publish(ctx, newRow(t, 1, 1)) })
	require.ErrorIs(t, err, context.Canceled, "no notification arrived")
}

type disconnectedBus struct {
	failingBus
	published int
}

func (*disconnectedBus) Connected() bool { return false }

func (a *disconnectedBus) PublishAsync(context.Context, string, string, []byte) (*bus.Future, error) {
	a.published++
	return nil, bus.ErrDisconnected
}

func TestPublisher_DefersWhenFullOrDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		deferred := 0
		b, marker := &disconnectedBus{}, &fakeMarker{}
		p := NewPublisher(newTestStream(b), marker, discardLog, func(_ context.Context, _ time.Duration, ok bool) {
			require.False(t, ok)
			deferred++
		})
		// Overfill the queue before starting the publisher.
		for id := range int64(maxQueued + 5) {
			p.Publish(t.Context(), newRow(t, id, 1))
		}
		require.Equal(t, 5, deferred)
		require.Equal(t, maxQueued, p.Pending())
		run(t, p)
		synctest.Wait()
		require.Equal(t, maxQueued+5, deferred)
		require.Zero(t, p.Pending())
		require.Zero(t, b.published, "must not publish while disconnected")
		require.Empty(t, marker.marked)
		require.NoError(t, p.Drain(t.Context()))
	})
}

func TestPublisher_LimitsQueuedBytes(t *testing.T) {
	deferred := 0
	p := NewPublisher(newTestStream(&disconnectedBus{}), &fakeMarker{}, discardLog,
		func(context.Context, time.Duration, bool) { deferred++ })
	big := &Row{ID: 1, Messages: []Message{{Data: make([]byte, maxQueuedBytes/4)}}}
	for range 6 {
		p.Publish(t.Context(), big)
	}
	require.Equal(t, 2, deferred)
	require.Equal(t, 4, p.Pending())
}

func TestPublisher_RetriesMarkingDuringDatabaseOutage(t *testing.T) {
	b, marker := bustest.NewBus(t), &fakeMarker{}
	marker.fail(errors.New("unavailable"))
	p := NewPublisher(newTestStream(b), marker, discardLog, nil)
	run(t, p)
	p.Publish(t.Context(), newRow(t, 1, 1))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	require.ErrorIs(t, p.Drain(ctx), context.DeadlineExceeded)
	cancel()
	require.Equal(t, 1, p.Pending())
	marker.fail(nil)
	require.NoError(t, p.Drain(t.Context()))
	require.Equal(t, []int64{1}, marker.marked)
}

type failingOutbox struct{ polls, sweeps int }

func (o *failingOutbox) Sweep(
	context.Context, time.Duration, int64, int, func([]*Row) Published,
) (int, error) {
	o.sweeps++
	return 0, errors.New("unavailable")
}

func (o *failingOutbox) Backlog(context.Context) (int64, time.Duration, error) {
	o.polls++
	return 0, 0, errors.New("unavailable")
}

// fakeOutbox holds overdue rows in memory.
type fakeOutbox struct {
	rows          []*Row
	pages         int
	unpublishable int    // rows that cannot be published
	onEmpty       func() // if set, called when only unpublishable rows remain
}

func (f *fakeOutbox) Sweep(
	_ context.Context, _ time.Duration, after int64, limit int, publish func([]*Row) Published,
) (int, error) {
	f.pages++
	page := slices.DeleteFunc(slices.Clone(f.rows), func(r *Row) bool { return r.ID <= after })
	if page = page[:min(limit, len(page))]; len(page) == 0 {
		return 0, nil
	}
	published := ids(publish(page))
	f.rows = slices.DeleteFunc(f.rows, func(r *Row) bool { return slices.Contains(published, r.ID) })
	if len(f.rows) == f.unpublishable && f.onEmpty != nil {
		f.onEmpty()
	}
	return len(page), nil
}

func (f *fakeOutbox) Backlog(context.Context) (int64, time.Duration, error) {
	return int64(len(f.rows)), time.Minute, nil
}

// sweep runs s for d of synctest time.
func sweep(t *testing.T, s *Sweeper, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	require.NoError(t, s.Run(ctx, func() {}))
}

func TestSweeper_ContinuesAfterFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &failingOutbox{}
		sweep(t, NewSweeper(SweeperConfig{Age: time.Second, Interval: time.Second}, o,
			newTestStream(failingBus{}), discardLog),
			5500*time.Millisecond)
		require.Equal(t, 5, o.polls)
		require.Equal(t, 5, o.sweeps)
	})
}

func TestSweeper_SkipsWhileDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &failingOutbox{}
		sweep(t, NewSweeper(SweeperConfig{Age: time.Second, Interval: time.Second}, o,
			newTestStream(&disconnectedBus{}), discardLog),
			5500*time.Millisecond)
		require.Equal(t, 5, o.polls)
		require.Zero(t, o.sweeps)
	})
}

// failingBus is connected but fails every publish.
type failingBus struct{}

func (failingBus) Connected() bool { return true }

func (failingBus) Notify(context.Context, string, []byte) error { return nil }

func (failingBus) StreamState(context.Context, string) (bus.State, error) {
	return bus.State{Epoch: 1}, nil
}

func (failingBus) PublishAsync(context.Context, string, string, []byte) (*bus.Future, error) {
	return nil, bus.ErrNoStream
}

func TestSweeper_DoesNotSpin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeOutbox{}
		for id := int64(1); id <= 100; id++ {
			f.rows = append(f.rows, newRow(t, id, 1))
		}
		s := NewSweeper(SweeperConfig{Age: time.Second, Interval: time.Second}, f, newTestStream(failingBus{}), discardLog)
		sweep(t, s, 5500*time.Millisecond)
		require.Equal(t, 5, f.pages, "want one page per poll while publishing fails")
		rows, oldest := s.Backlog()
		require.EqualValues(t, 100, rows)
		require.Equal(t, time.Minute, oldest)
	})
}

func TestSweeper_PublishesAllPages(t *testing.T) {
	f := &fakeOutbox{}
	for id := int64(1); id <= 100; id++ {
		f.rows = append(f.rows, newRow(t, id, 1))
	}
	b := bustest.NewBus(t)
	s := NewSweeper(SweeperConfig{Age: time.Second, Interval: 5 * time.Millisecond}, f, newTestStream(b), discardLog)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	f.onEmpty = cancel
	require.NoError(t, s.Run(ctx, func() {}))
	require.Empty(t, f.rows)
	state, err := b.StreamState(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.EqualValues(t, 100, state.LastSeq)
}

func TestSweeper_UnpublishableRowsDoNotBlockLaterRows(t *testing.T) {
	const maxPayload = 64 << 10
	b := bustest.New(t, bustest.MaxPayload(maxPayload)).Connect(t)
	bustest.EnsureStreams(t, b)
	f := &fakeOutbox{unpublishable: 2*sweepPage + 1}
	for id := int64(1); id <= int64(f.unpublishable)+sweepPage; id++ {
		r := newRow(t, id, 1)
		if id <= int64(f.unpublishable) {
			r.Messages[0].Data = make([]byte, maxPayload+1)
		}
		f.rows = append(f.rows, r)
	}
	s := NewSweeper(SweeperConfig{Age: time.Second, Interval: 5 * time.Millisecond}, f, newTestStream(b), discardLog)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	rounds := 0
	f.onEmpty = func() {
		if s.Stuck() == int64(f.unpublishable) { // a full pass has completed
			cancel()
		}
		rounds++
	}
	require.NoError(t, s.Run(ctx, func() {}))
	require.Len(t, f.rows, f.unpublishable)
	require.LessOrEqual(t, rounds, 10)
	state, err := b.StreamState(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.EqualValues(t, sweepPage, state.LastSeq)
}

// lossyBus starts a new epoch after each publish, up to losses times.
type lossyBus struct {
	*bus.Bus
	losses    uint64
	published atomic.Uint64
}

func (r *lossyBus) PublishAsync(ctx context.Context, subject, msgID string, payload []byte) (*bus.Future, error) {
	r.published.Add(1)
	return r.Bus.PublishAsync(ctx, subject, msgID, payload)
}

func (r *lossyBus) StreamState(context.Context, string) (bus.State, error) {
	return bus.State{Epoch: 1 + min(r.published.Load(), r.losses)}, nil
}

// The stream can be lost right after it acknowledges a message.
func TestOutbox_KeepsRowWhenEpochChangesDuringPublish(t *testing.T) {
	t.Run("publisher", func(t *testing.T) {
		marker := &fakeMarker{}
		p := NewPublisher(newTestStream(&lossyBus{Bus: bustest.NewBus(t), losses: 1}), marker, discardLog, nil)
		run(t, p)
		for id := range int64(2) {
			p.Publish(t.Context(), newRow(t, id, 1))
			require.NoError(t, p.Drain(t.Context()))
		}
		require.Equal(t, []int64{1}, marker.marked)
	})
	t.Run("sweeper", func(t *testing.T) {
		f := &fakeOutbox{rows: []*Row{newRow(t, 1, 1)}}
		s := NewSweeper(SweeperConfig{}, f, newTestStream(&lossyBus{Bus: bustest.NewBus(t), losses: 1}), discardLog)
		s.sweep(t.Context())
		require.Len(t, f.rows, 1)
		s.sweep(t.Context())
		require.Empty(t, f.rows)
	})
}
