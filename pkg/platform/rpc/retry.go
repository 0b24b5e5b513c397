package rpc

import (
	"context"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v7"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	// maxCallAttempts limits the attempts of one RPC, including those that find no live replica.
	maxCallAttempts = 4
	// initialCallBackoff is the mean delay before the second attempt. It doubles after each attempt.
	initialCallBackoff = 80 * time.Millisecond
	// maxRetryBackoff caps the mean delay between attempts.
	maxRetryBackoff = 2 * time.Second
)

var _ grpc.ClientConnInterface = (*Peers)(nil)

// Invoke implements grpc.ClientConnInterface, so that any generated client can wrap Peers:
//
//	search := searchv1.NewSearchServiceClient(peers)
//
// Calls go to live replicas in round-robin order. After a retryable error (see fault.Retryable) the
// call backs off and tries another replica, for up to four attempts. It returns the last error, or
// fault.Overloaded if no replica was live. A failed attempt may still have taken effect, so the
// method must be safe to repeat.
func (p *Peers) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return p.Retry(ctx, func(peer Peer) error {
		return peer.Conn.Invoke(ctx, method, args, reply, opts...)
	})
}

// NewStream implements grpc.ClientConnInterface. It always fails, because a stream cannot be
// replayed on another replica. Open streams with Each or Retry.
func (p *Peers) NewStream(
	_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return nil, fmt.Errorf("open %s: streams cannot be retried; use the connection of a single peer", method)
}

// Retry runs call on a replica, with the choice of replicas and the retries of Invoke.
func (p *Peers) Retry(ctx context.Context, call func(Peer) error) error {
	var tried []string
	var err error = fault.New(fault.Overloaded, "")
	delays := newBackoff(initialCallBackoff)
	for attempt := range maxCallAttempts {
		if attempt > 0 && !lifecycle.Sleep(ctx, delays.NextBackOff()) {
			break
		}
		peer, ok := p.Pick(tried...)
		if !ok {
			tried = nil // start over with the replicas that already failed
			if peer, ok = p.Pick(); !ok {
				continue
			}
		}
		err = call(peer)
		if err == nil || !fault.Retryable(fault.ReasonOf(err)) {
			break
		}
		tried = append(tried, peer.Name)
	}
	return err
}

func newBackoff(initial time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: initial, MaxInterval: maxRetryBackoff, Multiplier: 2, RandomizationFactor: 0.5,
	}
}
