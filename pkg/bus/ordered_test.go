package bus_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/faultproxy"
)

// testConsumer consumes a subject in the background and forwards each callback to a channel.
type testConsumer struct {
	messages  chan bus.Msg
	gaps      chan bus.Gap
	recreated chan bus.Recreated
	progress  chan uint64
	done      chan error
	stop      context.CancelCauseFunc
}

var errTestOver = errors.New("test is over")

// startConsumer consumes from startSeq. If proceed is not nil, each message waits for a value from
// it.
func startConsumer(
	t *testing.T, b *bus.Bus, stream, subject string, startSeq uint64, proceed <-chan struct{}, opts ...bus.OrderedOption,
) *testConsumer {
	t.Helper()
	ctx, cancel := context.WithCancelCause(t.Context())
	f := &testConsumer{
		messages: make(chan bus.Msg, 100_000), gaps: make(chan bus.Gap, 100), recreated: make(chan bus.Recreated, 100),
		progress: make(chan uint64, 100_000), done: make(chan error, 1), stop: cancel,
	}
	opts = append([]bus.OrderedOption{
		bus.WithHeartbeat(50 * time.Millisecond),
		bus.OnGap(func(_ context.Context, g bus.Gap) error { f.gaps <- g; return nil }),
		bus.OnRecreated(func(_ context.Context, r bus.Recreated) error { f.recreated <- r; return nil }),
		bus.OnProgress(func(_ context.Context, _, seq uint64) error { f.progress <- seq; return nil }),
	}, opts...)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		f.done <- b.ConsumeOrdered(ctx, stream, subject, startSeq, func(ctx context.Context, m bus.Msg) error {
			if proceed != nil {
				select {
				case <-proceed:
				case <-ctx.Done():
				}
			}
			f.messages <- m
			return ctx.Err() // like a handler that blocks on ctx
		}, opts...)
	}()
	t.Cleanup(func() {
		cancel(errTestOver)
		<-ended
	})
	return f
}

func (f *testConsumer) next(t *testing.T) bus.Msg {
	t.Helper()
	select {
	case m := <-f.messages:
		return m
	case err := <-f.done:
		require.FailNow(t, "consumption ended", "%v", err)
	case <-time.After(waitTimeout):
		require.FailNow(t, "no message")
	}
	return bus.Msg{}
}

func await[T any](t *testing.T, c <-chan T) T {
	t.Helper()
	var v T
	select {
	case v = <-c:
	case <-time.After(waitTimeout):
		require.FailNow(t, "timed out waiting on channel")
	}
	return v
}

// requireNumbers expects n consecutively numbered messages, starting at from.
func (f *testConsumer) requireNumbers(t *testing.T, from, n int) {
	t.Helper()
	for i := from; i < from+n; i++ {
		require.Equal(t, strconv.Itoa(i), string(f.next(t).Data))
	}
}

func TestConsumeOrdered_SurvivesServerRestarts(t *testing.T) {
	t.Parallel()
	for name, listening := range map[string]bool{"in process": false, "over TCP": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var opts []bustest.Option
			cfg := bustest.Config()
			if listening {
				opts = append(opts, bustest.Listening())
			}
			s := bustest.New(t, opts...)
			if listening {
				cfg.URL = config.NewSecret(s.URL())
			}
			b := s.ConnectWith(t, cfg)
			awaitConnected(t, b)
			bustest.EnsureStreams(t, b)
			f := startConsumer(t, b, subject.StreamEvents, subject.Events(5), 1, nil)
			sent := 0
			for range 4 {
				publish(t, b, subject.Events(5), sent, 40)
				publish(t, b, subject.Events(6), sent, 40)
				f.requireNumbers(t, sent, 20) // the rest are in flight during the restart
				s.Restart(t)
				awaitConnected(t, b)
				f.requireNumbers(t, sent+20, 20)
				sent += 40
			}
			publish(t, b, subject.Events(5), sent, 1)
			m := f.next(t)
			require.Equal(t, strconv.Itoa(sent), string(m.Data))
			require.Equal(t, uint64(2*sent+1), m.Sequence)
			require.Equal(t, subject.Events(5), m.Subject)
			state, err := b.StreamState(t.Context(), subject.StreamEvents)
			require.NoError(t, err)
			require.Equal(t, state.Epoch, m.Epoch)
			require.Empty(t, f.messages)
			require.Empty(t, f.gaps)
			require.Empty(t, f.recreated)
		})
	}
}

