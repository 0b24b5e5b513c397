package ratelimit_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

var (
	epoch    = time.Unix(1_700_000_000, 0)
	clientIP = netip.MustParseAddr("192.0.2.1")
)

func newLimiter() *ratelimit.Limiter {
	return ratelimit.New(ratelimit.Config{
		Events: ratelimit.Rate{PerSecond: 10, Burst: 2}, Requests: ratelimit.Rate{PerSecond: 100, Burst: 1},
		Bytes: ratelimit.Rate{PerSecond: 1000, Burst: 500}, Violations: ratelimit.Rate{PerSecond: 4, Burst: 2},
	})
}

func TestClient_PerConnectionLimits(t *testing.T) {
	t.Parallel()
	l := newLimiter()
	c := l.Client(clientIP, epoch)
	for range 2 {
		require.NoError(t, c.CheckEvent(1, epoch))
	}
	require.Equal(t, time.Second, fault.From(c.CheckEvent(1, epoch)).RetryAfter, "rounded up")
	require.NoError(t, c.CheckRequest(epoch), "requests have a separate limit")
	require.NoError(t, l.Client(clientIP, epoch).CheckEvent(1, epoch), "another connection")
	require.Equal(t, 100*time.Millisecond, c.Read(0, epoch), "a denial delays the next read")
	require.Zero(t, c.Read(0, epoch), "the delay applies only once")
	require.NoError(t, c.CheckEvent(1, epoch.Add(100*time.Millisecond)))
}

func TestCheckEvent_LargeEventsCostMore(t *testing.T) {
	t.Parallel()
	c := newLimiter().Client(clientIP, epoch)
	require.NoError(t, c.CheckEvent(4<<10, epoch), "4 KiB costs two tokens")
	require.Error(t, c.CheckEvent(1, epoch))
	require.NoError(t, c.CheckEvent(1<<20, epoch.Add(time.Second)), "the cost is capped at the burst")
}

func TestRead_ThrottlesBytes(t *testing.T) {
	t.Parallel()
	c := newLimiter().Client(clientIP, epoch)
	require.Zero(t, c.Read(500, epoch))
	require.Equal(t, 100*time.Millisecond, c.Read(100, epoch))
	require.Equal(t, 500*time.Millisecond, c.Read(1<<30, epoch), "the debt is capped at one burst")
}

func TestRead_SharesExcessRatePerIP(t *testing.T) {
	t.Parallel()
	const burst, committed = 1_000_000, 256 << 10
	l := ratelimit.New(ratelimit.Config{ExcessBytes: ratelimit.Rate{PerSecond: burst, Burst: burst}})
	longAgo := epoch.Add(-time.Minute)
	first, second := l.Client(clientIP, longAgo), l.Client(clientIP, longAgo)
	require.Zero(t, first.Read(committed, epoch), "within the committed burst")
	require.Zero(t, first.Read(burst, epoch), "within the excess burst")
	require.Equal(t, time.Second/4, first.Read(burst/4, epoch))
	require.Zero(t, second.Read(committed, epoch), "each connection has its own committed rate")
	require.Equal(t, time.Second/2, second.Read(burst/4, epoch), "the excess debt is shared")
	require.Zero(t, l.Client(netip.MustParseAddr("192.0.2.2"), epoch).Read(burst, epoch), "another address")
	require.Zero(t, second.Read(1<<10, epoch.Add(time.Second)), "back within the committed rate")
}

func TestRead_NewConnectionStartsWithOneSecondOfTokens(t *testing.T) {
	t.Parallel()
	const second, rate = 32 << 10, 1 << 20
	l := ratelimit.New(ratelimit.Config{ExcessBytes: ratelimit.Rate{PerSecond: rate, Burst: 1}})
	require.Zero(t, l.Client(clientIP, epoch).Read(1, epoch))
	spent := l.Client(clientIP, epoch)
	require.Zero(t, spent.Read(second, epoch))
	require.Positive(t, spent.Read(second/2, epoch), "above the committed rate")
	for range 8 {
		c := l.Client(clientIP, epoch)
		require.Zero(t, c.Read(second, epoch))
		require.Zero(t, c.Read(second, epoch.Add(time.Second)))
		require.Positive(t, c.Read(second/2, epoch.Add(time.Second)))
	}
	require.Zero(t, l.Client(clientIP, epoch).Read(8*second, epoch.Add(7*time.Second)),
		"an idle connection earns the full burst")
}

func TestRecordViolation_CountsPerIP(t *testing.T) {
	t.Parallel()
	l := newLimiter()
	for name, pair := range map[string][2]string{
		"IPv4": {"192.0.2.7", "192.0.2.7"},
		"IPv6": {"2001:db8::1", "2001:db8::ffff:2"},
	} {
		for range 2 {
			c := l.Client(netip.MustParseAddr(pair[0]), epoch)
			c.RecordViolation(epoch)
			require.Zero(t, c.Read(0, epoch), name)
		}
		c := l.Client(netip.MustParseAddr(pair[1]), epoch)
		require.Zero(t, c.Read(0, epoch), "%s: a connection without violations is not throttled", name)
		c.RecordViolation(epoch)
		require.Equal(t, 250*time.Millisecond, c.Read(0, epoch), "%s: reconnecting does not reset the limit", name)
	}
	other := l.Client(netip.MustParseAddr("2001:db8:0:1::1"), epoch)
	other.RecordViolation(epoch)
	require.Zero(t, other.Read(0, epoch), "another network")
	unknown := l.Client(netip.Addr{}, epoch)
	unknown.RecordViolation(epoch)
	require.Zero(t, unknown.Read(0, epoch))
}

