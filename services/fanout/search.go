package fanout

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// hedgeDelay is how long to wait for one replica before also calling another. Health checks take
// too long to detect a hung replica, and the community is blocked in the meantime.
const hedgeDelay = 500 * time.Millisecond

// NewSearch returns a Search that hedges calls across peers. If a call fails with a retryable error
// or takes more than 500 ms, it is sent to one other replica. The first success or permanent error
// is returned.
func NewSearch(peers *rpc.Peers) Search { return searchPeers{peers} }

type searchPeers struct{ peers *rpc.Peers }

// CheckAccess implements Search.
func (s searchPeers) CheckAccess(
	ctx context.Context, in *searchv1.CheckAccessRequest, opts ...grpc.CallOption,
) (*searchv1.CheckAccessResponse, error) {
	return hedge(ctx, s.peers, func(ctx context.Context, peer rpc.Peer) (*searchv1.CheckAccessResponse, error) {
		return searchv1.NewSearchServiceClient(peer.Conn).CheckAccess(ctx, in, opts...)
	})
}

// ReadHeads implements Search.
func (s searchPeers) ReadHeads(
	ctx context.Context, in *searchv1.ReadHeadsRequest, opts ...grpc.CallOption,
) (*searchv1.ReadHeadsResponse, error) {
	return hedge(ctx, s.peers, func(ctx context.Context, peer rpc.Peer) (*searchv1.ReadHeadsResponse, error) {
		return searchv1.NewLogServiceClient(peer.Conn).ReadHeads(ctx, in, opts...)
	})
}

// ReadLog implements Search.
func (s searchPeers) ReadLog(
	ctx context.Context, in *searchv1.ReadLogRequest, opts ...grpc.CallOption,
) (*searchv1.ReadLogResponse, error) {
	return hedge(ctx, s.peers, func(ctx context.Context, peer rpc.Peer) (*searchv1.ReadLogResponse, error) {
		return searchv1.NewLogServiceClient(peer.Conn).ReadLog(ctx, in, opts...)
	})
}

// hedge runs call on up to two peers, as described at NewSearch.
func hedge[T any](ctx context.Context, peers *rpc.Peers, call func(context.Context, rpc.Peer) (*T, error)) (*T, error) {
	type result struct {
		out *T
		err error
	}
	first, ok := peers.Pick()
	if !ok {
		return nil, fault.New(fault.Overloaded, "no search replica is available")
	}
	ctx, cancel := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait() // after cancel
	defer cancel()
	results := make(chan result, 2)
	inFlight := 0
	start := func(peer rpc.Peer) {
		inFlight++
		calls.Go(func() {
			out, err := call(ctx, peer)
			results <- result{out, err}
		})
	}
	start(first)
	timer := time.NewTimer(hedgeDelay)
	defer timer.Stop()
	for hedged := false; ; {
		var res result
		select {
		case res = <-results:
			inFlight--
			if res.err == nil || ctx.Err() != nil || !fault.Retryable(fault.ReasonOf(res.err)) {
				return res.out, res.err
			}
		case <-timer.C:
		}
		if !hedged {
			hedged = true
			if peer, ok := peers.Pick(first.Name); ok {
				start(peer)
			}
		}
		if inFlight == 0 {
			return nil, res.err
		}
	}
}
