package gateway_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func without(keys ...string) func([]byte) bool {
	refused := make(map[string]bool, len(keys))
	for _, name := range keys {
		key := nostrtest.PubKey(name)
		refused[string(key[:])] = true
	}
	return func(k []byte) bool { return !refused[string(k)] }
}

// TestABanWhileAKeyIsLetIn has the message about a ban, or the loss of messages, between the answer
// that the key may come in and its entry: its socket is closed all the same, and nobody asks again
// by the clock.
func TestABanWhileAKeyIsLetIn(t *testing.T) {
	bob := nostrtest.PubKey("bob")
	for name, hear := range map[string]func(*testing.T, *gatewaytest.Control){
		"told": func(t *testing.T, c *gatewaytest.Control) {
			t.Helper()
			c.Revoke(t, gatewaytest.OpenCommunity,
				&busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: bob[:]}, AclVersion: 7})
			c.Flush(gatewaytest.OpenCommunity)
		},
		"lost": func(_ *testing.T, c *gatewaytest.Control) {
			c.Resync <- struct{}{}
			c.Flush(gatewaytest.OpenCommunity)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, option := gatewaytest.NewControl()
			gw := gatewaytest.New(t, option)
			gw.Search.WithLock(func() {
				gw.Search.Allow = without()
				gw.Search.AfterCheck = func() {
					gw.Search.WithLock(func() { gw.Search.Allow, gw.Search.AfterCheck = without("bob"), nil })
					hear(t, c)
				}
			})
			banned := gw.Dial(gatewaytest.OpenHost)
			banned.Auth("bob")
			require.True(t, banned.Expect(wire.LabelOK).OK)
			code, reason := banned.WaitClosed()
			require.Equal(t, websocket.StatusPolicyViolation, code)
			require.Equal(t, "blocked: you are banned from this community", reason)
			if name == "told" {
				gw.Search.WithLock(func() {
					require.EqualValues(t, 7, gw.Search.MinACLVersion, "a replica that is behind must not answer")
				})
			}
		})
	}
}

// A message about somebody else makes nobody leave who is let in meanwhile.
func TestOthersAreLetInMeanwhile(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option)
	bob := nostrtest.PubKey("bob")
	gw.Search.WithLock(func() {
		gw.Search.Allow = without("bob")
		gw.Search.AfterCheck = func() {
			gw.Search.WithLock(func() { gw.Search.AfterCheck = nil })
			c.Revoke(t, gatewaytest.OpenCommunity,
				&busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: bob[:]}, AclVersion: 7})
			c.Flush(gatewaytest.OpenCommunity)
		}
	})
	gw.Login(gatewaytest.OpenHost, "alice").ExpectOpen()
}

// TestAGuestThatIsRemovedWhileItJoins is told between the answer that it has joined and what the
// gateway makes of it.
func TestAGuestThatIsRemovedWhileItJoins(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option)
	bob := nostrtest.PubKey("bob")
	gw.Search.WithLock(func() { gw.Search.Allow = without("bob") })
	gw.Ingests[0].OnSubmit(func(s *ingestv1.Submission) *ingestv1.Verdict {
		c.Revoke(t, gatewaytest.ClosedCommunity,
			&busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: bob[:]}, AclVersion: 7})
		c.Flush(gatewaytest.ClosedCommunity)
		return &ingestv1.Verdict{Ref: s.GetRef()}
	})
	guest := gw.Login(gatewaytest.ClosedHost, "bob")
	guest.Publish(nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindRelayJoinRequest),
		nostrtest.CreatedAt(time.Now().Unix()), nostrtest.Tag("claim", "x")))
	require.True(t, guest.Expect(wire.LabelOK).OK)
	code, reason := guest.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
	require.Equal(t, "restricted: not a relay member", reason)
}

const aliasHost = "alias.example"

// aliased gives the open community another host.
func aliased(gw *gatewaytest.Harness) {
	gw.Search.WithLock(func() {
		open := gw.Search.Hosts[gatewaytest.OpenHost]
		open.Hosts = []string{gatewaytest.OpenHost, aliasHost}
		gw.Search.Hosts[aliasHost] = open
	})
}

var changed = &busv1.Revocation{Target: &busv1.Revocation_Community{Community: true}, AclVersion: 7}

