package hostile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// traffic counts the bytes sent and connections opened by one attack.
type traffic struct {
	bytes, sessions int64
}

const (
	// sockets is the number of concurrent attacking connections.
	sockets = 32
	// slowSockets is the number of extra connections that send ten bytes per second or never read.
	slowSockets = 8
	// sessionDuration limits each connection, so that attackers rotate through all attacks.
	sessionDuration     = 5 * time.Second
	slowSessionDuration = 40 * time.Second
	// maxFailures is the number of consecutive connection failures that aborts the run.
	maxFailures = 200
	// sendBuffer is the socket send buffer size, in bytes.
	sendBuffer = 32 << 10
	// retryDelay is the wait after a connection failure.
	retryDelay = 50 * time.Millisecond
)

// runAttacks attacks the relay at addr until cfg.Bytes are sent, and returns the traffic by attack name.
// It fails if ctx is done or the relay is unreachable, but not if the relay rejects an attacker.
func runAttacks(ctx context.Context, addr string, cfg Config) (map[string]traffic, error) {
	r := &run{cfg: cfg, addr: addr, stats: map[string]traffic{}}
	chosen := slices.DeleteFunc(slices.Clone(attacks), func(a attack) bool {
		return !strings.Contains(a.name, cfg.Only)
	})
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no attack has %q in its name", cfg.Only)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var slowClients, attackers sync.WaitGroup
	for i := range slowSockets {
		slowClients.Go(func() { _ = r.repeat(ctx, i, slowAttacks) }) // the main attackers report failures
	}
	for i := range sockets {
		attackers.Go(func() {
			if err := r.repeat(ctx, slowSockets+i, chosen); err != nil {
				cancel(err)
			}
		})
	}
	attackers.Wait()
	err := context.Cause(ctx)
	cancel(nil)
	slowClients.Wait()
	return r.stats, err
}

type run struct {
	cfg  Config
	addr string
	sent atomic.Int64

	mu    sync.Mutex
	stats map[string]traffic // guarded by mu
}

// repeat cycles through the attacks, one per connection, until all bytes are sent. Each attacker
// starts at a different offset.
func (r *run) repeat(ctx context.Context, attacker int, attacks []attack) error {
	failures := 0
	for n := 0; ctx.Err() == nil && r.sent.Load() < r.cfg.Bytes; n++ {
		a := attacks[(attacker+n)%len(attacks)]
		rng := rand.New(rand.NewPCG(r.cfg.Seed, uint64(attacker)<<32|uint64(n))) //nolint:gosec // must be reproducible
		sent, err := r.session(ctx, a, rng)
		r.record(a.name, sent)
		if !errors.Is(err, errConnect) {
			failures = 0
			continue
		}
		failures++
		if failures == maxFailures {
			return fmt.Errorf("relay is unreachable: %w", err)
		}
		lifecycle.Sleep(ctx, retryDelay)
	}
	return nil
}

func (r *run) record(name string, sent int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.stats[name]
	t.bytes += sent
	t.sessions++
	r.stats[name] = t
}

// errConnect wraps a failure to dial, upgrade or authenticate.
var errConnect = errors.New("connection setup failed")

// session runs one attack on a new connection and returns the number of bytes sent.
func (r *run) session(ctx context.Context, a attack, rng *rand.Rand) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(a.duration, sessionDuration))
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", r.addr)
	if err != nil {
		return 0, errors.Join(errConnect, err)
	}
	defer conn.Close()
	// Keep the buffer small, because bytes stuck in it count as sent but never reach the relay.
	if err := conn.(*net.TCPConn).SetWriteBuffer(sendBuffer); err != nil {
		return 0, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	s := &socket{
		ctx: ctx, Conn: conn, addr: r.addr, rng: rng, total: &r.sent, maxTotal: r.cfg.Bytes,
		maxSent: r.cfg.Bytes / int64(2*len(attacks)),
	}
	if err := s.setUp(a.stage); err != nil {
		return s.sent, errors.Join(errConnect, err)
	}
	var reader sync.WaitGroup
	defer reader.Wait()
	defer conn.Close()
	if !a.noRead {
		reader.Go(s.discard)
	}
	for s.more() {
		if a.step(s) != nil {
			break // the relay closed the connection
		}
	}
	return s.sent, nil
}
