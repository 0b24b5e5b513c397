package load

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

const (
	// With scenario.Load.Resume, half of the events are backdated to before the run, where only a
	// cursor can find them.
	backdate = 10 * time.Minute
	// sdkHistory is the number of stored events to load when resubscribing after a removal.
	sdkHistory = 1000
)

// runSDK is like run but leaves reconnecting to the SDK. Each connection goes to the next gateway.
func (s *subscriber) runSDK(ctx context.Context) {
	var dials atomic.Int32
	c := sdk.New(sdk.Config{
		URL: "ws://" + s.load.cfg.Host, Key: s.key,
		Addr: s.load.cfg.Gateways[0].Address, // disables HTTP proxies
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			gateways := s.load.cfg.Gateways
			return new(net.Dialer).DialContext(ctx, network, gateways[(s.next+int(dials.Add(1)))%len(gateways)].Address)
		},
	})
	defer c.Close()
	var wg sync.WaitGroup
	for _, sub := range s.subs {
		wg.Go(func() {
			for again := true; again; again = lifecycle.Sleep(ctx, retryDelay) {
				s.follow(ctx, c, sub)
			}
		})
	}
	wg.Wait()
}

// follow records an SDK subscription as a single period, so the checker allows no duplicates across
// its reconnects.
func (s *subscriber) follow(ctx context.Context, c *sdk.Client, sub *subscription) {
	now := s.load.cfg.Log.Now
	period := sub.log.Request("the SDK", now(), s.load.start)
	opened := false
	onReady := func(resumed bool) {
		switch {
		case resumed:
			s.load.resumed.Add(1)
			period.Resumed(now())
		case opened:
			period.Closed("reconnected without a cursor", now())
		default:
			opened = true
			period.EOSE(now())
			sub.opened()
		}
	}
	for event, err := range c.Subscribe(ctx, sub.filter, sdk.SubscribeOptions{History: sdkHistory, OnReady: onReady}) {
		switch rejected, ok := errors.AsType[*client.RejectedError](err); {
		case ok:
			period.Closed(rejected.Message, now())
		case err != nil:
			period.Closed(err.Error(), now())
		default:
			period.Event(event.ID, now())
		}
	}
}

// Resumed returns the number of times that a subscription continued from a cursor.
func (l *Load) Resumed() int { return int(l.resumed.Load()) }