func TestRead_CapsDelay(t *testing.T) {
	t.Parallel()
	c := ratelimit.New(ratelimit.Config{Violations: ratelimit.Rate{PerSecond: 1, Burst: 60}}).Client(clientIP, epoch)
	for range 1000 {
		c.RecordViolation(epoch)
	}
	require.Equal(t, time.Second, c.Read(1<<30, epoch))
}

func TestClient_Unlimited(t *testing.T) {
	t.Parallel()
	c := ratelimit.New(ratelimit.Config{}).Client(clientIP, epoch)
	for range 10_000 {
		require.NoError(t, c.CheckEvent(1, epoch))
		require.NoError(t, c.CheckRequest(epoch))
		c.RecordViolation(epoch)
		require.Zero(t, c.Read(1<<20, epoch))
	}
}

func TestClient_LimitsClaimsAndAttestationsPerIP(t *testing.T) {
	t.Parallel()
	l := newLimiter()
	for range 60 {
		require.True(t, l.Client(clientIP, epoch).AllowClaim(epoch))
	}
	require.False(t, l.Client(clientIP, epoch).AllowClaim(epoch), "reconnecting does not reset the limit")
	require.True(t, l.Client(netip.MustParseAddr("192.0.2.2"), epoch).AllowClaim(epoch), "another address")
	require.True(t, l.Client(clientIP, epoch).AllowClaim(epoch.Add(time.Second)))
	for range 60 {
		require.True(t, l.Client(clientIP, epoch).AllowAttestation(epoch), "attestations have a separate limit")
	}
	require.False(t, l.Client(clientIP, epoch).AllowAttestation(epoch))
	require.True(t, l.Client(clientIP, epoch).AllowAttestation(epoch.Add(time.Second)))
}

func TestLimiter_AgentAndOwnerQuotas(t *testing.T) {
	t.Parallel()
	l := ratelimit.New(ratelimit.Config{AgentEvents: 2, OwnerEvents: 3, AgentRequests: 1})
	agent := func(community tenant.ID, key, owner byte) ratelimit.Agent {
		return ratelimit.Agent{Community: community, Key: [32]byte{key}, Owner: [32]byte{owner}}
	}
	event := func(a ratelimit.Agent, now time.Time) bool {
		return l.Client(clientIP, epoch).CheckAgentEvent(a, nostr.KindText, now) == nil
	}
	for range 2 {
		require.True(t, event(agent(1, 1, 9), epoch))
	}
	require.Equal(t, 30*time.Second,
		fault.From(l.Client(clientIP, epoch).CheckAgentEvent(agent(1, 1, 9), nostr.KindText, epoch)).RetryAfter)
	require.True(t, event(agent(1, 2, 9), epoch), "another agent of the owner")
	require.False(t, event(agent(1, 3, 9), epoch), "the owner's quota is exhausted")
	require.True(t, event(agent(1, 4, 8), epoch), "another owner")
	require.True(t, event(agent(2, 1, 9), epoch), "in another community")
	require.True(t, event(agent(1, 1, 9), epoch.Add(time.Minute)))

	caller := ratelimit.Caller{Community: 1, Key: [32]byte{1}}
	require.NoError(t, l.CheckAgentRequest(caller, epoch))
	require.Equal(t, time.Minute, fault.From(l.CheckAgentRequest(caller, epoch)).RetryAfter)
	require.NoError(t, newLimiter().CheckAgentRequest(caller, epoch), "without a limit")
}

func TestClient_LimitsRequestsAndResumePagesPerPerson(t *testing.T) {
	t.Parallel()
	c := newLimiter().Client(clientIP, epoch)
	owner := ratelimit.Sender{Community: 1, Key: nostr.PubKey{1}}
	agent := ratelimit.Sender{Community: 1, Key: nostr.PubKey{2}, Owner: owner.Key}
	for range 4 {
		require.NoError(t, c.CheckPersonRequest(owner, epoch))
	}
	require.ErrorContains(t, c.CheckPersonRequest(agent, epoch), "400 requests per second per person")
	require.NoError(t, c.CheckPersonRequest(ratelimit.Sender{Community: 2, Key: owner.Key}, epoch))

	require.Zero(t, c.ChargeResumePage(owner, epoch))
	require.Equal(t, 10*time.Millisecond, c.ChargeResumePage(agent, epoch))
	require.Zero(t, c.ChargeResumePage(ratelimit.Sender{Community: 1, Key: nostr.PubKey{3}}, epoch))
}