// TestAHostThatIsTakenAway closes the sockets that were opened by it, and no others, when that is
// told, or when everybody is checked. Who is connected by another host authenticates for it no
// more: what is signed for it may be for its new owner.
func TestAHostThatIsTakenAway(t *testing.T) {
	for name, hear := range map[string]func(*testing.T, *gatewaytest.Control){
		"told": func(t *testing.T, c *gatewaytest.Control) {
			t.Helper()
			c.Revoke(t, gatewaytest.OpenCommunity, changed)
		},
		"lost": func(_ *testing.T, c *gatewaytest.Control) { c.Resync <- struct{}{} },
	} {
		t.Run(name, func(t *testing.T) {
			c, option := gatewaytest.NewControl()
			gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = 5 * time.Second }))
			aliased(gw)
			member, stranger, stays := gw.Login(aliasHost, "bob"), gw.Dial(aliasHost), gw.Login(gatewaytest.OpenHost, "bob")
			named := func(one *gatewaytest.Client) bool {
				one.Host = aliasHost
				one.Auth("carol")
				return one.Expect(wire.LabelOK).OK
			}
			require.True(t, named(gw.Dial(gatewaytest.OpenHost)))
			late := gw.Dial(gatewaytest.OpenHost)
			gw.Search.WithLock(func() {
				delete(gw.Search.Hosts, aliasHost)
				gw.Search.Hosts[gatewaytest.OpenHost].Hosts = []string{gatewaytest.OpenHost}
			})
			hear(t, c)
			for _, one := range []*gatewaytest.Client{member, stranger} {
				code, reason := one.WaitClosed()
				require.Equal(t, websocket.StatusPolicyViolation, code)
				require.Equal(t, "error: this community is not served any more", reason)
			}
			stays.ExpectOpen()
			c.Flush(gatewaytest.OpenCommunity)
			require.False(t, named(late))
			status, _, _ := gw.Request(http.MethodGet, aliasHost, "/", nil)
			require.Equal(t, http.StatusNotFound, status)
		})
	}
}

// TestAReplicaThatIsBehindLetsNobodyIn still sees the host with the community that has lost it, or
// the community as it was before it was archived: those who are connected by it go, and nobody
// comes in.
func TestAReplicaThatIsBehindLetsNobodyIn(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = 5 * time.Second }))
	aliased(gw)
	member, stays := gw.Login(aliasHost, "bob"), gw.Login(gatewaytest.OpenHost, "bob")
	gw.Search.WithLock(func() {
		gw.Search.StaleHosts = map[string]*searchv1.ResolveCommunityResponse{
			aliasHost: proto.CloneOf(gw.Search.Hosts[aliasHost]),
		}
		delete(gw.Search.Hosts, aliasHost)
	})
	c.Revoke(t, gatewaytest.OpenCommunity, changed)
	_, reason := member.WaitClosed()
	require.Equal(t, "error: this community is not served any more", reason)
	stays.ExpectOpen()
	status, _, _ := gw.Request(http.MethodGet, aliasHost, "/", nil)
	require.Equal(t, http.StatusNotFound, status)
}

// A host that has become another community's is not the one that its sockets were opened by.
func TestAHostThatIsGivenToOthers(t *testing.T) {
	c, option := gatewaytest.NewControl()
	gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = 5 * time.Second }))
	aliased(gw)
	one := gw.Login(aliasHost, "bob")
	gw.Search.WithLock(func() {
		gw.Search.Hosts[aliasHost] = &searchv1.ResolveCommunityResponse{
			Community: gatewaytest.ClosedCommunity, Hosts: []string{aliasHost}, Closed: true,
		}
	})
	c.Revoke(t, gatewaytest.OpenCommunity, changed)
	code, _ := one.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
}

// TestAHostThatIsTakenWhileSomebodyConnects is told between the answer whose host it is and the
// connection: the answer is either seen to be older, or was given by a database that has lost what
// was told, and then it opens a socket that is closed at once.
func TestAHostThatIsTakenWhileSomebodyConnects(t *testing.T) {
	for name, version := range map[string]uint64{
		"older": changed.GetAclVersion() - 1, "not older": changed.GetAclVersion(),
	} {
		t.Run(name, func(t *testing.T) {
			c, option := gatewaytest.NewControl()
			gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = 5 * time.Second }))
			aliased(gw)
			gw.Search.WithLock(func() {
				gw.Search.Hosts[aliasHost].AclVersion = version
				gw.Search.AfterResolve = func() {
					gw.Search.WithLock(func() {
						gw.Search.AfterResolve = nil
						delete(gw.Search.Hosts, aliasHost)
					})
					c.Revoke(t, gatewaytest.OpenCommunity, changed)
					c.Flush(gatewaytest.OpenCommunity)
				}
			})
			if version < changed.GetAclVersion() {
				status, _, _ := gw.Request(http.MethodGet, aliasHost, "/", nil)
				require.Equal(t, http.StatusNotFound, status, "nobody is let in")
			} else {
				_, reason := gw.Dial(aliasHost).WaitClosed()
				require.Equal(t, "error: this community is not served any more", reason)
			}
			status, _, _ := gw.Request(http.MethodGet, aliasHost, "/", nil)
			require.Equal(t, http.StatusNotFound, status, "the late answer is not remembered")
		})
	}
}
