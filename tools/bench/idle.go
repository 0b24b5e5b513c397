package main

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// idleConn is a connection that only answers pings.
type idleConn struct {
	*user
	eose chan struct{} // receives one value per EOSE
	done chan struct{} // closed when the connection has ended
	err  error         // valid once done is closed
}

func (i *idleConn) readLoop(ctx context.Context) {
	defer close(i.done)
	for {
		frame, err := i.Read(ctx)
		switch {
		case err != nil:
			i.err = err
			return
		case frame.Label == wire.LabelEOSE:
			i.eose <- struct{}{}
		default:
			i.err = fmt.Errorf("unexpected %s %s", frame.Label, frame.Message)
			return
		}
	}
}

// openAll opens n authenticated connections that last until ctx is done or closeAll is called. On
// error it also returns the connections opened so far.
func openAll(ctx context.Context, url string, n int) ([]*idleConn, error) {
	clients := make([]*idleConn, n)
	group, gctx := errgroup.WithContext(ctx)
	group.SetLimit(32)
	for i := range clients {
		group.Go(func() error {
			c, err := connect(gctx, url)
			if err != nil {
				return err
			}
			clients[i] = &idleConn{user: c, eose: make(chan struct{}, 1), done: make(chan struct{})}
			go clients[i].readLoop(ctx)
			return nil
		})
	}
	err := group.Wait()
	return slices.DeleteFunc(clients, func(c *idleConn) bool { return c == nil }), err
}

// subscribeAll opens one subscription per connection, each for the replies to a different note.
func subscribeAll(ctx context.Context, clients []*idleConn) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(32)
	for i, c := range clients {
		group.Go(func() error {
			filter := nostr.Filter{
				Kinds: []nostr.Kind{nostr.KindText},
				Tags:  []nostr.TagCondition{{Name: 'e', Values: []string{fmt.Sprintf("%064x", i)}}},
			}
			if err := c.Write(ctx, wire.AppendReq(nil, "live", filter)); err != nil {
				return err
			}
			select {
			case <-c.eose:
				return nil
			case <-c.done:
				return c.err
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}
	return group.Wait()
}

func closeAll(clients []*idleConn) {
	for _, c := range clients {
		c.Close()
	}
	for _, c := range clients {
		<-c.done
	}
}
