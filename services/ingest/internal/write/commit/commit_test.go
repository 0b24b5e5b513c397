package commit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// item is an Item that records its verdicts.
type item struct {
	n        int
	event    *policy.ValidatedEvent
	verdicts []policy.Verdict
}

func (i *item) ValidatedEvent() *policy.ValidatedEvent { return i.event }
func (i *item) Complete(v policy.Verdict)              { i.verdicts = append(i.verdicts, v) }

// makeItem returns item number n. Its event is unsigned because batching ignores signatures.
func makeItem(n int, client, author byte, ev nostr.Event) *item {
	ev.PubKey = nostr.PubKey{author}
	if ev.ID.IsZero() {
		ev.ID = nostr.ID{byte(n >> 8), byte(n), 1}
	}
	ve := &policy.ValidatedEvent{
		Submission: policy.Submission{Community: 1, Raw: make([]byte, 100), Principal: []nostr.PubKey{{client}}},
		Event:      &ev,
	}
	if h, ok := ev.Channel(); ok {
		ve.Channel = h
	}
	switch ev.Kind {
	case nostr.KindDeletion:
		ve.Deletion = &policy.Deletion{}
	case nostr.KindVanish:
		ve.Vanish = &policy.Vanish{}
	case nostr.KindPutUser, nostr.KindCreateChannel, nostr.KindRelayAddMember:
		ve.Command = &policy.Command{CommandRules: policy.CommandRules{EmitBytes: policy.MaxEmitBytes}}
	case nostr.KindOpenConversation:
		ve.Command = &policy.Command{CommandRules: policy.CommandRules{Scope: ":dm"}}
	case nostr.KindReaction:
		if r, ok := policy.ReactionOf(&ev); ok {
			ve.Reaction = &r
		}
	default:
	}
	return &item{n: n, event: ve}
}

// inOtherCommunity moves an item to another community.
func inOtherCommunity(i *item) *item {
	i.event.Community = 2
	return i
}

func numbers(items []Item) []int {
	list := make([]int, len(items))
	for i, it := range items {
		list[i] = it.(*item).n
	}
	return list
}

func fixedLimits(l Limits) func() Limits { return func() Limits { return l } }

var (
	defaultLimits = Limits{Events: 1000, Bytes: 1 << 20}
	largeLimits   = Limits{Events: 1000, Bytes: 16 << 20}
)

func TestQueue_BatchesDuringFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var batches [][]int
		q := NewQueue(100, fixedLimits(defaultLimits), func(_ context.Context, batch []Item) {
			batches = append(batches, numbers(batch))
			pause := time.NewTimer(time.Second) // a slow database
			<-pause.C
			completeAll(batch, policy.Verdict{})
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- q.Run(ctx, func() {}) }()
		note := nostr.Event{Kind: 1}
		var items []*item
		submit := func(n int) {
			it := makeItem(n, 1, 1, note)
			items = append(items, it)
			require.NoError(t, q.Submit(t.Context(), it))
			synctest.Wait()
		}
		submit(0)
		submit(1)
		submit(2)
		time.AfterFunc(1500*time.Millisecond, func() { submit(3) })
		<-time.After(10 * time.Second)
		cancel()
		require.NoError(t, <-done)
		require.Equal(t, [][]int{{0}, {1, 2}, {3}}, batches)
		for _, it := range items {
			require.Equal(t, []policy.Verdict{{}}, it.verdicts)
		}
	})
}

func TestQueue_IsBoundedAndCompletesAllItemsOnStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue(2, fixedLimits(Limits{Events: 1, Bytes: 1 << 20}), func(ctx context.Context, batch []Item) {
			pause := time.NewTimer(time.Hour)
			<-pause.C
			require.NoError(t, ctx.Err(), "an in-flight batch must not be canceled")
			completeAll(batch, policy.Verdict{})
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- q.Run(ctx, func() {}) }()
		items := []*item{}
		for n := range 10 {
			it := makeItem(n, 1, 1, nostr.Event{Kind: 1})
			submitCtx, stop := context.WithTimeout(t.Context(), time.Minute)
			err := q.Submit(submitCtx, it)
			stop()
			if err != nil {
				require.ErrorIs(t, err, context.DeadlineExceeded)
				break
			}
			items = append(items, it)
			synctest.Wait()
		}
		require.Len(t, items, 3, "want one in flight and two queued")
		cancel()
		require.NoError(t, <-done)
		require.Equal(t, []policy.Verdict{{}}, items[0].verdicts)
		for _, it := range items[1:] {
			require.Equal(t, []policy.Verdict{policy.Draining}, it.verdicts)
		}
	})
}

