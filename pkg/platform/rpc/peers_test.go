package rpc

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/faultproxy"
)

const (
	// removalTimeout is below the time that the last replica gets.
	removalTimeout  = 10 * time.Second
	recoveryTimeout = time.Minute
)

func TestPeers_CrashAndRecovery(t *testing.T) {
	a, b := startProcess(t, "127.0.0.1:0"), startProcess(t, "127.0.0.1:0")
	p := newPeers(t, Deps{}, a.addr, b.addr)
	changed := p.Subscribe()
	startPeers(t, p)
	require.NoError(t, p.Await(t.Context(), 2))
	peer, ok := p.Get(a.addr)
	require.True(t, ok)
	stream := openStream(t, peer.Conn)

	a.kill(t)
	t.Logf("removed after %s", waitForPeers(t, p, removalTimeout, changed, b.addr))
	require.Equal(t, codes.Unavailable, status.Code(stream.RecvMsg(&wrapperspb.StringValue{})))
	_, ok = p.Get(a.addr)
	require.False(t, ok)

	startProcess(t, a.addr)
	names := p.cfg.Targets
	t.Logf("recovered after %s", waitForPeers(t, p, recoveryTimeout, changed, sorted(names)...))
	got, err := echo(t.Context(), peer.Conn, "again")
	require.NoError(t, err, "the original connection must be reusable")
	require.Equal(t, "again", got)
}

// startPausable starts a replica at mem:///name. While the proxy is blackholed, the replica accepts connections
// and is silent, like a stopped process.
func startPausable(t *testing.T, deps Deps, name string) *faultproxy.Proxy {
	t.Helper()
	start(t, ServerConfig{}, ServerOptions{Deps: deps, MemoryName: name + "-server"})
	listener, err := deps.Memory.Listen(name)
	require.NoError(t, err)
	return faultproxy.Serve(t, listener, func(ctx context.Context) (net.Conn, error) {
		return deps.Memory.Dial(ctx, name+"-server")
	})
}

func TestPeers_FreezeAndRecovery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deps := Deps{Memory: NewMemory()}
		a := startPausable(t, deps, "a")
		startPausable(t, deps, "b")
		p := newPeers(t, deps, "mem:///a", "mem:///b")
		changed := p.Subscribe()
		startPeers(t, p)
		require.NoError(t, p.Await(t.Context(), 2))
		frozen, _ := p.Get("mem:///a")
		stream := openStream(t, frozen.Conn)
		<-time.After(idleStretch * defaultPingInterval) // now the service is known to be needed
		exchange(t, stream)

		a.Blackhole()
		elapsed := waitForPeers(t, p, removalTimeout, changed, "mem:///b")
		require.LessOrEqual(t, elapsed, defaultPingInterval+defaultPingTimeout)
		err := stream.RecvMsg(&wrapperspb.StringValue{})
		require.Equal(t, codes.Unavailable, status.Code(err), "streams to a frozen replica must fail")
		require.Equal(t, fault.Overloaded, fault.ReasonOf(err))

		// Wait long enough for reconnection attempts to reach the frozen replica.
		require.Never(t, func() bool { return len(p.Live()) > 1 }, 2*time.Second, 100*time.Millisecond)
		a.Heal()
		waitForPeers(t, p, recoveryTimeout, changed, "mem:///a", "mem:///b")
		openStream(t, frozen.Conn)
	})
}

func TestPeers_WatchesAnIdleServiceLessClosely(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deps := Deps{Memory: NewMemory()}
		a := startPausable(t, deps, "a")
		b := startPausable(t, deps, "b")
		startPausable(t, deps, "c")
		p := newPeers(t, deps, "mem:///a", "mem:///b", "mem:///c")
		changed := p.Subscribe()
		startPeers(t, p)
		require.NoError(t, p.Await(t.Context(), 3))
		const bound = idleStretch*defaultPingInterval + defaultPingTimeout

		frozen, _ := p.Get("mem:///a")
		ctx, cancel := context.WithCancel(t.Context())
		_, err := frozen.Conn.NewStream(ctx, &echoStreamDesc, streamMethod)
		require.NoError(t, err)
		cancel()
		synctest.Wait()
		a.Blackhole()
		require.Never(t, func() bool { return len(p.Live()) < 3 }, bound+time.Second, 10*time.Millisecond)
		start := time.Now()
		_, err = echo(t.Context(), frozen.Conn, "hello")
		require.Equal(t, codes.Unavailable, status.Code(err))
		require.LessOrEqual(t, time.Since(start), bound, "a call ends the idle time")

		b.Blackhole()
		elapsed := waitForPeers(t, p, recoveryTimeout, changed, "mem:///c")
		require.LessOrEqual(t, elapsed, idleIntervals*defaultPingInterval+bound)
	})
}