func TestConsumeOrdered_SurvivesDisconnects(t *testing.T) {
	t.Parallel()
	s := bustest.New(t, bustest.Listening())
	proxy := faultproxy.New(t, strings.TrimPrefix(s.URL(), "nats://"))
	cfg := bustest.Config()
	cfg.URL = config.NewSecret("nats://" + proxy.Addr())
	cfg.PingInterval = 100 * time.Millisecond
	proxied, direct := s.ConnectWith(t, cfg), s.Connect(t)
	bustest.EnsureStreams(t, direct)
	f := startConsumer(t, proxied, subject.StreamEvents, subject.Events(5), 1, nil)
	publish(t, direct, subject.Events(5), 0, 10)
	f.requireNumbers(t, 0, 10)
	for i, fault := range []func(){proxy.Cut, proxy.Reset, proxy.Blackhole} {
		fault()
		publish(t, direct, subject.Events(5), 10+10*i, 5)
		if i != 1 {
			awaitDisconnected(t, proxied)
		}
		publish(t, direct, subject.Events(5), 15+10*i, 5)
		proxy.Heal()
		f.requireNumbers(t, 10+10*i, 10)
	}
	require.Empty(t, f.gaps)
}

func TestConsumeOrdered_WaitsForStream(t *testing.T) {
	t.Parallel()
	b := bustest.New(t).Connect(t)
	f := startConsumer(t, b, subject.StreamEvents, subject.Events(1), 1, nil)
	bustest.EnsureStreams(t, b)
	publish(t, b, subject.Events(1), 0, 3)
	f.requireNumbers(t, 0, 3)
}

func TestConsumeOrdered_StartsAtSequence(t *testing.T) {
	t.Parallel()
	b := bustest.NewBus(t)
	sequences := publish(t, b, subject.Events(1), 0, 10)
	f := startConsumer(t, b, subject.StreamEvents, subject.Events(1), sequences[6], nil)
	f.requireNumbers(t, 6, 4)
	live := startConsumer(t, b, subject.StreamEvents, subject.Events(1), sequences[9]+1, nil)
	publish(t, b, subject.Events(1), 10, 1)
	f.requireNumbers(t, 10, 1)
	live.requireNumbers(t, 10, 1)
}

// requireAccounted waits for progress to reach last. It checks that each matching sequence was
// either handled once, in order, or reported in a gap, and returns the gaps.
func (f *testConsumer) requireAccounted(t *testing.T, last uint64, matching func(uint64) bool) []bus.Gap {
	t.Helper()
	for await(t, f.progress) < last {
	}
	f.stop(errTestOver)
	require.ErrorIs(t, await(t, f.done), errTestOver)
	close(f.messages)
	close(f.gaps)
	known := make(map[uint64]bool)
	var before uint64
	for m := range f.messages {
		require.Greater(t, m.Sequence, before)
		before = m.Sequence
		known[m.Sequence] = true
	}
	var gaps []bus.Gap
	for g := range f.gaps {
		gaps = append(gaps, g)
		for seq := g.From; seq <= g.To; seq++ {
			known[seq] = true
		}
	}
	for seq := uint64(1); seq <= last; seq++ {
		require.True(t, known[seq] || !matching(seq), "message %d was skipped", seq)
	}
	return gaps
}

func TestConsumeOrdered_ReportsPurgeAsGap(t *testing.T) {
	t.Parallel()
	b := bustest.NewBus(t)
	proceed := make(chan struct{})
	f := startConsumer(t, b, subject.StreamEvents, subject.Events(1), 1, proceed)
	publish(t, b, subject.Events(1), 0, 1000) // more than a consumer buffers
	proceed <- struct{}{}
	stream, err := b.JetStream().Stream(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.NoError(t, stream.Purge(t.Context()))
	publish(t, b, subject.Events(1), 1000, 3)
	close(proceed)
	gaps := f.requireAccounted(t, 1003, func(uint64) bool { return true })
	require.Len(t, gaps, 1)
	require.Equal(t, subject.StreamEvents, gaps[0].Stream)
	require.Equal(t, subject.Events(1), gaps[0].Subject)
	require.GreaterOrEqual(t, gaps[0].To, uint64(1000))
}

func TestConsumeOrdered_ReportsPurgeWhileCaughtUp(t *testing.T) {
	t.Parallel()
	b := bustest.NewBus(t)
	f := startConsumer(t, b, subject.StreamEvents, subject.Events(1), 1, nil)
	stream, err := b.JetStream().Stream(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	for i := range 20 {
		_, err := b.PublishAsync(t.Context(), subject.Events(1), "", nil)
		require.NoError(t, err)
		require.NoError(t, stream.Purge(t.Context()))
		publish(t, b, subject.Events(1), i, 1)
	}
	f.requireAccounted(t, 40, func(uint64) bool { return true })
}

func TestConsumeOrdered_ReportsMessagesDiscardedByStreamLimit(t *testing.T) {
	t.Parallel()
	const run = 50 // messages of one subject come in runs of 50
	b := bustest.New(t).Connect(t)
	_, err := b.JetStream().CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "SMALL", Subjects: []string{"small.*"}, Storage: jetstream.MemoryStorage, MaxMsgs: 4 * run,
	})
	require.NoError(t, err)
	proceed := make(chan struct{}, 1000)
	f := startConsumer(t, b, "SMALL", "small.mine", 1, proceed)
	sent := 0
	for range 4 {
		for range 10 { // the stream keeps a fifth of this
			publish(t, b, "small.mine", sent, run)
			publish(t, b, "small.other", sent, run)
			sent += run
		}
		for range 20 {
			proceed <- struct{}{}
		}
	}
	close(proceed)
	publish(t, b, "small.mine", sent, 1)
	gaps := f.requireAccounted(t, uint64(2*sent+1), func(seq uint64) bool { return (seq-1)/run%2 == 0 })
	require.NotEmpty(t, gaps)
}

