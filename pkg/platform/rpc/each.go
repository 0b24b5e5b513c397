package rpc

import (
	"context"
	"sync"
	"time"
)

// initialReconnectBackoff is the mean delay after the first failure in Reconnect.
const initialReconnectBackoff = 50 * time.Millisecond

// Each calls run in one goroutine per live replica, typically to keep a stream open to it. Each
// returns after ctx is done and all goroutines have exited.
//
// removed is closed when the replica leaves the live set; run may finish its work first. If run
// returns while the replica is live, it is restarted immediately, so it must do its own backoff
// (see Reconnect).
func (p *Peers) Each(ctx context.Context, run func(ctx context.Context, peer Peer, removed <-chan struct{})) {
	changed := p.Subscribe()
	exited := make(chan string)
	workers := make(map[string]func()) // by peer name; the function closes the removed channel
	for ctx.Err() == nil {
		for name, remove := range workers {
			if _, live := p.Get(name); !live {
				remove()
			}
		}
		for _, peer := range p.Live() {
			if workers[peer.Name] != nil {
				continue
			}
			removed := make(chan struct{})
			workers[peer.Name] = sync.OnceFunc(func() { close(removed) })
			go func() {
				run(ctx, peer, removed)
				exited <- peer.Name
			}()
		}
		select {
		case name := <-exited:
			delete(workers, name)
		case <-changed:
		case <-ctx.Done():
		}
	}
	for range workers {
		<-exited
	}
}

// Reconnect calls connect repeatedly until it reports done, ctx is done or removed is closed.
// connect should open a stream and use it until it fails. Each failure is passed to onError and
// followed by an exponential backoff, which resets after a stream that lasted over two seconds.
func Reconnect(
	ctx context.Context, removed <-chan struct{}, connect func() (done bool, err error), onError func(error),
) {
	delays := newBackoff(initialReconnectBackoff)
	for {
		start := time.Now()
		done, err := connect()
		if done || ctx.Err() != nil {
			return
		}
		onError(err)
		if time.Since(start) > maxRetryBackoff {
			delays.Reset()
		}
		select {
		case <-time.After(delays.NextBackOff()):
		case <-removed:
			return
		case <-ctx.Done():
			return
		}
	}
}
