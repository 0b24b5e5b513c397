package gateway_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// loginAgent authenticates with a NIP-OA attestation and returns the OK frame.
func loginAgent(gw *gatewaytest.Harness, host, agent, owner, conditions string) wire.RelayFrame {
	gw.TB.Helper()
	tag, err := auth.Attest(nostrtest.Key(owner), nostrtest.PubKey(agent), conditions)
	require.NoError(gw.TB, err)
	c := gw.Dial(host)
	ev := nostrtest.Auth(gw.TB, agent, c.Challenge, "ws://"+host+"/", time.Now().Unix(), nostrtest.Tag(tag...))
	c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(ev))))
	return c.Expect(wire.LabelOK)
}

// A failed attestation does not remove existing access, unless the owner is banned. A key that
// depends on the attestation gets the error.
func TestAuthorize_AttestationOutcomes(t *testing.T) {
	for name, c := range map[string]struct {
		err          error
		open, closed string // expected OK message in each community
	}{
		"rejected": {
			fault.New(fault.Restricted, "one owner can have at most 5 agents"), "",
			"restricted: one owner can have at most 5 agents",
		},
		"unavailable": {
			fault.New(fault.Overloaded, "cannot attest agents at the moment, try again"), "",
			"error: cannot attest agents at the moment, try again",
		},
		"banned": {
			fault.New(fault.Blocked, "you are banned from this community"), "blocked: you are banned from this community",
			"blocked: you are banned from this community",
		},
		"registered": {nil, "", "restricted: not a relay member"}, // the fake search still denies access
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				gw.Agents.Reset(c.err)
				f := loginAgent(gw, gatewaytest.OpenHost, "bot", "bob", "")
				require.Equal(t, c.open, f.Message)
				require.Equal(t, c.open == "", f.OK)
				f = loginAgent(gw, gatewaytest.ClosedHost, "bot", "bob", "")
				require.False(t, f.OK)
				require.Equal(t, c.closed, f.Message)
			})
		})
	}
}

// The follow-up access check must require the ACL version that ingest returned.
func TestAuthorize_ForwardsAttestationToIngest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		bot, bob := nostrtest.PubKey("bot"), nostrtest.PubKey("bob")
		f := loginAgent(gw, gatewaytest.OpenHost, "bot", "bob", "kind=9&created_at<4294967295")
		require.True(t, f.OK)
		requests := gw.Agents.Reset(nil)
		require.Len(t, requests, 1)
		require.Equal(t, bot[:], requests[0].GetAgent())
		require.Equal(t, bob[:], requests[0].GetOwner())
		require.Equal(t, int64(gatewaytest.OpenCommunity), requests[0].GetCommunity())
		require.Equal(t, int64(4294967295), requests[0].GetUntil().GetSeconds())
		gw.Search.WithLock(func() { require.Equal(t, uint64(9), gw.Search.MinACLVersion) })

		f = loginAgent(gw, gatewaytest.OpenHost, "bot", "bob", "created_at<5")
		require.True(t, f.OK, "an expired attestation is ignored")
		gw.Login(gatewaytest.OpenHost, "bot")
		require.Empty(t, gw.Agents.Reset(nil))
	})
}

// The limit does not lock out agents that have access without their attestation.
func TestAuthorize_LimitsNewAgentsPerIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.ViolationRate = 0 }))
		for range 60 {
			f := loginAgent(gw, gatewaytest.OpenHost, "bot", "bob", "")
			require.True(t, f.OK)
		}
		require.Len(t, gw.Agents.Reset(nil), 60)
		var f wire.RelayFrame
		for range 60 { // the bucket refills one token per second
			if f = loginAgent(gw, gatewaytest.ClosedHost, "bot", "bob", ""); f.Message != "restricted: not a relay member" {
				break
			}
		}
		require.Equal(t, quotaMessage, f.Message)
		f = loginAgent(gw, gatewaytest.OpenHost, "bot", "bob", "")
		require.True(t, f.OK)
	})
}

// A reconnect storm must not overload search.
func TestAuthorize_LimitsConcurrentChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		var running, peak atomic.Int32
		gw.Search.WithLock(func() {
			gw.Search.BeforeCheck = func() {
				n := running.Add(1)
				for old := peak.Load(); n > old && !peak.CompareAndSwap(old, n); old = peak.Load() {
				}
				<-time.After(5 * time.Millisecond)
				running.Add(-1)
			}
		})
		clients := make([]*gatewaytest.Client, 40)
		for i := range clients {
			clients[i] = gw.Dial(gatewaytest.OpenHost)
		}
		for _, c := range clients {
			c.Auth("alice")
		}
		for _, c := range clients {
			f := c.Next()
			require.True(t, f.OK, f.Message)
		}
		require.LessOrEqual(t, peak.Load(), int32(8))
	})
}

func TestSubmit_TakesOnlyACurrentAttestationFromTheEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		for conditions, registrations := range map[string]int{"": 1, "created_at<5": 0} {
			tag, err := auth.Attest(nostrtest.Key("bob"), nostrtest.PubKey("bot"), conditions)
			require.NoError(t, err)
			postEvent(gw, "bot", nostrtest.Event(t, "bot", nostrtest.Tag(tag...)))
			require.Len(t, gw.Agents.Reset(nil), registrations, conditions)
		}
	})
}
