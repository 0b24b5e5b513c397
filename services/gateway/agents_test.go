package gateway_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/auth"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// show connects as an agent and shows whose it is.
func show(gw *gatewaytest.Harness, host, agent, owner, conditions string) (*gatewaytest.Client, wire.RelayFrame) {
	gw.TB.Helper()
	tag, err := auth.Attest(nostrtest.Key(owner), nostrtest.PubKey(agent), conditions)
	require.NoError(gw.TB, err)
	c := gw.Dial(host)
	ev := nostrtest.Auth(gw.TB, agent, c.Challenge, "ws://"+host+"/", time.Now().Unix(), nostrtest.Tag(tag...))
	c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(ev))))
	return c, c.Expect(wire.LabelOK)
}

// Whatever becomes of an attestation, a key that may use the community without it does, unless its
// owner is banned; and one that may not is told why.
func TestWhatComesOfAnAttestation(t *testing.T) {
	for name, c := range map[string]struct {
		err        error
		open, shut string // what a key is told that may, and that may not, use the community without it
	}{
		"refused": {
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
		"remembered": {nil, "", "restricted: not a relay member"}, // search lets nobody in here
	} {
		t.Run(name, func(t *testing.T) {
			gw := gatewaytest.New(t)
			gw.Agents.Reset(c.err)
			_, f := show(gw, gatewaytest.OpenHost, "bot", "bob", "")
			require.Equal(t, c.open, f.Message)
			require.Equal(t, c.open == "", f.OK)
			_, f = show(gw, gatewaytest.ClosedHost, "bot", "bob", "")
			require.False(t, f.OK)
			require.Equal(t, c.shut, f.Message)
		})
	}
}

// An agent is asked about by a state in which its attestation counts, and what it has shown is
// passed on as it is.
func TestAnAttestationIsPassedOn(t *testing.T) {
	gw := gatewaytest.New(t)
	bot, bob := nostrtest.PubKey("bot"), nostrtest.PubKey("bob")
	_, f := show(gw, gatewaytest.OpenHost, "bot", "bob", "kind=9&created_at<4294967295")
	require.True(t, f.OK)
	asked := gw.Agents.Reset(nil)
	require.Len(t, asked, 1)
	require.Equal(t, bot[:], asked[0].GetAgent())
	require.Equal(t, bob[:], asked[0].GetOwner())
	require.Equal(t, int64(gatewaytest.OpenCommunity), asked[0].GetCommunity())
	require.Equal(t, int64(4294967295), asked[0].GetUntil().GetSeconds())
	gw.Search.WithLock(func() { require.Equal(t, uint64(9), gw.Search.MinACLVersion) })

	_, f = show(gw, gatewaytest.OpenHost, "bot", "bob", "created_at<5")
	require.True(t, f.OK, "what does not hold is none")
	gw.Login(gatewaytest.OpenHost, "bot")
	require.Empty(t, gw.Agents.Reset(nil))
}

// New agents of one address are as many in a minute as attempts to join; who may use the community
// is not kept from it.
func TestNewAgentsAreLimited(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.ViolationRate = 0 }))
	for range 60 {
		_, f := show(gw, gatewaytest.OpenHost, "bot", "bob", "")
		require.True(t, f.OK)
	}
	require.Len(t, gw.Agents.Reset(nil), 60)
	var f wire.RelayFrame
	for range 60 { // one a second is given back meanwhile
		if _, f = show(gw, gatewaytest.ClosedHost, "bot", "bob", ""); f.Message != "restricted: not a relay member" {
			break
		}
	}
	require.Equal(t, "rate-limited: too many agents are new here, try again in a minute", f.Message)
	_, f = show(gw, gatewaytest.OpenHost, "bot", "bob", "")
	require.True(t, f.OK)
}

// An agent's quota is of all that is kept, gift wraps included, which are signed by keys that are
// thrown away.
func TestAgentsHaveAQuotaOfEvents(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.AgentEventsPerMinute = 2 }))
	bot, wrapper := nostrtest.PubKey("bot"), nostrtest.PubKey("wrapper")
	gw.Search.WithLock(func() {
		gw.Search.Owners = map[string]nostr.PubKey{
			string(bot[:]): nostrtest.PubKey("bob"), string(wrapper[:]): nostrtest.PubKey("bob"),
		}
	})
	say := func(c *gatewaytest.Client, author string, kind nostr.Kind) string {
		ev := nostrtest.Event(t, author, nostrtest.Kind(kind))
		c.Publish(ev)
		return c.Expect(wire.LabelOK).Message
	}
	const exceeded = "rate-limited: quota exceeded; retry in "
	for agent, kind := range map[string]nostr.Kind{"bot": nostr.KindText, "wrapper": nostr.KindGiftWrap} {
		c, author := gw.Login(gatewaytest.OpenHost, agent), agent
		if kind == nostr.KindGiftWrap {
			author = "thrown away"
		}
		require.Empty(t, say(c, author, kind))
		require.Empty(t, say(c, author, kind))
		require.Contains(t, say(c, author, kind), exceeded)
		require.Contains(t, say(gw.Login(gatewaytest.OpenHost, agent), author, kind), exceeded, "over all connections")
		require.Empty(t, say(c, agent, nostr.KindTyping), "what is not kept does not count")
	}
	c := gw.Login(gatewaytest.OpenHost, "alice", "bot")
	require.Empty(t, say(c, "thrown away", nostr.KindGiftWrap), "who sends it is the first key of the connection")
}
