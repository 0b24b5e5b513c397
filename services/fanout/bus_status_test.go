package fanout

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/faultproxy"
)

// waitBusStatus waits until the replica has noticed the given NATS status.
func (g *gateway) waitBusStatus(unavailable bool) {
	g.t.Helper()
	noticed := func() bool { return g.service.busUnavailable.Load() == unavailable }
	require.Eventually(g.t, noticed, waitTimeout, time.Millisecond)
}

func TestMonitorBus_NoticesOutageAndRecovery(t *testing.T) {
	t.Parallel()
	for name, disconnect := range map[string]func(*faultproxy.Proxy){
		"reset": (*faultproxy.Proxy).Cut, "blackhole": (*faultproxy.Proxy).Blackhole,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, bustest.Listening())
			proxy := faultproxy.New(t, strings.TrimPrefix(c.server.URL(), "nats://"))
			cfg := bustest.Config()
			cfg.PingInterval = 500 * time.Millisecond
			cfg.URL = config.NewSecret("nats://" + proxy.Addr())
			n := c.startReplica(func(nc *Config, d *Deps) {
				nc.BusTimeout = 300 * time.Millisecond
				d.Bus = c.server.ConnectWith(t, cfg)
			})
			g := n.attach()
			g.waitBusStatus(false)
			g.send(subscribe(1, "hive", nostr.Filter{}))
			g.requireAttached(1)

			disconnect(proxy)
			g.waitBusStatus(true)
			e := c.event("hive")
			c.publish(e)

			proxy.Heal()
			g.waitBusStatus(false)
			g.requireDelivery(e, 1)
		})
	}
}

// A subscription that waited for the next poll would hold one of its gateway's few attach slots meanwhile.
func TestJoin_DoesNotWaitForThePollDuringNATSOutage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, bustest.Listening())
	proxy := faultproxy.New(t, strings.TrimPrefix(c.server.URL(), "nats://"))
	cfg := bustest.Config()
	cfg.URL = config.NewSecret("nats://" + proxy.Addr())
	b := c.server.ConnectWith(t, cfg)
	proxy.Cut()
	g := c.follow(withoutPoll, func(nc *Config, d *Deps) {
		nc.BusTimeout = 300 * time.Millisecond
		d.Bus = b
	})
	g.waitBusStatus(true)
	e := c.event("hive")
	c.search.commit(e)
	g.send(subscribe(2, "hive", chats))
	g.requireDelivery(e, 1)
	g.requireAttached(2)
}
