package rpc

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
)

// WaitsWhile is an option for a stream that stays open while it has no work. waiting reports whether the caller
// currently expects anything on the stream. [Peers] calls it a few times per second, with no lock held, and
// rarely pings a replica with no pending work. A stream without the option always counts as waiting.
func WaitsWhile(waiting func() bool) grpc.CallOption { return &waiter{waiting: waiting} }

type waiter struct {
	grpc.EmptyCallOption
	waiting func() bool
}

// waiters tracks the calls and streams in progress on one connection, apart from health checks. It is safe
// for concurrent use.
type waiters struct {
	total *atomic.Int64 // counts them together with those of other connections

	mu     sync.Mutex
	active map[*waiter]struct{}
}

func (ws *waiters) add(opts []grpc.CallOption) (remove func()) {
	w := &waiter{waiting: func() bool { return true }}
	for _, opt := range opts {
		if given, ok := opt.(*waiter); ok {
			w.waiting = given.waiting
		}
	}
	ws.total.Add(1)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.active[w] = struct{}{}
	return func() {
		ws.total.Add(-1)
		ws.mu.Lock()
		defer ws.mu.Unlock()
		delete(ws.active, w)
	}
}

func (ws *waiters) anyWaiting() bool {
	ws.mu.Lock()
	active := slices.Collect(maps.Keys(ws.active))
	ws.mu.Unlock()
	return slices.ContainsFunc(active, func(w *waiter) bool { return w.waiting() })
}

func (ws *waiters) interceptUnary(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	if !isHealthMethod(method) {
		remove := ws.add(opts)
		defer remove()
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

func (ws *waiters) interceptStream(
	ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if !isHealthMethod(method) {
		remove := ws.add(opts)
		opts = append(slices.Clip(opts), grpc.OnFinish(func(error) { remove() }))
	}
	return open(ctx, desc, cc, method, opts...)
}