func TestPeers_WatchesAStreamCloselyOnlyWhileItWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deps := Deps{Memory: NewMemory()}
		a := startPausable(t, deps, "a")
		startPausable(t, deps, "b")
		p := newPeers(t, deps, "mem:///a", "mem:///b")
		changed := p.Subscribe()
		startPeers(t, p)
		require.NoError(t, p.Await(t.Context(), 2))
		frozen, _ := p.Get("mem:///a")
		var waiting atomic.Bool
		stream, err := frozen.Conn.NewStream(t.Context(), &echoStreamDesc, streamMethod, WaitsWhile(waiting.Load))
		require.NoError(t, err)
		exchange(t, stream)
		a.Blackhole()
		require.Never(t, func() bool { return len(p.Live()) < 2 }, 3*defaultPingTimeout, 10*time.Millisecond)
		waiting.Store(true)
		elapsed := waitForPeers(t, p, removalTimeout, changed, "mem:///b")
		require.LessOrEqual(t, elapsed, defaultPingInterval+defaultPingTimeout)
	})
}

func TestPeers_KeepsPausedReplicasWithoutASubstitute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deps := Deps{Memory: NewMemory()}
		a := startPausable(t, deps, "a")
		b := startPausable(t, deps, "b")
		p := newPeers(t, deps, "mem:///a", "mem:///b")
		startPeers(t, p)
		require.NoError(t, p.Await(t.Context(), 2))
		a.Blackhole()
		b.Blackhole()
		const watched = idleIntervals*defaultPingInterval + 2*defaultPingTimeout
		require.Never(t, func() bool { return len(p.Live()) == 0 }, watched, 10*time.Millisecond)
	})
}

func TestPeers_GivesUpOnTheLastReplicaEventually(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deps := Deps{Memory: NewMemory()}
		a := startPausable(t, deps, "a")
		p := newPeers(t, deps, "mem:///a")
		changed := p.Subscribe()
		startPeers(t, p)
		require.NoError(t, p.Await(t.Context(), 1))
		a.Blackhole()
		waitForPeers(t, p, recoveryTimeout, changed)
	})
}

// busyHealth reports SERVING, and never answers a ping.
type busyHealth struct{ *health.Server }

func (busyHealth) Check(ctx context.Context, _ *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestPeers_CountsAnyMessageAsLife(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deps := Deps{Memory: NewMemory()}
		listener, err := deps.Memory.Listen("busy")
		require.NoError(t, err)
		busy := grpc.NewServer()
		healthpb.RegisterHealthServer(busy, busyHealth{health.NewServer()})
		registerEcho(busy)
		go busy.Serve(listener)
		defer busy.Stop()
		start(t, ServerConfig{}, ServerOptions{Deps: deps, MemoryName: "idle"})
		p := newPeers(t, deps, "mem:///busy", "mem:///idle")
		startPeers(t, p)
		require.NoError(t, p.Await(t.Context(), 2))
		stream := openStream(t, p.Live()[0].Conn)
		for range 60 {
			<-time.After(time.Second)
			exchange(t, stream)
		}
	})
}

func TestPeers_ReplicaStartsLate(t *testing.T) {
	mem := NewMemory()
	p := newPeers(t, Deps{Memory: mem}, "mem:///late")
	changed := p.Subscribe()
	startPeers(t, p)
	_, ok := p.Pick()
	require.False(t, ok)
	start(t, ServerConfig{}, ServerOptions{Deps: Deps{Memory: mem}, MemoryName: "late"})
	waitForPeers(t, p, recoveryTimeout, changed, "mem:///late")
}

func TestPeers_DrainingReplicaKeepsStreams(t *testing.T) {
	draining := make(chan struct{})
	s := start(t, ServerConfig{Listen: "127.0.0.1:0"}, ServerOptions{Draining: draining})
	p := newPeers(t, Deps{}, tcpAddr(t, s.Server))
	changed := p.Subscribe()
	startPeers(t, p)
	require.NoError(t, p.Await(t.Context(), 1))
	conn := p.Live()[0].Conn
	stream := openStream(t, conn)

	close(draining)
	waitForPeers(t, p, removalTimeout, changed)
	exchange(t, stream)
	_, err := echo(t.Context(), conn, "x")
	require.NoError(t, err, "calls must succeed until Drain")
}

func TestPeers_LetsADrainFinishItsCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deps := Deps{Memory: NewMemory()}
		s := start(t, ServerConfig{}, ServerOptions{Deps: deps, MemoryName: "a"})
		p := newPeers(t, deps, "mem:///a")
		startPeers(t, p)
		require.NoError(t, p.Await(t.Context(), 1))
		stream := openStream(t, p.Live()[0].Conn)
		drained := make(chan error, 1)
		go func() { drained <- s.Drain(t.Context()) }()
		<-time.After(time.Minute)
		exchange(t, stream)
		require.NoError(t, stream.CloseSend())
		require.NoError(t, <-drained)
	})
}

