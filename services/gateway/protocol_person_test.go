package gateway_test

import (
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
