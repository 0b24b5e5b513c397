package gateway_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestPeriodicCheck_DisconnectsRemovedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.RevalidateInterval = 20 * time.Millisecond
		}))
		member := nostrtest.PubKey("alice")
		gw.Search.WithLock(func() { gw.Search.Allow = func(k []byte) bool { return string(k) == string(member[:]) } })

		c := gw.Login(gatewaytest.ClosedHost, "alice")
		gw.Search.WithLock(func() { gw.Search.Allow = nil }) // removed while connected
		code, reason := c.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, "restricted: not a relay member", reason)
	})
}

func TestPeriodicCheck_DisconnectsBannedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.RevalidateInterval = 20 * time.Millisecond
		}))
		bob := nostrtest.PubKey("bob")
		banned, other := gw.Login(gatewaytest.OpenHost, "bob"), gw.Login(gatewaytest.OpenHost, "alice")
		gw.Search.WithLock(func() { gw.Search.Allow = func(k []byte) bool { return string(k) != string(bob[:]) } })
		code, reason := banned.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, "blocked: you are banned from this community", reason)
		again := gw.Dial(gatewaytest.OpenHost)
		again.Auth("bob")
		f := again.Expect(wire.LabelOK)
		require.False(t, f.OK)
		require.Equal(t, "blocked: you are banned from this community", f.Message)
		other.Send(`["COUNT","n",{}]`)
		other.Expect(wire.LabelCount)
	})
}

func TestPeriodicCheck_KeepsClientWithOneAllowedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.RevalidateInterval = 20 * time.Millisecond
		}))
		member := nostrtest.PubKey("alice")
		allowAll := func([]byte) bool { return true }
		gw.Search.WithLock(func() { gw.Search.Allow = allowAll })
		denied, twoKeys := gw.Login(gatewaytest.OpenHost, "bob"), gw.Login(gatewaytest.OpenHost, "bob", "alice")
		gw.Search.WithLock(func() { gw.Search.Allow = func(k []byte) bool { return string(k) == string(member[:]) } })
		code, _ := denied.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		twoKeys.Send(`["COUNT","n",{}]`)
		twoKeys.Expect(wire.LabelCount)

		gw.Search.WithLock(func() { gw.Search.AccessErr = fault.New(fault.Overloaded, "") })
		twoKeys.ExpectNoFrame() // a failed check must not close the connection
	})
}
