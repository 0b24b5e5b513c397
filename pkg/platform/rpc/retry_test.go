package rpc

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// scriptedSearch fails its first calls with err. All replicas of a test share the calls channel.
type scriptedSearch struct {
	searchv1.UnimplementedSearchServiceServer

	name     string
	calls    chan string // name of the replica that served each call
	failures int
	err      error
}

func (s scriptedSearch) record() error {
	s.calls <- s.name
	if len(s.calls) <= s.failures {
		return s.err
	}
	return nil
}

func (s scriptedSearch) Count(context.Context, *searchv1.CountRequest) (*searchv1.CountResponse, error) {
	return &searchv1.CountResponse{}, s.record()
}

// startScripted starts two replicas and returns a retrying client and the log of calls.
func startScripted(t *testing.T, failures int, reason fault.Reason) (searchv1.SearchServiceClient, chan string) {
	t.Helper()
	deps, calls := Deps{Memory: NewMemory()}, make(chan string, 16)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for _, name := range []string{"a", "b"} {
		server := NewServer(ServerConfig{}, ServerOptions{Deps: deps, MemoryName: name})
		fake := scriptedSearch{name: name, calls: calls, failures: failures, err: fault.New(reason, "")}
		server.Register(func(r grpc.ServiceRegistrar) { searchv1.RegisterSearchServiceServer(r, fake) })
		wg.Go(func() { _ = server.Run(t.Context(), func() {}) })
	}
	p := newPeers(t, deps, "mem:///a", "mem:///b")
	startPeers(t, p)
	require.NoError(t, p.Await(t.Context(), 2))
	return searchv1.NewSearchServiceClient(p), calls
}

func TestInvoke_Retries(t *testing.T) {
	for name, tt := range map[string]struct {
		failures, wantCalls int
		reason, want        fault.Reason
	}{
		"success":            {0, 1, fault.Overloaded, fault.Accepted},
		"transient error":    {1, 2, fault.Overloaded, fault.Accepted},
		"attempts exhausted": {9, maxCallAttempts, fault.Overloaded, fault.Overloaded},
		"permanent error":    {9, 1, fault.Invalid, fault.Invalid},
	} {
		t.Run(name, func(t *testing.T) {
			search, calls := startScripted(t, tt.failures, tt.reason)
			_, err := search.Count(t.Context(), &searchv1.CountRequest{})
			require.Equal(t, tt.want, fault.ReasonOf(err))
			require.Len(t, calls, tt.wantCalls)
			if first := <-calls; tt.wantCalls > 1 {
				require.NotEqual(t, first, <-calls, "the retry should use the other replica")
			}
		})
	}
}

func TestInvoke_NoLiveReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := newPeers(t, Deps{}, "mem:///a").Invoke(t.Context(), echoMethod, nil, nil)
		require.Equal(t, fault.Overloaded, fault.ReasonOf(err))
	})
}

func TestNewStream_Fails(t *testing.T) {
	_, err := newPeers(t, Deps{}, "mem:///a").NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, streamMethod)
	require.ErrorContains(t, err, "streams cannot be retried")
}
