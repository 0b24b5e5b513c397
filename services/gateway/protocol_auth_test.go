package gateway_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestAuth_RequiredForAllRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Dial(gatewaytest.OpenHost)
		ev := nostrtest.Event(t, "alice")
		c.Publish(ev)
		f := c.Expect(wire.LabelOK)
		require.False(t, f.OK)
		require.Equal(t, ev.ID, f.EventID)
		require.Equal(t, "auth-required: not authenticated", f.Message)
		c.Send(`["REQ","s",{}]`)
		f = c.Expect(wire.LabelClosed)
		require.Equal(t, "s", f.SubID)
		require.Equal(t, "auth-required: not authenticated", f.Message)
		c.Send(`["COUNT","n",{}]`)
		f = c.Expect(wire.LabelClosed)
		require.Equal(t, "auth-required: not authenticated", f.Message)
		require.Empty(t, gw.Ingests[0].Received())

		c.Auth("alice")
		require.True(t, c.Expect(wire.LabelOK).OK)
		c.Publish(ev)
		require.True(t, c.Expect(wire.LabelOK).OK)
	})
}

func TestAuth_FirstFailureIsFinal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.AuthTimeout = 3 * time.Second }))
		c := gw.Dial(gatewaytest.OpenHost)
		bad := nostrtest.Auth(t, "alice", "another challenge", "ws://"+gatewaytest.OpenHost, time.Now().Unix())
		c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(bad))))
		f := c.Expect(wire.LabelOK)
		require.False(t, f.OK)
		require.Contains(t, f.Message, "auth-required: verification failed")
		c.Auth("alice")
		f = c.Expect(wire.LabelOK)
		require.False(t, f.OK)
		const final = "restricted: authentication already failed; reconnect to try again"
		require.Equal(t, final, f.Message)
		c.Publish(nostrtest.Event(t, "alice"))
		require.Equal(t, final, c.Expect(wire.LabelOK).Message)
		c.Send(`["REQ","s",{}]`)
		require.Equal(t, final, c.Expect(wire.LabelClosed).Message)
		code, reason := c.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, final, reason)
	})
}

// Once one key has authenticated, the connection tolerates a limited number of failures.
func TestAuth_FailureKeepsExistingKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const maxFailures = 8
		gw := gatewaytest.New(t)
		bad := func(c *gatewaytest.Client) string {
			ev := nostrtest.Auth(t, "bob", "another challenge", "ws://"+gatewaytest.OpenHost, time.Now().Unix())
			c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(ev))))
			f := c.Expect(wire.LabelOK)
			require.False(t, f.OK)
			return f.Message
		}
		c := gw.Login(gatewaytest.OpenHost, "alice")
		require.Contains(t, bad(c), "auth-required: verification failed")
		c.Auth("bob")
		require.True(t, c.Expect(wire.LabelOK).OK)
		for range maxFailures - 1 {
			require.Contains(t, bad(c), "auth-required: verification failed")
		}
		c.Auth("carol")
		require.Equal(t, "restricted: too many failed attempts on this connection (maximum 8)",
			c.Expect(wire.LabelOK).Message)
		c.Publish(nostrtest.Event(t, "bob"))
		require.True(t, c.Expect(wire.LabelOK).OK)
		require.Len(t, gw.Ingests[0].Received()[0].GetPrincipal().GetPubkeys(), 2)
	})
}

func TestAuth_RejectsOtherRelayURL(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Dial(gatewaytest.OpenHost)
		bad := nostrtest.Auth(t, "alice", c.Challenge, "ws://"+gatewaytest.ClosedHost, time.Now().Unix())
		c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(bad))))
		require.False(t, c.Expect(wire.LabelOK).OK)
	})
}

func TestAuth_TimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.AuthTimeout = 50 * time.Millisecond
		}))
		code, reason := gw.Dial(gatewaytest.OpenHost).WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Contains(t, reason, "auth-required")

		gw = gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.AuthTimeout = time.Second
		}))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		<-time.After(1200 * time.Millisecond) // outlast the timeout
		c.Send(`["COUNT","n",{}]`)
		c.Expect(wire.LabelCount)
	})
}

func TestAuth_SlowAccessCheckExtendsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.AuthTimeout = time.Second
		}))
		release := make(chan struct{})
		gw.Search.WithLock(func() { gw.Search.BeforeCheck = func() { <-release } })
		c := gw.Dial(gatewaytest.OpenHost)
		c.Auth("alice")
		ev := nostrtest.Event(t, "alice")
		c.Publish(ev)
		<-time.After(2 * time.Second) // outlast the timeout
		require.Empty(t, c.Frames)
		close(release)
		require.True(t, c.Expect(wire.LabelOK).OK)
		require.Equal(t, ev.ID, c.Expect(wire.LabelOK).EventID)
	})
}

