package gateway_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// TestRevocations has messages about keys: they close the sockets of those keys in that community,
// if search agrees.
func TestRevocations(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option)
	gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
	alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
	banned, twice, both := gw.Login(gatewaytest.OpenHost, "bob"), gw.Login(gatewaytest.OpenHost, "bob"),
		gw.Login(gatewaytest.OpenHost, "bob", "alice")
	other, elsewhere := gw.Login(gatewaytest.OpenHost, "alice"), gw.Login(gatewaytest.ClosedHost, "bob")
	banned.Send(`["REQ","s",{"#h":["lobby"]}]`)
	banned.Expect(wire.LabelEOSE)
	message := &busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: bob[:]}, AclVersion: 7}

	c.Revoke(t, gatewaytest.OpenCommunity, message) // of a ban that was lifted meanwhile
	c.Flush(gatewaytest.OpenCommunity)
	banned.ExpectOpen()

	gw.Search.WithLock(func() { gw.Search.Allow = func(k []byte) bool { return string(k) != string(bob[:]) } })
	c.Revoke(t, gatewaytest.OpenCommunity,
		&busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: alice[:]}, AclVersion: 7})
	c.Flush(gatewaytest.OpenCommunity)
	banned.ExpectOpen() // nobody has said anything about bob
	c.Revoke(t, gatewaytest.OpenCommunity, message)
	f := banned.Expect(wire.LabelClosed)
	require.Equal(t, "s", f.SubID)
	require.Equal(t, "blocked: you are banned from this community", f.Message)
	require.Equal(t, f.Message, banned.Expect(wire.LabelNotice).Message)
	code, reason := banned.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
	require.Equal(t, "blocked: you are banned from this community", reason)
	code, _ = twice.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
	gw.Search.WithLock(func() {
		require.EqualValues(t, 7, gw.Search.MinACLVersion, "a replica that is behind must not answer")
	})
	for _, c := range []*gatewaytest.Client{both, other, elsewhere} {
		c.ExpectOpen()
	}

	// A banned key is told at once, and cannot stay.
	again := gw.Dial(gatewaytest.OpenHost)
	again.Auth("bob")
	require.Equal(t, "blocked: you are banned from this community", again.Expect(wire.LabelOK).Message)
	code, _ = again.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
}

// TestArchivedCommunities closes everybody's sockets, also of who has no key yet, if search agrees,
// and has the host asked about again at once.
func TestArchivedCommunities(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = 5 * time.Second }))
	gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
	member, stranger, elsewhere := gw.Login(gatewaytest.OpenHost, "bob"), gw.Dial(gatewaytest.OpenHost),
		gw.Login(gatewaytest.ClosedHost, "bob")
	member.Send(`["REQ","s",{"#h":["lobby"]}]`)
	member.Expect(wire.LabelEOSE)
	message := &busv1.Revocation{Target: &busv1.Revocation_Community{Community: true}, AclVersion: 7}
	c.Revoke(t, gatewaytest.OpenCommunity, message) // of one that was taken back meanwhile
	c.Flush(gatewaytest.OpenCommunity)
	member.ExpectOpen()
	gw.Search.WithLock(func() {
		gw.Search.Archived = map[int64]bool{gatewaytest.OpenCommunity: true}
		delete(gw.Search.Hosts, gatewaytest.OpenHost)
	})
	c.Revoke(t, gatewaytest.ClosedCommunity, message)
	c.Flush(gatewaytest.ClosedCommunity)
	elsewhere.ExpectOpen()
	c.Revoke(t, gatewaytest.OpenCommunity, message)
	require.Equal(t, "error: this community is not served any more", member.Expect(wire.LabelClosed).Message)
	for _, c := range []*gatewaytest.Client{member, stranger} {
		code, reason := c.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, "error: this community is not served any more", reason)
	}
	gw.Search.WithLock(func() {
		require.EqualValues(t, 7, gw.Search.MinACLVersion, "a replica that is behind must not answer")
	})
	status, _, _ := gw.Request(http.MethodGet, gatewaytest.OpenHost, "/", nil)
	require.Equal(t, http.StatusNotFound, status)

	// Where the message was lost, it is found out when everybody is checked.
	again := gw.Dial(gatewaytest.ClosedHost)
	gw.Search.WithLock(func() { gw.Search.Archived[gatewaytest.ClosedCommunity] = true })
	c.Resync <- struct{}{}
	for _, c := range []*gatewaytest.Client{elsewhere, again} {
		code, _ := c.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
	}
}

