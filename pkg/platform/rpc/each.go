package rpc

import (
	"context"
	"time"
)

// initialReconnectBackoff is the mean delay after the first failure in Reconnect.
const initialReconnectBackoff = 50 * time.Millisecond

// Each calls run in one goroutine per live replica, typically to keep a stream open to it. Each
// returns after ctx is done and all goroutines have exited.
//
// removed is closed when the replica leaves the live set; run may finish its work first. If run
// returns while the replica is live, it is restarted immediately, so it must do its own backoff
// (see Reconnect). A replica that returns to the live set gets a new goroutine at once, because the
// old one may be waiting to hand over its work.
func (p *Peers) Each(ctx context.Context, run func(ctx context.Context, peer Peer, removed <-chan struct{})) {
	changed := p.Subscribe()
	exited := make(chan *worker)
	workers := make(map[string]*worker) // of the live peers, by name
	running := 0
	for ctx.Err() == nil {
		for name, w := range workers {
			if _, live := p.Get(name); !live {
				close(w.removed)
				delete(workers, name)
			}
		}
		for _, peer := range p.Live() {
			if workers[peer.Name] != nil {
				continue
			}
			w := &worker{name: peer.Name, removed: make(chan struct{})}
			workers[peer.Name] = w
			running++
			go func() {
				run(ctx, peer, w.removed)
				exited <- w
			}()
		}
		select {
		case w := <-exited:
			running--
			if workers[w.name] == w {
				delete(workers, w.name)
			}
		case <-changed:
		case <-ctx.Done():
		}
	}
	for range running {
		<-exited
	}
}

type worker struct {
	name    string
	removed chan struct{}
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
