package rpc

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// WaitObserver receives the time for which a request waited, from start on. It must not block.
type WaitObserver func(ctx context.Context, start time.Time, wait time.Duration)

// WaitMeter measures how long the requests to one replica wait, in queues or for a CPU, at either end.
// A request's wait is its response time, less the server's work on it and the network's round trip.
// A costly request or a distant database therefore adds nothing.
//
// The zero value is ready to use, and is safe for concurrent use.
type WaitMeter struct {
	mu sync.Mutex
	// roundTrip is the shortest time that any request has spent outside of work. It never rises, so a long
	// overload cannot become the norm. A server that moves gets a new connection, which starts over.
	roundTrip time.Duration
	measured  bool
}

// Wait returns the wait of a request whose response has just arrived. workNanos is the server's
// report of its work. If the server reported no work, workNanos and the result are 0.
func (m *WaitMeter) Wait(sent time.Time, workNanos int64) time.Duration {
	if workNanos == 0 {
		return 0
	}
	rest := max(time.Since(sent)-time.Duration(workNanos), 0)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.measured || rest < m.roundTrip {
		m.roundTrip = rest
		m.measured = true
	}
	return rest - m.roundTrip
}

func (m *WaitMeter) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.measured = false
}

// WorkNanos returns a server's report for [WaitMeter.Wait], for work that took d.
func WorkNanos(d time.Duration) int64 { return max(d.Nanoseconds(), 1) }

// workHeader carries the WorkNanos of a streaming call. Unlike a field of a response, it also accompanies an error.
const workHeader = "apiary-work-nanos"

type waitedKey struct{}

// MeterWork starts to measure a handler's work, and returns the context for [NoteWait]. The handler calls report
// before its first response, and before it returns. Only the first call has an effect.
func MeterWork(stream grpc.ServerStream) (ctx context.Context, report func()) {
	started := time.Now()
	waited := new(atomic.Int64)
	return context.WithValue(stream.Context(), waitedKey{}, waited), sync.OnceFunc(func() {
		work := WorkNanos(time.Since(started) - time.Duration(waited.Load()))
		_ = stream.SetHeader(metadata.Pairs(workHeader, strconv.FormatInt(work, 10))) // fails if the caller has left
	})
}

// NoteWait records that a handler has waited for capacity that all clients share, which is not work on its
// request. It does nothing unless ctx derives from the context of [MeterWork].
func NoteWait(ctx context.Context, wait time.Duration) {
	if waited, ok := ctx.Value(waitedKey{}).(*atomic.Int64); ok {
		waited.Add(int64(wait))
	}
}

// ReportedWork returns the report of [MeterWork] for [WaitMeter.Wait], or 0 if the call has ended without one.
// It blocks until the server responds.
func ReportedWork(stream grpc.ClientStream) (workNanos int64) {
	header, _ := stream.Header() // RecvMsg reports a failure
	if values := header[workHeader]; len(values) == 1 {
		workNanos, _ = strconv.ParseInt(values[0], 10, 64)
	}
	return workNanos
}
