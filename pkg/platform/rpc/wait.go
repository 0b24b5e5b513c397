package rpc

import (
	"context"
	"sync"
	"time"
)

// WaitObserver receives the time for which a request waited, from start on. It must not block.
type WaitObserver func(ctx context.Context, start time.Time, wait time.Duration)

// WaitMeter measures how long the requests of one stream wait, in queues or for a CPU, at either end.
// A request's wait is its response time, less the server's work on it and the network's round trip.
// A costly request or a distant database therefore adds nothing.
//
// The zero value is ready to use, and is safe for concurrent use.
type WaitMeter struct {
	mu sync.Mutex
	// roundTrip is the shortest time that any request has spent outside of work. It never rises, so a long
	// overload cannot become the norm. A server that moves gets a new stream, and so a new WaitMeter.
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

// WorkNanos returns a server's report for [WaitMeter.Wait], for work that took d.
func WorkNanos(d time.Duration) int64 { return max(d.Nanoseconds(), 1) }
