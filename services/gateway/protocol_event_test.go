package gateway_test

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestEvent_MapsVerdictToOK(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		reason fault.Reason
		msg    string
		ok     bool
		want   string
	}{
		{"accepted", fault.Accepted, "", true, ""},
		{"with a message", fault.Accepted, "welcome", true, "welcome"},
		{"duplicate", fault.Duplicate, "a newer version is stored", true, "duplicate: a newer version is stored"},
		{"invalid", fault.Invalid, "bad signature", false, "invalid: bad signature"},
		{"restricted", fault.Restricted, "not a channel member", false, "restricted: not a channel member"},
		{"rate-limited", fault.RateLimited, "", false, quotaMessage},
		{"internal", fault.InternalFault, "internal (ref 1a2b3c4d)", false, "error: internal (ref 1a2b3c4d)"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
					return &ingestv1.Verdict{Reason: tt.reason, Message: tt.msg}
				})
				c := gw.Login(gatewaytest.OpenHost, "alice")
				ev := nostrtest.Event(t, "alice", nostrtest.Content("raw \"bytes\" é"))
				c.Publish(ev)
				f := c.Expect(wire.LabelOK)
				require.Equal(t, ev.ID, f.EventID)
				require.Equal(t, tt.ok, f.OK)
				require.Equal(t, tt.want, f.Message)
				got := gw.Ingests[0].Received()
				require.Len(t, got, 1)
				require.Equal(t, string(nostrtest.Raw(ev)), string(got[0].GetRaw()))
				require.Equal(t, int64(gatewaytest.OpenCommunity), got[0].GetCommunity())
				pk := nostrtest.PubKey("alice")
				require.Equal(t, [][]byte{pk[:]}, got[0].GetPrincipal().GetPubkeys())
			})
		})
	}
}

func TestEvent_ForwardsRawBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		raw := strings.Replace(string(nostrtest.Raw(nostrtest.Event(t, "alice"))), `"content":""`, `  "content" : ""`, 1)
		c.Send(`[ "EVENT" , ` + raw + ` ]`)
		require.True(t, c.Expect(wire.LabelOK).OK)
		require.Equal(t, raw, string(gw.Ingests[0].Received()[0].GetRaw()))
	})
}

func TestEvent_LimitsInFlightPerConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxPendingEvents = 4 }))
		hold := nostrtest.PubKey("alice")
		gw.Ingests[0].OnSubmit(func(s *ingestv1.Submission) *ingestv1.Verdict {
			if string(s.GetPrincipal().GetPubkeys()[0]) == string(hold[:]) {
				return nil
			}
			return &ingestv1.Verdict{}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		for _, ev := range gatewaytest.UnsignedEvents(20, "a") {
			c.Publish(ev)
		}
		received := gw.Ingests[0].Received
		require.Eventually(t, func() bool { return len(received()) >= 4 }, gatewaytest.Timeout, time.Millisecond)
		other := gw.Login(gatewaytest.OpenHost, "bob")
		other.Publish(nostrtest.Event(t, "bob"))
		require.True(t, other.Expect(wire.LabelOK).OK)
		require.Len(t, received(), 4+1, "want four events from alice and one from bob")
	})
}

func TestEvent_ProbationLimitsInFlight(t *testing.T) {
	const total, probation = 40, 16
	for _, tt := range []struct {
		name     string
		verdicts []fault.Reason // for the first events; later events get no verdict
		want     int            // later events in flight
	}{
		{"new", nil, probation},
		{"accepted", []fault.Reason{fault.Accepted}, total},
		{"duplicate", []fault.Reason{fault.Duplicate}, total},
		{"invalid", []fault.Reason{fault.Accepted, fault.Invalid}, probation},
		{"restricted", []fault.Reason{fault.Accepted, fault.Restricted}, total},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				verdicts := tt.verdicts
				gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
					if len(verdicts) == 0 {
						return nil
					}
					v := &ingestv1.Verdict{Reason: verdicts[0]}
					verdicts = verdicts[1:]
					return v
				})
				c := gw.Login(gatewaytest.OpenHost, "alice")
				for i := range tt.verdicts {
					c.Publish(nostrtest.Event(t, "alice", nostrtest.Content(strconv.Itoa(i))))
					c.Expect(wire.LabelOK)
				}
				for i := range total {
					c.Publish(nostrtest.Event(t, "alice", nostrtest.Content("more"+strconv.Itoa(i))))
				}
				inFlight := func() int { return len(gw.Ingests[0].Received()) - len(tt.verdicts) }
				require.Eventually(t, func() bool { return inFlight() >= tt.want }, gatewaytest.Timeout, time.Millisecond)
				c.ExpectNoFrame()
				require.Equal(t, tt.want, inFlight())
			})
		})
	}
}

// The quota covers all stored events, including gift wraps signed by throwaway keys.
func TestEvent_AppliesAgentQuota(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.AgentEventsPerMinute = 2 }))
		bot, wrapper := nostrtest.PubKey("bot"), nostrtest.PubKey("wrapper")
		gw.Search.WithLock(func() {
			gw.Search.Owners = map[string]nostr.PubKey{
				string(bot[:]): nostrtest.PubKey("bob"), string(wrapper[:]): nostrtest.PubKey("bob"),
			}
		})
		publish := func(c *gatewaytest.Client, author string, kind nostr.Kind) string {
			ev := nostrtest.Event(t, author, nostrtest.Kind(kind))
			c.Publish(ev)
			return c.Expect(wire.LabelOK).Message
		}
		const exceeded = `^rate-limited: quota exceeded; retry in ([2-9]|[1-3]\d)s$` // one event per 30 s
		for agent, kind := range map[string]nostr.Kind{"bot": nostr.KindText, "wrapper": nostr.KindGiftWrap} {
			c, author := gw.Login(gatewaytest.OpenHost, agent), agent
			if kind == nostr.KindGiftWrap {
				author = "throwaway"
			}
			require.Empty(t, publish(c, author, kind))
			require.Empty(t, publish(c, author, kind))
			require.Regexp(t, exceeded, publish(c, author, kind))
			require.Regexp(t, exceeded, publish(gw.Login(gatewaytest.OpenHost, agent), author, kind),
				"the quota spans connections")
			require.Empty(t, publish(c, agent, nostr.KindTyping), "ephemeral events are exempt")
		}
		c := gw.Login(gatewaytest.OpenHost, "alice", "bot")
		require.Empty(t, publish(c, "throwaway", nostr.KindGiftWrap), "gift wraps are charged to the connection's first key")
	})
}
