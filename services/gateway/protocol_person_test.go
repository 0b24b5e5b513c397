package gateway_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestEvent_ChargesEveryConnectionAndAgentToOnePerson(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const burst = 100
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.EventRate = 1
			c.EventBurst = burst
			c.IPReadRate = 0
		}))
		bot := nostrtest.PubKey("bot")
		gw.Search.WithLock(func() { gw.Search.Owners = map[string]nostr.PubKey{string(bot[:]): nostrtest.PubKey("bob")} })
		// Each event takes a connection's whole burst, which needs 100 seconds to refill.
		padding := nostrtest.Tag("padding", strings.Repeat("x", burst<<12))
		publish := func(author string) string {
			c := gw.Login(gatewaytest.OpenHost, author)
			c.Publish(nostrtest.Event(t, author, padding))
			return c.Expect(wire.LabelOK).Message
		}
		for range 3 {
			require.Empty(t, publish("bot"))
		}
		require.Contains(t, publish("bot"), "rate-limited")
		require.Empty(t, publish("bob"), "agents must leave their owner a share")
		require.Equal(t, "rate-limited: quota exceeded; retry in 25s", publish("bob"), "a person has four times the rate")
		require.Empty(t, publish("alice"))
	})
}

func putReport(gw *gatewaytest.Harness, author string, opts ...nostrtest.Option) (status int, response string) {
	opts = append(opts, nostrtest.Kind(nostr.KindReport), nostrtest.Tag("x", strings.Repeat("ab", 32)))
	body := string(nostrtest.Raw(nostrtest.Event(gw.TB, author, opts...)))
	status, _, response = gw.RequestWithBody(http.MethodPut, gatewaytest.OpenHost, "/report", nil, body)
	return status, response
}

func TestReport_RefusesAProtectedEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		_, response := putReport(gw, "alice", nostrtest.Tag("-"))
		require.Contains(t, response, "NIP-70")
		require.Empty(t, gw.Ingests[0].Received())
		putReport(gw, "alice")
		require.Len(t, gw.Ingests[0].Received(), 1)
	})
}

// oneAtATime allows each key and connection one event and one request per second.
func oneAtATime(c *gateway.Config) {
	c.EventRate = 1
	c.EventBurst = 1
	c.ReqRate = 1
	c.ReqBurst = 1
}

func TestHTTP_ChargesTheKeyAndItsPerson(t *testing.T) {
	for name, send := range map[string]func(gw *gatewaytest.Harness, author string) (int, string){
		"event": func(gw *gatewaytest.Harness, author string) (int, string) {
			return gw.Post(author, "/events", string(nostrtest.Raw(nostrtest.Event(gw.TB, author))))
		},
		"report": func(gw *gatewaytest.Harness, author string) (int, string) { return putReport(gw, author) },
		"request": func(gw *gatewaytest.Harness, author string) (int, string) {
			return gw.Post(author, "/api/read", `{"marks":[{"channel":"lobby"}]}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t, gatewaytest.WithConfig(oneAtATime))
				owners := map[string]nostr.PubKey{}
				for _, bot := range []string{"bot1", "bot2", "bot3", "bot4"} {
					key := nostrtest.PubKey(bot)
					owners[string(key[:])] = nostrtest.PubKey("bob")
				}
				gw.Search.WithLock(func() { gw.Search.Owners = owners })
				for _, author := range []string{"alice", "bot1", "bot2", "bot3"} {
					status, response := send(gw, author)
					require.Less(t, status, http.StatusBadRequest, response)
				}
				for _, author := range []string{"alice", "bot4"} {
					_, response := send(gw, author)
					require.Contains(t, response, "quota exceeded", author)
				}
			})
		})
	}
}

func TestSync_ChargesEveryConnectionToOnePerson(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(oneAtATime))
		open := func(name string) *gatewaytest.Client {
			c := gw.Login(gatewaytest.OpenHost, name)
			c.Send(`["NEG-OPEN","s",{"ids":[]},"61"]`)
			return c
		}
		for range 4 {
			open("alice").Expect(wire.LabelNegMsg)
		}
		require.Contains(t, open("alice").Expect(wire.LabelNegErr).Message, quotaMessage)
		open("bob").Expect(wire.LabelNegMsg)
	})
}
