package gateway_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// busyGateway returns a gateway at which logins must wait, and a client that connected before that.
func busyGateway(t *testing.T) (*gatewaytest.Harness, *gatewaytest.Client) {
	t.Helper()
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
		c.MaxQueries = 32
		c.RPCTimeout = 3 * gatewaytest.Timeout
	}))
	counting := make(chan struct{})
	gw.Search.WithLock(func() {
		gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) {
			counting <- struct{}{}
			<-t.Context().Done()
			return 0, nil
		}
	})
	connected := gw.Login(gatewaytest.OpenHost, "alice")
	for i := range 16 {
		gw.Login(gatewaytest.OpenHost, "reader "+strconv.Itoa(i)).Send(`["COUNT","c",{"kinds":[1]}]`)
		gatewaytest.Receive(t, counting)
	}
	return gw, connected
}

// releaseOne completes the round of reads after which one waiting app of a busy gateway is released.
func releaseOne(connected *gatewaytest.Client) {
	for range 40 {
		connected.Send(`["REQ","s",{"kinds":[1]}]`)
		connected.ExpectEOSE("s")
	}
}

func TestLoginQueue_ClosesAWaitingAppWithoutRejectingItsLogin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw, _ := busyGateway(t)
		c := gw.Dial(gatewaytest.OpenHost)
		c.Auth("bob")
		require.Equal(t, wire.LabelUnknown, gatewaytest.Receive(t, c.Frames).Label, "no frame may precede the close")
		code, reason := c.WaitClosed()
		require.Equal(t, websocket.StatusTryAgainLater, code)
		require.Regexp(t, `retry in \d+s`, reason)
	})
}

func TestLoginQueue_VerifiesALoginAfterItsRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw, alice := busyGateway(t)
		c := gw.Dial(gatewaytest.OpenHost)
		ev := nostrtest.Auth(t, "bob", c.Challenge, "ws://"+c.Host+"/", time.Now().Unix())
		ev.Sig[40]++
		c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(ev))))
		synctest.Wait()
		require.Empty(t, c.Frames)
		releaseOne(alice)
		require.False(t, c.Expect(wire.LabelOK).OK)
		c.Send(`["REQ","s",{"kinds":[1]}]`)
		c.Expect(wire.LabelClosed)
	})
}

func TestLoginQueue_ReleasesALoginAfterALongWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw, alice := busyGateway(t)
		c := gw.Dial(gatewaytest.OpenHost)
		c.Auth("bob")
		c.WaitClosed()
		c = gw.Dial(gatewaytest.OpenHost)
		c.Auth("bob")
		<-time.After(12 * time.Second)
		releaseOne(alice)
		require.True(t, c.Expect(wire.LabelOK).OK)
	})
}

func TestLoginQueue_ServesAConnectedUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw, alice := busyGateway(t)
		alice.Send(`["REQ","s",{"kinds":[1]}]`)
		alice.ExpectEOSE("s")
		status, body := gw.Post("alice", "/query", `[{"kinds":[1]}]`)
		require.Equal(t, 200, status, body)
	})
}

func TestLoginQueue_DoesNotDelayPrograms(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw, _ := busyGateway(t)
		for _, scheme := range []string{"http", "ws"} {
			program := sdk.New(sdk.Config{
				URL: scheme + "://" + gatewaytest.OpenHost, Addr: gw.Addr, DialContext: gw.DialContext, Key: nostrtest.Key(scheme),
			})
			t.Cleanup(program.Close)
			_, err := program.Query(t.Context(), nostr.Filter{Kinds: []nostr.Kind{1}})
			require.NoError(t, err, scheme)
		}
	})
}