// failingStore fails any batch with an item for which err returns an error.
type failingStore struct {
	err       func(n int) error
	batches   [][]int
	committed int
	items     map[*policy.ValidatedEvent]*item
}

func (r *failingStore) Commit(_ context.Context, batch []*policy.ValidatedEvent) (events.Result, error) {
	var list []int
	for _, c := range batch {
		list = append(list, r.items[c].n)
	}
	r.batches = append(r.batches, list)
	for _, n := range list {
		if err := r.err(n); err != nil {
			return events.Result{}, err
		}
	}
	r.committed++
	return events.Result{Verdicts: make([]policy.Verdict, len(batch))}, nil
}

// CommitCached fails, which leaves everything to the other methods.
func (r *failingStore) CommitCached(context.Context, []*policy.ValidatedEvent) (events.Result, error) {
	return events.Result{}, errors.New("no cache")
}

func flushWith(t *testing.T, n int, err func(n int) error) (items []*item, s *failingStore, published int) {
	t.Helper()
	s = &failingStore{err: err, items: map[*policy.ValidatedEvent]*item{}}
	c := &Committer{
		Store: s, Timeout: time.Minute,
		Tracer: tracenoop.NewTracerProvider().Tracer(""), Log: slog.New(slog.DiscardHandler),
	}
	var batch []Item
	for i := range n {
		it := makeItem(i, 1, 1, nostr.Event{Kind: 1})
		s.items[it.event] = it
		items, batch = append(items, it), append(batch, it)
	}
	c.Flush(t.Context(), batch)
	for _, it := range items {
		require.Len(t, it.verdicts, 1)
	}
	return items, s, s.committed
}

func TestFlush_BisectsOnDataError(t *testing.T) {
	bad := []int{3, 40}
	items, s, published := flushWith(t, 64, func(n int) error {
		if slices.Contains(bad, n) {
			return &pgconn.PgError{Code: "22021", Message: "invalid byte sequence"}
		}
		return nil
	})
	for _, it := range items {
		if slices.Contains(bad, it.n) {
			require.Equal(t, fault.InternalFault, it.verdicts[0].Reason)
			require.NotContains(t, it.verdicts[0].Message, "byte sequence", "database errors must not reach clients")
		} else {
			require.Equal(t, policy.Verdict{}, it.verdicts[0])
		}
	}
	require.Less(t, len(s.batches), 30, "want bisection, not one transaction per event")
	require.Equal(t, 10, published, "want five successful batches per half")
}

func TestFlush_DoesNotBisectOnTransientError(t *testing.T) {
	for name, err := range map[string]error{
		"deadlock":         &pgconn.PgError{Code: "40P01"},
		"lock timeout":     &pgconn.PgError{Code: "55P03"},
		"shutdown":         &pgconn.PgError{Code: "57P01"},
		"too many clients": &pgconn.PgError{Code: "53300"},
		"deadline":         context.DeadlineExceeded,
		"connection":       &pgconn.ConnectError{},
	} {
		t.Run(name, func(t *testing.T) {
			items, s, published := flushWith(t, 8, func(int) error { return err })
			require.Len(t, s.batches, 1)
			require.Zero(t, published)
			for _, it := range items {
				require.Equal(t, policy.Overloaded, it.verdicts[0])
			}
		})
	}
}

func TestFlush_IsolatesErrorsAndRejections(t *testing.T) {
	tooLarge := &txn.RejectedError{Verdict: policy.EmitTooLarge}
	items, _, published := flushWith(t, 8, func(n int) error {
		switch n {
		case 2:
			return errors.New("surprise")
		case 5:
			return fmt.Errorf("commit: %w", tooLarge)
		}
		return nil
	})
	require.Equal(t, 4, published)
	for _, it := range items {
		switch it.n {
		case 2:
			require.Equal(t, fault.InternalFault, it.verdicts[0].Reason)
		case 5:
			require.Equal(t, policy.EmitTooLarge, it.verdicts[0])
		default:
			require.Equal(t, policy.Verdict{}, it.verdicts[0])
		}
	}
}

