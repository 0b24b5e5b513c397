package gateway_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func keyRevocation(key nostr.PubKey) *busv1.Revocation {
	return &busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: key[:]}, AclVersion: 7}
}

// Fanout can end a subscription before the gateway hears why, and the community may have changed since the
// client connected.
func TestLostAccess_NamesItsCause(t *testing.T) {
	t.Parallel()
	for closed, want := range map[bool]string{
		false: "blocked: you are banned from this community", true: "restricted: not a relay member",
	} {
		synctest.Test(t, func(t *testing.T) {
			gw := gatewaytest.New(t)
			bob := gw.Login(gatewaytest.OpenHost, "bob")
			bob.Send(`["REQ","s",{"#h":["lobby"]}]`)
			bob.Expect(wire.LabelEOSE)
			_, subscription := gw.NextSubscribe()
			gw.Search.WithLock(func() {
				gw.Search.Allow = func([]byte) bool { return false }
				gw.Search.NowClosed = closed
			})
			gw.Fanouts[0].Link(t).SendLost(fault.Restricted, subscription.GetHandle())
			require.Equal(t, want, bob.Expect(wire.LabelClosed).Message)
		})
	}
}

func TestRevocation_DisconnectsBannedKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
		alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
		banned := gw.Login(gatewaytest.OpenHost, "bob")
		bannedToo := gw.Login(gatewaytest.OpenHost, "bob")
		twoKeys := gw.Login(gatewaytest.OpenHost, "bob", "alice")
		other := gw.Login(gatewaytest.OpenHost, "alice")
		otherCommunity := gw.Login(gatewaytest.ClosedHost, "bob")
		banned.Send(`["REQ","s",{"#h":["lobby"]}]`)
		banned.Expect(wire.LabelEOSE)
		message := keyRevocation(bob)

		control.Revoke(t, gatewaytest.OpenCommunity, message) // stale: search still allows bob
		control.Flush(gatewaytest.OpenCommunity)
		banned.ExpectOpen()

		gw.Search.WithLock(func() { gw.Search.Allow = func(k []byte) bool { return string(k) != string(bob[:]) } })
		control.Revoke(t, gatewaytest.OpenCommunity, keyRevocation(alice))
		control.Flush(gatewaytest.OpenCommunity)
		banned.ExpectOpen() // a revocation for alice does not recheck bob
		control.Revoke(t, gatewaytest.OpenCommunity, message)
		f := banned.Expect(wire.LabelClosed)
		require.Equal(t, "s", f.SubID)
		require.Equal(t, "blocked: you are banned from this community", f.Message)
		require.Equal(t, f.Message, banned.Expect(wire.LabelNotice).Message)
		code, reason := banned.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, "blocked: you are banned from this community", reason)
		code, _ = bannedToo.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		gw.Search.WithLock(func() {
			require.EqualValues(t, 7, gw.Search.MinACLVersion, "the check must require the revocation's ACL version")
		})
		for _, c := range []*gatewaytest.Client{twoKeys, other, otherCommunity} {
			c.ExpectOpen()
		}

		// A banned key cannot reconnect.
		again := gw.Dial(gatewaytest.OpenHost)
		again.Auth("bob")
		require.Equal(t, "blocked: you are banned from this community", again.Expect(wire.LabelOK).Message)
		code, _ = again.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
	})
}

func TestRevocation_AsksClientsOfMovedCommunityToReconnect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
		moved := gw.Login(gatewaytest.OpenHost, "alice")
		other := gw.Login(gatewaytest.ClosedHost, "alice")

		control.Revoke(t, gatewaytest.OpenCommunity, &busv1.Revocation{Target: &busv1.Revocation_Reconnect{Reconnect: true}})
		code, _ := moved.WaitClosed()
		require.Equal(t, websocket.StatusServiceRestart, code)
		other.ExpectOpen()
	})
}