func TestAuth_NonMemberMayOnlyJoin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
		join := func(claim string) *nostr.Event {
			return nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindRelayJoinRequest), nostrtest.CreatedAt(time.Now().Unix()),
				nostrtest.Tag("claim", claim))
		}
		gw.Ingests[0].OnSubmit(func(s *ingestv1.Submission) *ingestv1.Verdict {
			if strings.Contains(string(s.GetRaw()), "good") {
				return &ingestv1.Verdict{Ref: s.GetRef(), Message: "info: welcome to this relay"}
			}
			return &ingestv1.Verdict{Ref: s.GetRef(), Reason: fault.Restricted, Message: "that is an invalid invite code"}
		})
		c := gw.Dial(gatewaytest.ClosedHost)
		c.Auth("bob")
		require.True(t, c.Expect(wire.LabelOK).OK)
		const rejection = "restricted: not a relay member"
		c.Send(`["REQ","s",{}]`)
		require.Equal(t, rejection, c.Expect(wire.LabelClosed).Message)
		c.Send(`["COUNT","n",{}]`)
		require.Equal(t, rejection, c.Expect(wire.LabelClosed).Message)
		c.Publish(nostrtest.Event(t, "bob"))
		require.Equal(t, rejection, c.Expect(wire.LabelOK).Message)
		require.Empty(t, gw.Ingests[0].Received())
		c.Publish(join("bad"))
		require.Equal(t, "restricted: that is an invalid invite code", c.Expect(wire.LabelOK).Message)
		c.Send(`["REQ","s",{}]`)
		require.Equal(t, rejection, c.Expect(wire.LabelClosed).Message)

		c.Publish(join("good"))
		require.Equal(t, "info: welcome to this relay", c.Expect(wire.LabelOK).Message)
		c.Send(`["COUNT","n",{}]`)
		c.Expect(wire.LabelCount)

		// Attempts are limited per key across connections, to prevent guessing codes.
		for range 8 {
			other := gw.Dial(gatewaytest.ClosedHost)
			other.Auth("bob")
			require.True(t, other.Expect(wire.LabelOK).OK)
			other.Publish(join("bad"))
			require.Contains(t, other.Expect(wire.LabelOK).Message, "restricted: ")
		}
		last := gw.Dial(gatewaytest.ClosedHost)
		last.Auth("bob")
		require.True(t, last.Expect(wire.LabelOK).OK)
		last.Publish(join("bad"))
		require.Contains(t, last.Expect(wire.LabelOK).Message, "rate-limited: ")
	})
}

func TestAuth_SearchOutageClosesWithoutRejectingTheLogin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() { gw.Search.AccessErr = fault.New(fault.Overloaded, "") })
		c := gw.Dial(gatewaytest.ClosedHost)
		c.Auth("alice")
		require.Equal(t, wire.LabelUnknown, gatewaytest.Receive(t, c.Frames).Label, "no frame may precede the close")
		code, reason := c.WaitClosed()
		require.Equal(t, websocket.StatusTryAgainLater, code)
		require.Contains(t, reason, "error: ")
	})
}

func TestAuth_SecondKeyMayRetryAfterSearchOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
		c := gw.Login(gatewaytest.ClosedHost, "bob")
		gw.Search.WithLock(func() { gw.Search.AccessErr = fault.New(fault.Overloaded, "") })
		c.Auth("alice")
		f := c.Expect(wire.LabelOK)
		require.False(t, f.OK)
		require.Contains(t, f.Message, "error: ")
		gw.Search.WithLock(func() { gw.Search.AccessErr = nil })
		c.Auth("alice")
		require.True(t, c.Expect(wire.LabelOK).OK)
	})
}

// The web app stops reconnecting after "auth-required", and retries after "error".
func TestAuth_TellsAnOutageFromAnEndedSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		for down, want := range map[bool]string{true: "^error: ", false: "^auth-required: unknown credential$"} {
			gw.Tokens.WithLock(func() { gw.Tokens.Down = down })
			c := gw.Dial(gatewaytest.OpenHost)
			login := nostrtest.Auth(t, "alice", c.Challenge, "ws://"+gatewaytest.OpenHost, time.Now().Unix(),
				nostrtest.Tag(api.CredentialTag, "secret"))
			c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(login))))
			require.Regexp(t, want, c.Expect(wire.LabelOK).Message)
		}
	})
}

func TestAuth_MultipleKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		seen := make(chan *ingestv1.Submission, 1)
		gw.Ingests[0].OnSubmit(func(s *ingestv1.Submission) *ingestv1.Verdict {
			seen <- s
			return &ingestv1.Verdict{}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice", "bob", "alice")
		c.Publish(nostrtest.Event(t, "bob"))
		c.Expect(wire.LabelOK)
		alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
		require.Equal(t, [][]byte{alice[:], bob[:]}, gatewaytest.Receive(t, seen).GetPrincipal().GetPubkeys())

		for i := range 14 {
			c.Auth("more" + string(rune('a'+i)))
			require.True(t, c.Expect(wire.LabelOK).OK)
		}
		c.Auth("one too many")
		f := c.Expect(wire.LabelOK)
		require.False(t, f.OK)
		require.Equal(t, "restricted: too many keys on this connection (maximum 16)", f.Message)
	})
}

func TestAuth_LimitsUnauthenticatedConnectionsPerIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxUnauthenticatedPerIP = 1 }))
		gw.Login(gatewaytest.OpenHost, "alice", "bob")
		waiting := gw.Dial(gatewaytest.OpenHost)
		rejection := gw.DialRejected(gatewaytest.OpenHost)
		require.Equal(t, http.StatusTooManyRequests, rejection.StatusCode)
		require.Contains(t, string(rejection.Body), "(max 1)")
		require.NoError(t, waiting.WS.CloseNow())
		require.Eventually(t, func() bool {
			_, err := gw.TryDial(gatewaytest.OpenHost)
			return err == nil
		}, time.Minute, 10*time.Millisecond)
	})
}

func TestSocket_RepeatsDisconnectAfterLateVerdict(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		awaitDisconnect := func() {
			for {
				select {
				case s := <-gw.Presence.Sessions:
					if s.GetDisconnected() {
						return
					}
				case <-time.After(time.Minute):
					t.Fatal("no disconnect was reported")
				}
			}
		}
		received, release := make(chan struct{}), make(chan struct{})
		gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
			close(received)
			<-release
			return &ingestv1.Verdict{}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Publish(nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindPresence)))
		<-received
		require.NoError(t, c.WS.CloseNow())
		awaitDisconnect()
		close(release)
		awaitDisconnect()
	})
}
