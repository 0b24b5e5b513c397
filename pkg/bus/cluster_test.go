package bus_test

import (
	"context"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
)

// startCluster starts three NATS nodes and connects to the first.
func startCluster(t *testing.T) *bus.Bus {
	t.Helper()
	var nodes []*server.Server
	seed := "127.0.0.1:1" // JetStream requires a route, even on the first node
	for i := range 3 {
		node, err := server.NewServer(&server.Options{
			ServerName: strconv.Itoa(i), Host: "127.0.0.1", Port: -1, NoSigs: true, JetStream: true, StoreDir: t.TempDir(),
			Cluster: server.ClusterOpts{Name: "test", Host: "127.0.0.1", Port: -1},
			Routes:  server.RoutesFromStr("nats://" + seed),
		})
		require.NoError(t, err)
		node.Start()
		t.Cleanup(node.Shutdown)
		require.True(t, node.ReadyForConnections(time.Minute))
		nodes = append(nodes, node)
		seed = nodes[0].ClusterAddr().String()
	}
	b, err := bus.Connect(t.Context(), bustest.Config(),
		bus.Options{InProcess: nodes[0], Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(b.Close)
	return b
}

func TestEnsure_KeepsReplicasAndEpoch(t *testing.T) {
	t.Parallel()
	b := startCluster(t)
	const size = 1 << 20
	for _, replicas := range []int{3, 1} {
		require.Eventually(t, func() bool {
			streams := bus.StreamOptions{Replicas: replicas, EventsMaxBytes: size, EphemeralMaxBytes: size}
			return b.EnsureStreams(t.Context(), streams) == nil &&
				b.EnsureBucket(t.Context(), bus.BucketOptions{Name: bucket, MaxBytes: size, Replicas: replicas}) == nil
		}, time.Minute, 100*time.Millisecond)
	}
	for _, name := range []string{subject.StreamEvents, subject.StreamEphemeral, "KV_" + bucket} {
		stream, err := b.JetStream().Stream(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, 3, stream.CachedInfo().Config.Replicas, name)
	}

	// Changing the pinned epoch simulates a leader that reports a different creation time.
	stream, err := b.JetStream().Stream(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	cfg := stream.CachedInfo().Config
	require.NotEmpty(t, cfg.Metadata["apiary.epoch"])
	cfg.Metadata["apiary.epoch"] = "7"
	_, err = b.JetStream().UpdateStream(t.Context(), cfg)
	require.NoError(t, err)
	require.NoError(t, b.EnsureStreams(t.Context(), bus.StreamOptions{EventsMaxBytes: 2 * size, EphemeralMaxBytes: size}))
	state, err := b.StreamState(t.Context(), subject.StreamEvents)
	require.NoError(t, err)
	require.EqualValues(t, 7, state.Epoch)
}

// frozenNode fails the first three consumer creations as if a frozen node had received them.
type frozenNode struct {
	jetstream.JetStream
	attempts int
	wasted   time.Duration // the sum of their timeouts
}

func (f *frozenNode) CreateConsumer(
	ctx context.Context, stream string, cfg jetstream.ConsumerConfig,
) (jetstream.Consumer, error) {
	if f.attempts++; f.attempts > 3 {
		return f.JetStream.CreateConsumer(ctx, stream, cfg)
	}
	deadline, _ := ctx.Deadline()
	f.wasted += time.Until(deadline).Abs()
	return nil, context.DeadlineExceeded
}

func TestConsumeOrdered_AbandonsFrozenNodeQuickly(t *testing.T) {
	t.Parallel()
	b := startCluster(t)
	require.Eventually(t, func() bool {
		err := b.EnsureStreams(t.Context(), bus.StreamOptions{EventsMaxBytes: 1 << 20, EphemeralMaxBytes: 1 << 20})
		if err == nil {
			_, err = b.JetStream().Publish(t.Context(), subject.Events(0), nil)
		}
		return err == nil
	}, time.Minute, 100*time.Millisecond)
	frozen := &frozenNode{JetStream: b.JetStream()}
	b.SetJetStream(frozen)
	require.NoError(t, b.ConsumeOrdered(t.Context(), subject.StreamEvents, subject.Events(0), 1,
		func(context.Context, bus.Msg) error { return bus.ErrStop }))
	require.Greater(t, frozen.attempts, 3)
	require.Less(t, frozen.wasted, 2*time.Second)
}