func TestPeers_Pick(t *testing.T) {
	mem := NewMemory()
	deps := Deps{Memory: mem}
	for _, name := range []string{"a", "b", "c"} {
		start(t, ServerConfig{}, ServerOptions{Deps: deps, MemoryName: name})
	}
	p := newPeers(t, deps, "mem:///c", "mem:///a", "mem:///b")
	startPeers(t, p)
	require.NoError(t, p.Await(t.Context(), 3))
	require.Equal(t, []string{"mem:///a", "mem:///b", "mem:///c"}, p.Names())

	count := map[string]int{}
	for range 30 {
		q, ok := p.Pick()
		require.True(t, ok)
		count[q.Name]++
	}
	require.Equal(t, map[string]int{"mem:///a": 10, "mem:///b": 10, "mem:///c": 10}, count)
	for range 6 {
		q, ok := p.Pick("mem:///a", "mem:///c")
		require.True(t, ok)
		require.Equal(t, "mem:///b", q.Name)
	}
	_, ok := p.Pick(p.Names()...)
	require.False(t, ok)
}

// fakeDNS returns the configured addresses, or errNoDNS if they are nil.
type fakeDNS struct{ addrs atomic.Pointer[[]netip.Addr] }

func (f *fakeDNS) set(addrs ...string) {
	list := []netip.Addr{}
	for _, a := range addrs {
		list = append(list, netip.MustParseAddr(a))
	}
	f.addrs.Store(&list)
}

var errNoDNS = errors.New("name server is down")

func (f *fakeDNS) lookup(context.Context, string) ([]netip.Addr, error) {
	if list := f.addrs.Load(); list != nil {
		return *list, nil
	}
	return nil, errNoDNS
}

func TestPeers_DNSDiscovery(t *testing.T) {
	one := start(t, ServerConfig{Listen: "127.0.0.1:0"}, ServerOptions{})
	_, port := splitPort(t, one.Addr().String())
	two := start(t, ServerConfig{Listen: "127.0.0.2:" + port}, ServerOptions{})
	a, b := one.Addr().String(), two.Addr().String()

	dns := &fakeDNS{}
	p, err := NewPeers(PeersConfig{
		Targets: []string{"dns:///fanout:" + port}, ResolveInterval: 20 * time.Millisecond,
	}, Deps{})
	require.NoError(t, err)
	p.lookup = dns.lookup
	changed := p.Subscribe()
	startPeers(t, p)
	require.Empty(t, p.Live(), "no peers before the first successful lookup")

	dns.set("127.0.0.1", "::ffff:127.0.0.2", "127.0.0.1")
	waitForPeers(t, p, recoveryTimeout, changed, a, b)
	retired, ok := p.Get(b)
	require.True(t, ok)
	stream := openStream(t, retired.Conn)

	dns.set("127.0.0.1")
	waitForPeers(t, p, removalTimeout, changed, a)
	exchange(t, stream) // existing streams survive retirement

	dns.addrs.Store(nil)
	require.Never(t, func() bool { return len(p.Live()) != 1 }, 100*time.Millisecond, 10*time.Millisecond,
		"the last known set stays while the name server is down")

	dns.set("127.0.0.1", "127.0.0.2")
	waitForPeers(t, p, recoveryTimeout, changed, a, b)
	reinstated, ok := p.Get(b)
	require.True(t, ok)
	require.Same(t, retired.Conn, reinstated.Conn, "a peer that returns within the grace period keeps its connection")
}

func TestPeers_RetriesAFailedLookupSoon(t *testing.T) {
	s := start(t, ServerConfig{Listen: "127.0.0.1:0"}, ServerOptions{})
	address, port := splitPort(t, s.Addr().String())
	p, err := NewPeers(PeersConfig{Targets: []string{"dns:///search:" + port}, ResolveInterval: time.Hour}, Deps{})
	require.NoError(t, err)
	dns := &fakeDNS{}
	p.lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
		defer dns.set(address)
		return dns.lookup(ctx, host)
	}
	startPeers(t, p)
	require.NoError(t, p.Await(t.Context(), 1))
}

func TestNewPeers_RejectsInvalidTargets(t *testing.T) {
	for _, targets := range [][]string{
		nil, {"mem:///"}, {"a"}, {":7401"}, {"a:"}, {"dns:///a"}, {"unix://rel"}, make([]string, maxPeers+1),
	} {
		_, err := NewPeers(PeersConfig{Targets: targets}, Deps{})
		require.ErrorIs(t, err, ErrTarget, "%.3q", targets)
	}
}
