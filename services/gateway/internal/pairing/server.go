// Package pairing serves /pair, a minimal relay for device pairing (NIP-AB).
//
// Devices pair with one-time keys, which have no access to a closed community. The endpoint
// therefore requires no authentication. It forwards only kind 24134, stores nothing, and is
// isolated from the community's events. Messages travel over core NATS, so the two devices may use
// different gateways.
package pairing

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

// A pairing takes two connections and a few small messages.
const (
	maxConns        = 256
	maxConnsPerIP   = 16
	maxMessageBytes = 8 << 10
	maxMessages     = 32 // per connection, in each direction
	lifetime        = 3 * time.Minute
)

// Bus carries events between gateways. *bus.Bus implements it.
type Bus interface {
	Notify(ctx context.Context, subject string, payload []byte) error
	Listen(ctx context.Context, subject string, handle func(context.Context, bus.Msg), resync func(context.Context)) error
}

// Server accepts pairing connections. It is safe for concurrent use.
type Server struct {
	bus      Bus
	upgrader conn.Upgrader
	limiter  *ratelimit.Limiter
	slots    *limit.PreemptivePool
	perIP    *limit.Shares
	stop     chan struct{}
	open     sync.WaitGroup

	mu     sync.Mutex
	closed bool
}

// New returns a Server to mount on an edge.Router.
func New(b Bus, upgrader conn.Upgrader, limiter *ratelimit.Limiter) *Server {
	upgrader.Config.FrameLimit = maxMessageBytes
	meter := upgrader.Metrics.Meter()
	return &Server{
		bus: b, upgrader: upgrader, limiter: limiter, stop: make(chan struct{}),
		slots: limit.NewPreemptivePool(meter, "gateway.pairing-slots", maxConns),
		perIP: limit.NewShares(meter, "gateway.pairing-connections",
			limit.Capped(limit.Cap{Per: limit.PerAddress, Max: maxConnsPerIP})),
	}
}

// ServeHTTP upgrades the request to a WebSocket and returns when that has closed.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	caller := httpapi.CallerFrom(r.Context())
	client := s.limiter.Client(caller.IP, time.Now())
	if r.ContentLength != 0 {
		httpapi.Fail(w, fault.New(fault.Invalid, "a WebSocket handshake must not have a body"))
		return
	}
	connection, err := s.acquire(caller.QuotaOwner())
	if err != nil {
		httpapi.Fail(w, err)
		return
	}
	defer s.open.Done()
	defer connection.Release()
	preempted := make(chan struct{})
	releaseSlot, ok := s.slots.Acquire(caller.QuotaOwner(), func() { close(preempted) })
	if !ok {
		httpapi.Fail(w, fault.New(fault.Overloaded, ""))
		return
	}
	defer releaseSlot()
	socket, err := s.upgrader.Upgrade(r.Context(), w, r, func(n int) time.Duration { return client.Read(n, time.Now()) })
	if err != nil {
		return // Upgrade has responded
	}
	expiry := time.AfterFunc(lifetime, func() {
		socket.Close(websocket.StatusPolicyViolation, "pairing timed out", metrics.OutcomeAuth)
	})
	defer expiry.Stop()
	d := &device{bus: s.bus, conn: socket, community: caller.Community}
	closed := make(chan struct{})
	socket.Start(d, func() { close(closed) }) //nolint:contextcheck // the connection has its own context
	select {
	case <-closed:
	case <-s.stop:
		socket.Kill()
	case <-preempted:
		socket.Kill()
	}
	<-closed
	d.unsubscribe()
}

// Close disconnects all devices and waits for their handlers. It must be called only once.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	close(s.stop)
	s.open.Wait()
}

// acquire accepts a connection and adds it to s.open.
func (s *Server) acquire(quotaOwner limit.QuotaOwner) (*limit.Permit, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, fault.New(fault.Overloaded, "")
	}
	connection, refusal := s.perIP.TryAcquire(quotaOwner, 1)
	if refusal != nil {
		return nil, fault.New(fault.RateLimited,
			fmt.Sprintf("too many pairing connections from this IP address (maximum %d)", maxConnsPerIP))
	}
	s.open.Add(1)
	return connection, nil
}