func TestConsumeOrdered_ReturnsErrorsWithoutCallbacks(t *testing.T) {
	t.Parallel()
	b := bustest.NewBus(t)
	publish(t, b, subject.Events(1), 0, 5)
	stream, err := b.JetStream().Stream(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.NoError(t, stream.Purge(t.Context()))
	never := func(context.Context, bus.Msg) error { return errors.New("handled") }

	err = b.ConsumeOrdered(t.Context(), subject.StreamEvents, subject.Events(1), 2, never)
	var gap *bus.GapError
	require.ErrorAs(t, err, &gap)
	require.Equal(t, uint64(2), gap.Gap.From)
	require.Equal(t, uint64(5), gap.Gap.To)

	var recreated *bus.RecreatedError
	err = b.ConsumeOrdered(t.Context(), subject.StreamEvents, subject.Events(1), 2, never, bus.WithEpoch(1))
	require.ErrorAs(t, err, &recreated)
	require.Equal(t, uint64(1), recreated.Recreated.OldEpoch)
	err = b.ConsumeOrdered(t.Context(), subject.StreamEvents, subject.Events(1), 99, never)
	require.ErrorAs(t, err, &recreated)
	require.Equal(t, recreated.Recreated.OldEpoch, recreated.Recreated.NewEpoch)
	require.Equal(t, uint64(6), recreated.Recreated.Next)
}

func TestConsumeOrdered_ReportsRecreatedStream(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testing.T, *bustest.Server, *bus.Bus){
		"stream deleted": func(t *testing.T, _ *bustest.Server, b *bus.Bus) {
			t.Helper()
			require.NoError(t, b.JetStream().DeleteStream(t.Context(), subject.StreamEvents))
		},
		"disk lost": func(t *testing.T, s *bustest.Server, b *bus.Bus) {
			t.Helper()
			s.RestartEmpty(t)
			awaitConnected(t, b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := bustest.New(t)
			b := s.Connect(t)
			bustest.EnsureStreams(t, b)
			old, err := b.StreamState(t.Context(), subject.StreamEvents)
			require.NoError(t, err)
			f := startConsumer(t, b, subject.StreamEvents, subject.Events(1), 1, nil)
			publish(t, b, subject.Events(1), 0, 10)
			f.requireNumbers(t, 0, 10)
			lose(t, s, b)
			bustest.EnsureStreams(t, b)
			publish(t, b, subject.Events(1), 10, 20)
			r := await(t, f.recreated)
			require.Equal(t, old.Epoch, r.OldEpoch)
			require.NotEqual(t, old.Epoch, r.NewEpoch)
			require.Equal(t, uint64(10), r.Last)
			require.Equal(t, uint64(1), r.Next)
			f.requireNumbers(t, 10, 20)
			require.Empty(t, f.gaps)
		})
	}
}

func TestConsumeOrdered_ReportsMemoryStreamLostOnRestart(t *testing.T) {
	t.Parallel()
	s := bustest.New(t)
	b := s.Connect(t)
	bustest.EnsureStreams(t, b)
	f := startConsumer(t, b, subject.StreamEphemeral, subject.Ephemeral(1), 1, nil)
	publish(t, b, subject.Ephemeral(1), 0, 10)
	f.requireNumbers(t, 0, 10)
	s.Restart(t)
	awaitConnected(t, b)
	bustest.EnsureStreams(t, b)
	publish(t, b, subject.Ephemeral(1), 10, 2)
	f.requireNumbers(t, 10, 2)
	require.Len(t, f.recreated, 1)
}

