package gateway_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

const aliasHost = "alias.example"

var communityChanged = &busv1.Revocation{Target: &busv1.Revocation_Community{Community: true}, AclVersion: 7}

// addAlias adds aliasHost to the open community.
func addAlias(gw *gatewaytest.Harness) {
	gw.Search.WithLock(func() {
		open := gw.Search.Hosts[gatewaytest.OpenHost]
		open.Hosts = []string{gatewaytest.OpenHost, aliasHost}
		gw.Search.Hosts[aliasHost] = open
	})
}

// Only connections made through the removed host close. The others can no longer name it in AUTH.
func TestHostRemoval_ClosesItsConnections(t *testing.T) {
	t.Parallel()
	for name, notify := range map[string]func(*testing.T, *gatewaytest.Control){
		"revocation": func(t *testing.T, control *gatewaytest.Control) {
			t.Helper()
			control.Revoke(t, gatewaytest.OpenCommunity, communityChanged)
		},
		"resync": func(_ *testing.T, control *gatewaytest.Control) { control.Resync <- struct{}{} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				control, option := gatewaytest.NewControl()
				gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) {
					c.HostCacheTTL = 5 * time.Second
				}))
				addAlias(gw)
				member, anonymous, unaffected := gw.Login(aliasHost, "bob"), gw.Dial(aliasHost),
					gw.Login(gatewaytest.OpenHost, "bob")
				authForAlias := func(c *gatewaytest.Client) bool {
					c.Host = aliasHost
					c.Auth("carol")
					return c.Expect(wire.LabelOK).OK
				}
				require.True(t, authForAlias(gw.Dial(gatewaytest.OpenHost)))
				late := gw.Dial(gatewaytest.OpenHost)
				gw.Search.WithLock(func() {
					delete(gw.Search.Hosts, aliasHost)
					gw.Search.Hosts[gatewaytest.OpenHost].Hosts = []string{gatewaytest.OpenHost}
				})
				notify(t, control)
				for _, c := range []*gatewaytest.Client{member, anonymous} {
					code, reason := c.WaitClosed()
					require.Equal(t, websocket.StatusPolicyViolation, code)
					require.Equal(t, "error: this community is no longer available", reason)
				}
				unaffected.ExpectOpen()
				control.Flush(gatewaytest.OpenCommunity)
				require.False(t, authForAlias(late))
				status, _, _ := gw.Request(http.MethodGet, aliasHost, "/", nil)
				require.Equal(t, http.StatusNotFound, status)
			})
		})
	}
}

// A lagging search replica still maps the removed host to its community.
func TestHostRemoval_IgnoresLaggingReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = 5 * time.Second }))
		addAlias(gw)
		member, unaffected := gw.Login(aliasHost, "bob"), gw.Login(gatewaytest.OpenHost, "bob")
		gw.Search.WithLock(func() {
			gw.Search.StaleHosts = map[string]*searchv1.ResolveCommunityResponse{
				aliasHost: proto.CloneOf(gw.Search.Hosts[aliasHost]),
			}
			delete(gw.Search.Hosts, aliasHost)
		})
		control.Revoke(t, gatewaytest.OpenCommunity, communityChanged)
		_, reason := member.WaitClosed()
		require.Equal(t, "error: this community is no longer available", reason)
		unaffected.ExpectOpen()
		status, _, _ := gw.Request(http.MethodGet, aliasHost, "/", nil)
		require.Equal(t, http.StatusNotFound, status)
	})
}

func TestHostRemoval_ReassignedToOtherCommunity(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control, option := gatewaytest.NewControl()
		gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) { c.HostCacheTTL = 5 * time.Second }))
		addAlias(gw)
		c := gw.Login(aliasHost, "bob")
		gw.Search.WithLock(func() {
			gw.Search.Hosts[aliasHost] = &searchv1.ResolveCommunityResponse{
				Community: gatewaytest.ClosedCommunity, Hosts: []string{aliasHost}, Closed: true,
			}
		})
		control.Revoke(t, gatewaytest.OpenCommunity, communityChanged)
		code, _ := c.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
	})
}

// The host is removed during its lookup. If the response has an older ACL version than the
// revocation, the gateway discards it. Otherwise the connection opens and is closed immediately.
func TestHostRemoval_DuringConnect(t *testing.T) {
	t.Parallel()
	for name, version := range map[string]uint64{
		"older": communityChanged.GetAclVersion() - 1, "not older": communityChanged.GetAclVersion(),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				control, option := gatewaytest.NewControl()
				gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) {
					c.HostCacheTTL = 5 * time.Second
				}))
				addAlias(gw)
				gw.Search.WithLock(func() {
					gw.Search.Hosts[aliasHost].AclVersion = version
					gw.Search.AfterResolve = func() {
						gw.Search.WithLock(func() {
							gw.Search.AfterResolve = nil
							delete(gw.Search.Hosts, aliasHost)
						})
						control.Revoke(t, gatewaytest.OpenCommunity, communityChanged)
						control.Flush(gatewaytest.OpenCommunity)
					}
				})
				if version < communityChanged.GetAclVersion() {
					status, _, _ := gw.Request(http.MethodGet, aliasHost, "/", nil)
					require.Equal(t, http.StatusNotFound, status, "the stale response must be discarded")
				} else {
					_, reason := gw.Dial(aliasHost).WaitClosed()
					require.Equal(t, "error: this community is no longer available", reason)
				}
				status, _, _ := gw.Request(http.MethodGet, aliasHost, "/", nil)
				require.Equal(t, http.StatusNotFound, status, "the stale response must not be cached")
			})
		})
	}
}
