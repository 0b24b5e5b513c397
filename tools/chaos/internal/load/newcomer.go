package load

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// probeTimeout is too short for a client that waits for a broken replica.
const probeTimeout = 3 * time.Second

// Probe requires that a new client can connect, post and receive at each gateway that a load balancer would
// use. Only the gateways named in isolated may fail their readiness check.
func (l *Load) Probe(ctx context.Context, isolated []string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var group errgroup.Group
	for _, gateway := range l.cfg.Gateways {
		group.Go(func() error {
			err := admin.Probe(ctx, gateway.Address, "/_readiness")
			if err != nil && slices.Contains(isolated, gateway.Name) {
				l.cfg.Logger.InfoContext(ctx, "gateway has withdrawn", slog.String("gateway", gateway.Name))
				return nil
			}
			if err == nil {
				err = l.chatOnce(ctx, gateway)
			}
			if err != nil {
				return fmt.Errorf("new client of %s: %w", gateway.Name, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// chatOnce uses a new key and a new channel, so that no cached permission helps.
func (l *Load) chatOnce(ctx context.Context, to Gateway) error {
	key := sim.NewKey()
	user := sim.NewUser(client.Config{URL: "ws://" + l.cfg.Host, Addr: to.Address, Key: key})
	defer user.Close()
	if err := user.Connect(ctx); err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	channel := "probe-" + key.PubKey().String()[:12]
	if err := user.CreateChannel(ctx, channel); err != nil {
		return fmt.Errorf("create a channel: %w", err)
	}
	received := make(chan struct{})
	receive := sync.OnceFunc(func() { close(received) })
	err := user.Socket().Subscribe(ctx, &sim.Subscription{
		Filters: []sim.Filter{sim.Messages(channel)}, OnEvent: func(wire.RelayFrame, bool) { receive() },
	})
	if err != nil {
		return fmt.Errorf("subscribe: %w", err)
	}
	if _, err := user.Say(ctx, channel, "hello"); err != nil {
		return fmt.Errorf("post: %w", err)
	}
	select {
	case <-received:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("receive: %w", ctx.Err())
	}
}