func TestFlush_IsolatesPersistentConflict(t *testing.T) {
	items, _, _ := flushWith(t, 8, func(n int) error {
		if n == 5 {
			return fmt.Errorf("commit: %w", txn.ErrConflict)
		}
		return nil
	})
	for _, it := range items {
		want := policy.Verdict{}
		if it.n == 5 {
			want = policy.Overloaded
		}
		require.Equal(t, want, it.verdicts[0], "event %d", it.n)
	}
}

// TryCommit skips community 2 in batches that start with item 0.
func (r *failingStore) TryCommit(ctx context.Context, batch []*policy.ValidatedEvent) (events.Result, error) {
	result, err := r.Commit(ctx, batch)
	result.Skipped = map[tenant.ID]bool{2: r.items[batch[0]].n == 0}
	return result, err
}

func TestTryFlush_KeepsOrderWhenBisecting(t *testing.T) {
	s := &failingStore{items: map[*policy.ValidatedEvent]*item{}, err: func(n int) error {
		return map[int]error{3: errors.New("bad event")}[n]
	}}
	var batch []Item
	for n := range 4 {
		it := inOtherCommunity(makeItem(n, 1, 1, nostr.Event{Kind: 1}))
		s.items[it.event], batch = it, append(batch, it)
	}
	c := &Committer{Store: s, Timeout: time.Minute}
	require.Equal(t, []int{0, 1, 2, 3}, numbers(c.TryFlush(t.Context(), batch)))
}

func TestFlush_IsolatesPanic(t *testing.T) {
	items, _, _ := flushWith(t, 4, func(n int) error {
		if n == 2 {
			panic("bug")
		}
		return nil
	})
	for _, it := range items {
		require.Equal(t, it.n != 2, it.verdicts[0].Accepted())
	}
}

func TestQueue_IsolatesSlowCommunities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared, alone [][]int
		unblock := make(chan struct{})
		q := NewQueue(100, fixedLimits(defaultLimits), func(_ context.Context, batch []Item) {
			alone = append(alone, numbers(batch))
			<-unblock
		})
		q.Isolate(1, func(_ context.Context, batch []Item) []Item {
			if batch[0].ValidatedEvent().Community == 3 {
				return batch
			}
			shared = append(shared, numbers(batch))
			return nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- q.Run(ctx, func() {}) }()
		submit := func(n int, community tenant.ID, k nostr.Kind) *item {
			it := makeItem(n, 1, 1, nostr.Event{Kind: k})
			it.event.Community = community
			require.NoError(t, q.Submit(ctx, it))
			synctest.Wait()
			return it
		}
		submit(0, 1, nostr.KindDeletion)
		submit(1, 1, nostr.KindDeletion)
		submit(2, 1, 1)
		submit(3, 3, 1)
		submit(4, 2, 1)
		require.Equal(t, [][]int{{4}}, shared)
		for range 3 {
			unblock <- struct{}{}
			synctest.Wait()
		}
		require.Equal(t, [][]int{{0}, {3}, {1}}, alone, "communities must get the lane round-robin")
		require.Equal(t, [][]int{{4}, {2}}, shared)

		submit(5, 1, nostr.KindDeletion)
		last := submit(6, 1, 1)
		cancel()
		close(unblock)
		require.NoError(t, <-done)
		require.Equal(t, []policy.Verdict{policy.Draining}, last.verdicts)
	})
}

func TestQueue_CommandBacklogDoesNotDelayOthersInTheChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var order []int
		q := NewQueue(100, fixedLimits(defaultLimits), func(_ context.Context, batch []Item) {
			order = append(order, numbers(batch)...)
		})
		q.Isolate(1, func(_ context.Context, batch []Item) []Item { return batch })
		hall := nostr.Tags{{"h", "hall"}}
		for n := range 4 {
			require.NoError(t, q.Submit(t.Context(), makeItem(n, 1, 1, nostr.Event{Kind: nostr.KindPutUser, Tags: hall})))
		}
		require.NoError(t, q.Submit(t.Context(), makeItem(4, 2, 2, nostr.Event{Kind: nostr.KindChat, Tags: hall})))
		go q.Run(t.Context(), func() {})
		synctest.Wait()
		require.Equal(t, []int{0, 4, 1, 2, 3}, order)
	})
}