// TestLostRevocations has everybody checked when messages may have been lost, without waiting for
// the clock.
func TestLostRevocations(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = time.Nanosecond }))
	gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
	bob := nostrtest.PubKey("bob")
	banned, stranger, other := gw.Login(gatewaytest.OpenHost, "bob"), gw.Dial(gatewaytest.OpenHost),
		gw.Login(gatewaytest.ClosedHost, "alice")
	gw.Search.WithLock(func() {
		gw.Search.Allow = func(k []byte) bool { return string(k) != string(bob[:]) }
		gw.Search.Hosts[gatewaytest.ClosedHost].BlockedNetworks = []string{"127.0.0.0/8", "::1/128"}
	})
	c.Resync <- struct{}{}
	code, _ := banned.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
	_, reason := other.WaitClosed()
	require.Equal(t, "blocked: your network is blocked by this community", reason)
	stranger.Auth("carol")
	require.True(t, stranger.Expect(wire.LabelOK).OK)
}

// TestBlockedNetworksLoseTheirSockets closes those of who has authenticated as of who has not.
func TestBlockedNetworksLoseTheirSockets(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option)
	gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
	one, stranger, elsewhere := gw.Login(gatewaytest.OpenHost, "bob"), gw.Dial(gatewaytest.OpenHost),
		gw.Login(gatewaytest.ClosedHost, "bob")
	c.Revoke(t, gatewaytest.OpenCommunity, &busv1.Revocation{Target: &busv1.Revocation_Network{Network: "192.0.2.0/24"}})
	c.Revoke(t, gatewaytest.OpenCommunity, &busv1.Revocation{Target: &busv1.Revocation_Network{Network: "everywhere"}})
	c.Flush(gatewaytest.OpenCommunity)
	one.ExpectOpen()
	for _, network := range []string{"127.0.0.0/8", "::1/128"} {
		c.Revoke(t, gatewaytest.OpenCommunity, &busv1.Revocation{Target: &busv1.Revocation_Network{Network: network}})
	}
	for _, c := range []*gatewaytest.Client{one, stranger} {
		code, reason := c.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, "blocked: your network is blocked by this community", reason)
	}
	elsewhere.ExpectOpen()
}

// TestWhoIsBannedIsGoneAtOnce has a client that does not go when it is told to: nobody sees its key
// there meanwhile.
func TestWhoIsBannedIsGoneAtOnce(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option)
	gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
	ctx, cancel := context.WithTimeout(t.Context(), gatewaytest.Timeout)
	defer cancel()
	ws, resp, err := websocket.Dial(ctx, "ws://"+gw.Addr, &websocket.DialOptions{Host: gatewaytest.OpenHost})
	if resp != nil && resp.Body != nil {
		defer resp.Body.Close()
	}
	require.NoError(t, err)
	defer ws.CloseNow()
	read := func() wire.RelayFrame {
		_, b, err := ws.Read(ctx)
		require.NoError(t, err)
		f, err := wire.DecodeRelay(b)
		require.NoError(t, err)
		return f
	}
	ev := nostrtest.Auth(t, "bob", read().Message, "ws://"+gatewaytest.OpenHost+"/", time.Now().Unix())
	require.NoError(t, ws.Write(ctx, websocket.MessageText, wire.AppendClientAuth(nil, nostrtest.Raw(ev))))
	require.True(t, read().OK)
	bob := nostrtest.PubKey("bob")
	require.False(t, gatewaytest.Receive(t, gw.Presence.Sessions).GetGone())

	gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
	told := time.Now()
	c.Revoke(t, gatewaytest.OpenCommunity,
		&busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: bob[:]}, AclVersion: 7})
	gone := gatewaytest.Receive(t, gw.Presence.Sessions)
	require.True(t, gone.GetGone())
	require.Equal(t, bob[:], gone.GetPubkey())
	require.Less(t, time.Since(told), 4*time.Second, "the closing handshake takes 5")
}
