package fanout

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// fakeReplica is a search server whose CheckAccess calls handle.
type fakeReplica struct {
	searchv1.UnimplementedSearchServiceServer

	handle func(ctx context.Context) error
}

func (r *fakeReplica) CheckAccess(
	ctx context.Context, _ *searchv1.CheckAccessRequest,
) (*searchv1.CheckAccessResponse, error) {
	if err := r.handle(ctx); err != nil {
		return nil, err
	}
	return &searchv1.CheckAccessResponse{}, nil
}

func TestSearch_HedgesToHealthyReplica(t *testing.T) {
	t.Parallel()
	failing := func(context.Context) error { return fault.New(fault.Overloaded, "overloaded") }
	frozen := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	for name, bad := range map[string]func(context.Context) error{"failing": failing, "frozen": frozen} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			memory := rpc.NewMemory()
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer cancel()
			var targets []string
			for target, handle := range map[string]func(context.Context) error{
				"bad": bad, "good": func(context.Context) error { return nil },
			} {
				server := rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{Deps: rpc.Deps{Memory: memory}, MemoryName: target})
				server.Register(func(r grpc.ServiceRegistrar) {
					searchv1.RegisterSearchServiceServer(r, &fakeReplica{handle: handle})
				})
				running.Go(func() { noError(t, server.Run(ctx, func() {})) })
				targets = append(targets, "mem:///"+target)
			}
			peers, err := rpc.NewPeers(rpc.PeersConfig{Targets: targets}, rpc.Deps{Memory: memory})
			require.NoError(t, err)
			running.Go(func() { noError(t, peers.Run(ctx, func() {})) })
			waitCtx, stop := context.WithTimeout(ctx, waitTimeout)
			defer stop()
			require.NoError(t, peers.Await(waitCtx, 2))
			for range 4 { // round-robin makes each replica the first choice twice
				_, err := NewSearch(peers).CheckAccess(waitCtx, &searchv1.CheckAccessRequest{})
				require.NoError(t, err)
			}
		})
	}
}
