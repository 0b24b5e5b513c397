package fanout

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/rpc"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// secondAfter is how long one replica may take to answer before another is asked besides. One that
// is frozen or cut off counts as live for longer than a partition should be held.
const secondAfter = 500 * time.Millisecond

// NewSearch returns a Search over the replicas in peers. A call that fails for a reason that may
// pass, or that is not answered within half a second, is tried once more, on another replica if
// there is one; the first answer counts.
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

// ReadJournal implements Search.
func (s searchPeers) ReadJournal(
	ctx context.Context, in *searchv1.ReadJournalRequest, opts ...grpc.CallOption,
) (*searchv1.ReadJournalResponse, error) {
	return hedge(ctx, s.peers, func(ctx context.Context, peer rpc.Peer) (*searchv1.ReadJournalResponse, error) {
		return searchv1.NewJournalServiceClient(peer.Conn).ReadJournal(ctx, in, opts...)
	})
}

// hedge makes a call as NewSearch describes it.
func hedge[T any](ctx context.Context, peers *rpc.Peers, call func(context.Context, rpc.Peer) (*T, error)) (*T, error) {
	type answer struct {
		out *T
		err error
	}
	first, ok := peers.Pick()
	if !ok {
		return nil, fault.New(fault.Overloaded, "no search replica is live")
	}
	ctx, cancel := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait() // after cancel
	defer cancel()
	answers := make(chan answer, 2)
	open := 0
	ask := func(peer rpc.Peer) {
		open++
		calls.Go(func() {
			out, err := call(ctx, peer)
			answers <- answer{out, err}
		})
	}
	ask(first)
	patience := time.NewTimer(secondAfter)
	defer patience.Stop()
	for second := false; ; {
		var a answer
		select {
		case a = <-answers:
			open--
			if a.err == nil || ctx.Err() != nil || !fault.Retryable(fault.ReasonOf(a.err)) {
				return a.out, a.err
			}
		case <-patience.C:
		}
		if !second {
			second = true
			if peer, ok := peers.Pick(first.Name); ok {
				ask(peer)
			}
		}
		if open == 0 {
			return nil, a.err
		}
	}
}
