package rpc

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// healthRetryDelay prevents a busy loop when health checks fail immediately.
const healthRetryDelay = 50 * time.Millisecond

// peer watches one replica. Its run goroutine owns the connection:
//
//	connecting ──▶ checking ──▶ watching ──▶ checking …
//	     ▲             │            │
//	     └─────────────┴────────────┘  transport lost or health check failed
//
// live and retiring are guarded by Peers.mu.
type peer struct {
	name   string
	owner  *Peers
	conn   *grpc.ClientConn
	health healthpb.HealthClient
	link   *link

	ctx    context.Context // canceled when the peer is removed
	cancel context.CancelFunc

	live     bool
	retiring *time.Timer // set while the address is missing from DNS
}

func newPeer(ctx context.Context, name string, owner *Peers) (*peer, error) {
	l := &link{deps: owner.deps}
	conn, err := dial(name, owner.deps, l.dial)
	if err != nil {
		return nil, err
	}
	q := &peer{name: name, owner: owner, conn: conn, health: healthpb.NewHealthClient(conn), link: l}
	q.ctx, q.cancel = context.WithCancel(ctx)
	return q, nil
}

// retire removes the peer from the live set and closes it after retireGrace. The caller must hold
// Peers.mu.
func (q *peer) retire() {
	if q.retiring == nil {
		q.retiring = time.AfterFunc(retireGrace, q.cancel)
	}
}

// reinstate undoes retire. The caller must hold Peers.mu.
func (q *peer) reinstate() {
	if q.retiring != nil && q.retiring.Stop() {
		q.retiring = nil
	}
}

// run watches the replica until the peer's context ends.
func (q *peer) run() {
	defer func() {
		q.cancel()
		q.owner.setLive(q, false, "stopped")
		_ = q.conn.Close() // fails only if already closed
		q.owner.remove(q)
	}()
	for q.connect() {
		w := q.startWatch()
		reason := q.supervise(w)
		w.stop()
		q.owner.setLive(q, false, reason)
		if !lifecycle.Sleep(q.ctx, healthRetryDelay) {
			return
		}
	}
}

// connect waits until the connection is ready. It returns false if the peer is stopped.
func (q *peer) connect() bool {
	for {
		s := q.conn.GetState()
		switch s {
		case connectivity.Ready:
			return q.ctx.Err() == nil
		case connectivity.Idle:
			q.conn.Connect()
		case connectivity.Shutdown:
			return false
		case connectivity.Connecting, connectivity.TransientFailure:
		}
		if !q.conn.WaitForStateChange(q.ctx, s) {
			return false
		}
	}
}

// supervise monitors the replica until it fails and returns the reason. The watch reports status
// changes and lost connections immediately. Periodic checks detect a replica that is connected but
// unresponsive.
func (q *peer) supervise(w *watch) (reason string) {
	updates := w.updates
	for {
		serving, err := q.check()
		if err != nil {
			if status.Code(err) == codes.DeadlineExceeded {
				q.link.disconnect() // fail the calls that are waiting on the replica
			}
			return err.Error()
		}
		q.owner.setLive(q, serving, "health check")
		next := time.NewTimer(q.owner.cfg.PingInterval)
	waiting:
		for {
			select {
			case <-q.ctx.Done():
				next.Stop()
				return "stopped"
			case <-next.C:
				break waiting
			case serving, ok := <-updates:
				if ok {
					q.owner.setLive(q, serving, "health watch")
					continue
				}
				next.Stop()
				if w.err != nil && status.Code(w.err) != codes.Unimplemented {
					return w.err.Error()
				}
				updates = nil // Watch is unsupported, so rely on polling
				break waiting
			}
		}
	}
}

// check reports whether the replica is serving. After a timeout it retries once with a quarter of
// the timeout, in case the delay was a stall in this process.
func (q *peer) check() (serving bool, err error) {
	serving, err = q.checkOnce(q.owner.cfg.PingTimeout)
	if status.Code(err) == codes.DeadlineExceeded {
		serving, err = q.checkOnce(q.owner.cfg.PingTimeout / 4)
	}
	return serving, err
}

func (q *peer) checkOnce(timeout time.Duration) (serving bool, err error) {
	ctx, cancel := context.WithTimeout(q.ctx, timeout)
	defer cancel()
	resp, err := q.health.Check(ctx, &healthpb.HealthCheckRequest{})
	if err != nil {
		return false, fmt.Errorf("check health: %w", err)
	}
	return resp.GetStatus() == healthpb.HealthCheckResponse_SERVING, nil
}

// watch is a health v1 Watch stream. Its goroutine sets err before it closes updates.
type watch struct {
	updates chan bool
	err     error
	cancel  context.CancelFunc
	done    chan struct{}
}

func (q *peer) startWatch() *watch {
	ctx, cancel := context.WithCancel(q.ctx)
	w := &watch{updates: make(chan bool), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(w.done)
		defer close(w.updates)
		stream, err := q.health.Watch(ctx, &healthpb.HealthCheckRequest{})
		if err != nil {
			w.err = fmt.Errorf("watch health: %w", err)
			return
		}
		for {
			resp, err := stream.Recv()
			if err != nil {
				w.err = fmt.Errorf("watch health: %w", err)
				return
			}
			select {
			case w.updates <- resp.GetStatus() == healthpb.HealthCheckResponse_SERVING:
			case <-ctx.Done():
				w.err = ctx.Err()
				return
			}
		}
	}()
	return w
}

// stop ends the stream and waits for its goroutine.
func (w *watch) stop() {
	w.cancel()
	<-w.done
}
