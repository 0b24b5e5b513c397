package presence

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// replica answers a query with its name, unless it is overloaded.
type replica struct {
	ingestv1.UnimplementedPresenceServiceServer

	name       string
	overloaded atomic.Bool
}

func (r *replica) GetPresence(context.Context, *ingestv1.GetPresenceRequest) (*ingestv1.GetPresenceResponse, error) {
	if r.overloaded.Load() {
		return nil, fault.New(fault.Overloaded, "")
	}
	return &ingestv1.GetPresenceResponse{Statuses: []*ingestv1.PresenceStatus{{Event: []byte(r.name)}}}, nil
}

func TestConn_PrefersOneReplicaPerCommunity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		deps := rpc.Deps{Memory: rpc.NewMemory()}
		ingests := map[string]*replica{"a": {name: "a"}, "b": {name: "b"}}
		for name, r := range ingests {
			server := rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{Deps: deps, MemoryName: name})
			server.Register(func(s grpc.ServiceRegistrar) { ingestv1.RegisterPresenceServiceServer(s, r) })
			running.Go(func() { _ = server.Run(t.Context(), func() {}) })
		}
		peers, err := rpc.NewPeers(rpc.PeersConfig{Targets: []string{"mem:///a", "mem:///b"}}, deps)
		require.NoError(t, err)
		running.Go(func() { _ = peers.Run(t.Context(), nil) })
		require.NoError(t, peers.Await(t.Context(), 2))
		client := ingestv1.NewPresenceServiceClient(Conn{Peers: peers})
		ask := func(community int64) string {
			resp, err := client.GetPresence(t.Context(), &ingestv1.GetPresenceRequest{Community: community})
			require.NoError(t, err)
			return string(resp.GetStatuses()[0].GetEvent())
		}

		used := map[string]bool{}
		for community := range int64(20) {
			first := ask(community)
			used[first] = true
			require.Equal(t, first, ask(community))
		}
		require.Len(t, used, 2)
		preferred := ask(1)
		ingests[preferred].overloaded.Store(true)
		require.NotEqual(t, preferred, ask(1))
	})
}