// Archiving also closes unauthenticated connections and invalidates the host cache.
func TestRevocation_DisconnectsArchivedCommunity(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = 5 * time.Second }))
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
		member, anonymous := gw.Login(gatewaytest.OpenHost, "bob"), gw.Dial(gatewaytest.OpenHost)
		otherCommunity := gw.Login(gatewaytest.ClosedHost, "bob")
		member.Send(`["REQ","s",{"#h":["lobby"]}]`)
		member.Expect(wire.LabelEOSE)
		message := &busv1.Revocation{Target: &busv1.Revocation_Community{Community: true}, AclVersion: 7}
		control.Revoke(t, gatewaytest.OpenCommunity, message) // stale: the community is not archived
		control.Flush(gatewaytest.OpenCommunity)
		member.ExpectOpen()
		gw.Search.WithLock(func() {
			gw.Search.Archived = map[tenant.ID]bool{gatewaytest.OpenCommunity: true}
			delete(gw.Search.Hosts, gatewaytest.OpenHost)
		})
		control.Revoke(t, gatewaytest.ClosedCommunity, message)
		control.Flush(gatewaytest.ClosedCommunity)
		otherCommunity.ExpectOpen()
		control.Revoke(t, gatewaytest.OpenCommunity, message)
		require.Equal(t, "error: this community is no longer available", member.Expect(wire.LabelClosed).Message)
		for _, c := range []*gatewaytest.Client{member, anonymous} {
			code, reason := c.WaitClosed()
			require.Equal(t, websocket.StatusPolicyViolation, code)
			require.Equal(t, "error: this community is no longer available", reason)
		}
		gw.Search.WithLock(func() {
			require.EqualValues(t, 7, gw.Search.MinACLVersion, "the check must require the revocation's ACL version")
		})
		status, _, _ := gw.Request(http.MethodGet, gatewaytest.OpenHost, "/", nil)
		require.Equal(t, http.StatusNotFound, status)

		// A resync has the same effect if the message was lost.
		again := gw.Dial(gatewaytest.ClosedHost)
		gw.Search.WithLock(func() { gw.Search.Archived[gatewaytest.ClosedCommunity] = true })
		control.Resync <- struct{}{}
		for _, c := range []*gatewaytest.Client{otherCommunity, again} {
			code, _ := c.WaitClosed()
			require.Equal(t, websocket.StatusPolicyViolation, code)
		}
	})
}

func TestResync_ChecksAllClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = time.Nanosecond }))
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
		bob := nostrtest.PubKey("bob")
		banned, anonymous := gw.Login(gatewaytest.OpenHost, "bob"), gw.Dial(gatewaytest.OpenHost)
		other := gw.Login(gatewaytest.ClosedHost, "alice")
		gw.Search.WithLock(func() {
			gw.Search.Allow = func(k []byte) bool { return string(k) != string(bob[:]) }
			gw.Search.Hosts[gatewaytest.ClosedHost].BlockedNetworks = []string{"127.0.0.0/8", "::1/128"}
		})
		control.Resync <- struct{}{}
		code, _ := banned.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		_, reason := other.WaitClosed()
		require.Equal(t, "blocked: your network is blocked by this community", reason)
		anonymous.Auth("carol")
		require.True(t, anonymous.Expect(wire.LabelOK).OK)
	})
}

func TestRevocation_DisconnectsBlockedNetwork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
		c, anonymous := gw.Login(gatewaytest.OpenHost, "bob"), gw.Dial(gatewaytest.OpenHost)
		otherCommunity := gw.Login(gatewaytest.ClosedHost, "bob")
		control.Revoke(t, gatewaytest.OpenCommunity,
			&busv1.Revocation{Target: &busv1.Revocation_Network{Network: "192.0.2.0/24"}})
		control.Revoke(t, gatewaytest.OpenCommunity,
			&busv1.Revocation{Target: &busv1.Revocation_Network{Network: "malformed"}})
		control.Flush(gatewaytest.OpenCommunity)
		c.ExpectOpen()
		for _, network := range []string{"127.0.0.0/8", "::1/128"} {
			control.Revoke(t, gatewaytest.OpenCommunity, &busv1.Revocation{Target: &busv1.Revocation_Network{Network: network}})
		}
		for _, c := range []*gatewaytest.Client{c, anonymous} {
			code, reason := c.WaitClosed()
			require.Equal(t, websocket.StatusPolicyViolation, code)
			require.Equal(t, "blocked: your network is blocked by this community", reason)
		}
		otherCommunity.ExpectOpen()
	})
}

