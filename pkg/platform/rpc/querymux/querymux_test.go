package querymux

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type (
	request  = searchv1.QueryRequest
	response = searchv1.QueryResponse
)

// replica is a search replica that runs a Handler.
type replica struct {
	searchv1.UnimplementedSearchServiceServer
	server   *Server
	streams  atomic.Int32
	draining chan struct{}
	rpc      *rpc.Server
}

func (r *replica) RunQueries(stream searchv1.SearchService_RunQueriesServer) error {
	r.streams.Add(1)
	return r.server.Serve(stream)
}

// start runs one replica per handler until the test ends. The first query goes to the first.
func start(t *testing.T, handlers ...Handler) (*Client, []*replica) {
	t.Helper()
	deps := rpc.Deps{Memory: rpc.NewMemory()}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	var replicas []*replica
	var cfg rpc.PeersConfig
	for i, handle := range handlers {
		name := string(rune('a' + i))
		r := &replica{draining: make(chan struct{})}
		r.server = NewServer(handle, r.draining, slog.New(slog.DiscardHandler), noop.Tracer{})
		r.rpc = rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{Deps: deps, MemoryName: name})
		r.rpc.Register(func(s grpc.ServiceRegistrar) { searchv1.RegisterSearchServiceServer(s, r) })
		running.Go(func() { _ = r.rpc.Run(t.Context(), func() {}) })
		replicas = append(replicas, r)
		cfg.Targets = append(cfg.Targets, "mem:///"+name)
	}
	peers, err := rpc.NewPeers(cfg, deps)
	require.NoError(t, err)
	running.Go(func() { _ = peers.Run(t.Context(), nil) })
	require.NoError(t, peers.Await(t.Context(), len(handlers)))
	return NewClient(peers, func(context.Context, time.Time, time.Duration) {}), replicas
}

func succeed(context.Context, *request, SendFunc) (*response, error) { return &response{}, nil }

func discard(*response) error { return nil }

// background starts a query and waits until it cannot proceed.
func background(ctx context.Context, c *Client, req *request, consume func(*response) error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- c.Query(ctx, req, consume) }()
	synctest.Wait()
	return done
}

func TestQuery_SharesOneStreamPerReplica(t *testing.T) {
	c, replicas := start(t, succeed, succeed)
	for range 10 {
		require.NoError(t, c.Query(t.Context(), &request{}, discard))
	}
	for _, r := range replicas {
		require.EqualValues(t, 1, r.streams.Load())
	}
}

func TestQuery_ReportsWaitsButNotWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connections := limit.NewShares(nil, "connections", limit.FairQueue(1))
		connections.ObserveWait = NoteWait
		c, _ := start(t, func(ctx context.Context, _ *request, send SendFunc) (*response, error) {
			connection, err := connections.Acquire(ctx, limit.QuotaOwner{}, 1)
			if err != nil {
				return nil, err
			}
			<-time.After(time.Second)
			connection.Release()
			return &response{}, send(&response{})
		})
		waits := make(chan time.Duration, 3)
		c.observeWait = func(_ context.Context, _ time.Time, wait time.Duration) { waits <- wait }
		var queries []<-chan error
		for range cap(waits) {
			queries = append(queries, background(t.Context(), c, &request{}, discard))
		}
		for i, done := range queries {
			require.NoError(t, <-done)
			require.Equal(t, time.Duration(i)*time.Second, <-waits)
		}
	})
}

func TestQuery_SlowCallerDelaysOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int32
		c, _ := start(t, func(_ context.Context, req *request, send SendFunc) (*response, error) {
			for range req.GetCommunity() {
				if err := send(&response{Events: [][]byte{make([]byte, 100_000)}}); err != nil {
					return nil, err
				}
				sent.Add(1)
			}
			return &response{}, nil
		})
		release := make(chan struct{})
		received := 0
		slow := background(t.Context(), c, &request{Community: 100}, func(*response) error {
			<-release
			received++
			return nil
		})
		require.EqualValues(t, window, sent.Load())
		require.NoError(t, c.Query(t.Context(), &request{Community: 40}, discard))
		close(release)
		require.NoError(t, <-slow)
		require.Equal(t, 101, received)
	})
}

func TestQuery_PropagatesContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		contexts := make(chan context.Context, 1)
		c, _ := start(t, func(ctx context.Context, _ *request, _ SendFunc) (*response, error) {
			contexts <- ctx
			<-ctx.Done()
			return nil, ctx.Err()
		})
		const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		ctx, cancel := context.WithTimeout(telemetry.WithTraceParent(t.Context(), parent), time.Minute)
		done := background(ctx, c, &request{}, discard)
		remote := <-contexts
		require.Equal(t, parent, telemetry.TraceParent(remote))
		deadline, _ := remote.Deadline()
		require.WithinDuration(t, time.Now().Add(time.Minute), deadline, time.Second)
		cancel()
		require.ErrorIs(t, <-done, context.Canceled)
		<-remote.Done()
		require.ErrorIs(t, remote.Err(), context.Canceled)
	})
}

func TestQuery_Retries(t *testing.T) {
	overloaded := fault.New(fault.Overloaded, "")
	for name, tt := range map[string]struct {
		first Handler
		want  fault.Reason
	}{
		"before the first response": {
			func(context.Context, *request, SendFunc) (*response, error) { return nil, overloaded }, fault.Accepted,
		},
		"not after it": {
			func(_ context.Context, _ *request, send SendFunc) (*response, error) {
				return nil, errors.Join(send(&response{}), overloaded)
			}, fault.Overloaded,
		},
		"not after a permanent error": {
			func(context.Context, *request, SendFunc) (*response, error) {
				return nil, fault.New(fault.NotFound, "")
			},
			fault.NotFound,
		},
		"not after a panic": {
			func(context.Context, *request, SendFunc) (*response, error) { panic("bug") }, fault.InternalFault,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, _ := start(t, tt.first, succeed)
			require.Equal(t, tt.want, fault.ReasonOf(c.Query(t.Context(), &request{}, discard)))
		})
	}
}

func TestQuery_MovesWhenReplicaDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, replicas := start(t, func(ctx context.Context, _ *request, _ SendFunc) (*response, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, succeed)
		done := background(t.Context(), c, &request{}, discard)
		replicas[0].rpc.Close()
		require.NoError(t, <-done)
	})
}

func TestServe_DrainsRunningQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		c, replicas := start(t, func(context.Context, *request, SendFunc) (*response, error) {
			<-release
			return &response{}, nil
		})
		running := background(t.Context(), c, &request{}, discard)
		close(replicas[0].draining)
		synctest.Wait()
		require.Equal(t, fault.Overloaded, fault.ReasonOf(c.Query(t.Context(), &request{}, discard)))
		close(release)
		require.NoError(t, <-running)
		require.NoError(t, replicas[0].rpc.Drain(t.Context()), "the stream must end")
	})
}
