package gateway_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket/wsjson"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

const huddleUnavailable = "error: cannot join the huddle at the moment, try again"

// joinHuddle answers an audio socket's challenge as Alice, and returns the message of the refusal.
func joinHuddle(t *testing.T, gw *gatewaytest.Harness, opts ...nostrtest.Option) string {
	t.Helper()
	relay := "ws://" + gatewaytest.OpenHost
	conn, err := client.Dial(t.Context(),
		client.Config{URL: relay + "/huddle/room/audio", Addr: gw.Addr, DialContext: gw.DialContext})
	require.NoError(t, err)
	defer conn.Close()
	var received struct{ Challenge, Message string }
	require.NoError(t, wsjson.Read(t.Context(), conn.WebSocket(), &received))
	ev := nostrtest.Auth(t, "alice", received.Challenge, relay, time.Now().Unix(), opts...)
	answer := map[string]any{"type": "auth", "event": json.RawMessage(nostrtest.Raw(ev))}
	require.NoError(t, wsjson.Write(t.Context(), conn.WebSocket(), answer))
	require.NoError(t, wsjson.Read(t.Context(), conn.WebSocket(), &received))
	return received.Message
}

func TestHuddle_CanBeDisabled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disable := gatewaytest.WithConfig(func(c *gateway.Config) { c.DisableHuddles = true })
		gw := gatewaytest.New(t, gatewaytest.WithHuddles(), disable)
		require.Equal(t, "huddle audio unavailable in this deployment", joinHuddle(t, gw))
	})
}

func TestHuddle_LimitsAPersonsJoins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithHuddles())
		for range 40 {
			require.Equal(t, huddleUnavailable, joinHuddle(t, gw))
		}
		require.Contains(t, joinHuddle(t, gw), "rate-limited: too many attempts to join a huddle")
	})
}

func TestHuddle_TellsAnOutageFromABadSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithHuddles())
		require.Equal(t, "auth failed", joinHuddle(t, gw, nostrtest.Tag(api.CredentialTag, api.TokenPrefix+"unknown")))
		gw.Tokens.WithLock(func() { gw.Tokens.Down = true })
		session := nostrtest.Tag(api.CredentialTag, issue(gw, "laptop", nil, api.ScopeAccount))
		require.Equal(t, huddleUnavailable, joinHuddle(t, gw, session))
	})
}

func TestHuddle_RechecksAKeyThatIsRevokedDuringAuth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option, gatewaytest.WithHuddles())
		checks := 0
		gw.Search.WithLock(func() {
			gw.Search.Allow = func([]byte) bool {
				checks++
				return checks == 1
			}
			gw.Search.AfterCheck = func() {
				gw.Search.WithLock(func() { gw.Search.AfterCheck = nil })
				control.Revoke(t, gatewaytest.OpenCommunity, keyRevocation(nostrtest.PubKey("alice")))
				control.Flush(gatewaytest.OpenCommunity)
			}
		})
		joinHuddle(t, gw)
		synctest.Wait()
		gw.Search.WithLock(func() { require.Equal(t, 2, checks) })
	})
}