// The client stops reading, so it never completes the closing handshake.
func TestRevocation_UpdatesPresenceImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
		gw.SlowLogin(t, `["REQ","s",{"limit":0}]`)
		key := nostrtest.PubKey(gatewaytest.SlowUser)
		require.False(t, gatewaytest.Receive(t, gw.Presence.Sessions).GetDisconnected())

		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
		start := time.Now()
		control.Revoke(t, gatewaytest.OpenCommunity, keyRevocation(key))
		report := gatewaytest.Receive(t, gw.Presence.Sessions)
		require.True(t, report.GetDisconnected())
		require.Equal(t, key[:], report.GetPubkey())
		require.Less(t, time.Since(start), 5*time.Second, "must not wait for the 5 s handshake timeout")
	})
}

func allowAllExcept(keys ...string) func([]byte) bool {
	denied := make(map[string]bool, len(keys))
	for _, name := range keys {
		key := nostrtest.PubKey(name)
		denied[string(key[:])] = true
	}
	return func(k []byte) bool { return !denied[string(k)] }
}

// The ban arrives after the access check but before the key is added to the socket. Periodic
// revalidation is off, so only the revocation log can catch it.
func TestRevocation_BanDuringAuth(t *testing.T) {
	t.Parallel()
	bob := nostrtest.PubKey("bob")
	for name, notify := range map[string]func(*testing.T, *gatewaytest.Control){
		"revocation": func(t *testing.T, control *gatewaytest.Control) {
			t.Helper()
			control.Revoke(t, gatewaytest.OpenCommunity, keyRevocation(bob))
			control.Flush(gatewaytest.OpenCommunity)
		},
		"resync": func(_ *testing.T, control *gatewaytest.Control) {
			control.Resync <- struct{}{}
			control.Flush(gatewaytest.OpenCommunity)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				control, option := gatewaytest.NewControl()
				gw := gatewaytest.New(t, option)
				gw.Search.WithLock(func() {
					gw.Search.Allow = allowAllExcept()
					gw.Search.AfterCheck = func() {
						gw.Search.WithLock(func() { gw.Search.Allow, gw.Search.AfterCheck = allowAllExcept("bob"), nil })
						notify(t, control)
					}
				})
				banned := gw.Dial(gatewaytest.OpenHost)
				banned.Auth("bob")
				require.True(t, banned.Expect(wire.LabelOK).OK)
				code, reason := banned.WaitClosed()
				require.Equal(t, websocket.StatusPolicyViolation, code)
				require.Equal(t, "blocked: you are banned from this community", reason)
				if name == "revocation" {
					gw.Search.WithLock(func() {
						require.EqualValues(t, 7, gw.Search.MinACLVersion, "the check must require the revocation's ACL version")
					})
				}
			})
		})
	}
}

func TestRevocation_UnrelatedBanDuringAuth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option)
		bob := nostrtest.PubKey("bob")
		gw.Search.WithLock(func() {
			gw.Search.Allow = allowAllExcept("bob")
			gw.Search.AfterCheck = func() {
				gw.Search.WithLock(func() { gw.Search.AfterCheck = nil })
				control.Revoke(t, gatewaytest.OpenCommunity, keyRevocation(bob))
				control.Flush(gatewaytest.OpenCommunity)
			}
		})
		gw.Login(gatewaytest.OpenHost, "alice").ExpectOpen()
	})
}

// The removal arrives after ingest accepts the join but before the gateway sees the verdict.
func TestRevocation_RemovalDuringJoin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option)
		bob := nostrtest.PubKey("bob")
		gw.Search.WithLock(func() { gw.Search.Allow = allowAllExcept("bob") })
		gw.Ingests[0].OnSubmit(func(s *ingestv1.Submission) *ingestv1.Verdict {
			control.Revoke(t, gatewaytest.ClosedCommunity, keyRevocation(bob))
			control.Flush(gatewaytest.ClosedCommunity)
			return &ingestv1.Verdict{Ref: s.GetRef()}
		})
		joiner := gw.Login(gatewaytest.ClosedHost, "bob")
		joiner.Publish(nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindRelayJoinRequest),
			nostrtest.CreatedAt(time.Now().Unix()), nostrtest.Tag("claim", "x")))
		require.True(t, joiner.Expect(wire.LabelOK).OK)
		code, reason := joiner.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, "restricted: not a relay member", reason)
	})
}