func TestConsumeOrdered_ReportsProgressOnIdleSubject(t *testing.T) {
	t.Parallel()
	b := bustest.NewBus(t)
	f := startConsumer(t, b, subject.StreamEvents, subject.Events(1), 1, nil)
	publish(t, b, subject.Events(1), 0, 1)
	f.requireNumbers(t, 0, 1)
	sequences := publish(t, b, subject.Events(2), 0, 50)
	last := sequences[len(sequences)-1]
	for await(t, f.progress) < last {
	}
	// Purging messages behind the verified position is not a gap.
	stream, err := b.JetStream().Stream(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.NoError(t, stream.Purge(t.Context()))
	publish(t, b, subject.Events(2), 50, 1)
	publish(t, b, subject.Events(1), 1, 1)
	f.requireNumbers(t, 1, 1)
	for await(t, f.progress) < last+2 {
	}
	require.Empty(t, f.gaps)
}

func TestConsumeOrdered_StopsOnErrorOrCancellation(t *testing.T) {
	t.Parallel()
	b := bustest.NewBus(t)
	publish(t, b, subject.Events(1), 0, 3)
	consume := func(ctx context.Context, handle func(context.Context, bus.Msg) error) error {
		return b.ConsumeOrdered(ctx, subject.StreamEvents, subject.Events(1), 1, handle)
	}
	bad := errors.New("bad message")
	require.ErrorIs(t, consume(t.Context(), func(context.Context, bus.Msg) error { return bad }), bad)
	require.NoError(t, consume(t.Context(), func(context.Context, bus.Msg) error {
		return fmt.Errorf("enough: %w", bus.ErrStop)
	}))
	over := errors.New("over")
	ctx, cancel := context.WithCancelCause(t.Context())
	err := consume(ctx, func(_ context.Context, m bus.Msg) error {
		if m.Pending == 0 {
			cancel(over)
		}
		return nil
	})
	require.ErrorIs(t, err, over)
	// The server-side consumers must have been deleted.
	stream, err := b.JetStream().Stream(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.Zero(t, stream.CachedInfo().State.Consumers)
}

func TestReplay_DeliversRange(t *testing.T) {
	t.Parallel()
	b := bustest.NewBus(t)
	var matching []uint64
	for i := range 300 {
		matching = append(matching, publish(t, b, subject.Events(1), i, 1)...)
		publish(t, b, subject.Events(2), i, 2)
	}
	replay := func(from, to uint64, opts ...bus.OrderedOption) ([]uint64, error) {
		var got []uint64
		err := b.Replay(t.Context(), subject.StreamEvents, subject.Events(1), from, to,
			func(_ context.Context, m bus.Msg) error {
				got = append(got, m.Sequence)
				return nil
			}, opts...)
		return got, err
	}
	for name, c := range map[string]struct {
		from, to uint64
		want     []uint64
	}{
		"everything":                {1, 900, matching},
		"subrange":                  {matching[10], matching[20], matching[10:21]},
		"between":                   {matching[10] + 1, matching[12] - 1, matching[11:12]},
		"only other subjects":       {matching[10] + 1, matching[10] + 2, nil},
		"other subjects at the end": {matching[299] + 1, 900, nil},
		"empty range":               {5, 4, nil},
		"one":                       {matching[7], matching[7], matching[7:8]},
		"last with tail":            {matching[299], 900, matching[299:]},
		"from zero":                 {0, 1, matching[:1]},
	} {
		got, err := replay(c.from, c.to)
		require.NoError(t, err, name)
		require.Equal(t, c.want, got, name)
	}
	_, err := replay(1, 901)
	require.ErrorContains(t, err, "ends at 900")
	_, err = replay(1, 10, bus.WithEpoch(1))
	var recreated *bus.RecreatedError
	require.ErrorAs(t, err, &recreated)

	stream, err := b.JetStream().Stream(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.NoError(t, stream.Purge(t.Context(), jetstream.WithPurgeSequence(matching[100])))
	_, err = replay(matching[50], matching[110])
	var gap *bus.GapError
	require.ErrorAs(t, err, &gap)
	require.Equal(t, matching[50], gap.Gap.From)
	require.Equal(t, matching[100]-1, gap.Gap.To)
	pass := bus.OnGap(func(context.Context, bus.Gap) error { return nil })
	got, err := replay(matching[50], matching[110], pass)
	require.NoError(t, err)
	require.Equal(t, matching[100:111], got)
	got, err = replay(matching[50], matching[60], pass)
	require.NoError(t, err)
	require.Empty(t, got)
}

func TestConsumeOrdered_FrequentHeartbeatsSkipNothing(t *testing.T) {
	t.Parallel()
	const messages = 3000
	b := bustest.NewBus(t)
	f := startConsumer(t, b, subject.StreamEvents, subject.Events(1), 1, nil, bus.WithHeartbeat(5*time.Millisecond))
	for i := range messages {
		_, err := b.PublishAsync(t.Context(), subject.Events(1), "", fmt.Append(nil, i))
		require.NoError(t, err)
		_, err = b.PublishAsync(t.Context(), subject.Events(2), "", nil)
		require.NoError(t, err)
	}
	f.requireNumbers(t, 0, messages)
	require.Empty(t, f.gaps)
}
