package rpc

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// fallbackTimeout limits opening a socket to the fallback, and an HTTP request's wait for the fallback. A load
// balancer without a ready replica may drop packets. With backoffMax, the next attempt starts within a second.
const fallbackTimeout = 500 * time.Millisecond

var errNotServing = errors.New("starting or draining")

// newFallback returns the peer for PeersConfig.Fallback. It stays connected while it is not needed, so that it
// can take over at once.
func newFallback(ctx context.Context, owner *Peers) (*peer, error) {
	target := owner.cfg.Fallback
	state := resolver.State{Addresses: []resolver.Address{{Addr: target}}}
	addresses := manual.NewBuilderWithScheme("passthrough")
	addresses.InitialState(state)
	q, err := newPeer(ctx, target, owner, grpc.WithResolvers(addresses))
	if err != nil {
		return nil, err
	}
	q.link.timeout = fallbackTimeout
	q.link.sticky = true
	q.redial = func() {
		// When its address disappears, gRPC closes a transport only after the calls in progress.
		addresses.UpdateState(resolver.State{})
		addresses.UpdateState(state)
	}
	return q, nil
}

// checkServing returns errNotServing if the connection leads to a replica that is starting or draining. Such a
// replica sends nothing on a new health watch.
func (q *peer) checkServing(ctx context.Context) error {
	resp, err := q.health.Check(ctx, &healthpb.HealthCheckRequest{})
	if err == nil && conditionOf(resp) == lifecycle.Unavailable {
		return errNotServing
	}
	return err
}

// awaitFallback waits for the fallback to find another replica, if the last live one has only just left.
func (p *Peers) awaitFallback(ctx context.Context) {
	if p.cfg.Fallback == "" || len(p.Live()) > 0 {
		return
	}
	p.mu.Lock()
	deadline := p.changedAt.Add(fallbackTimeout)
	p.mu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	_ = p.Await(ctx, 1) // the caller finds no live peer
}
