package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	// retryDelay is constant, so that client backoff does not inflate the measured pauses.
	retryDelay = 100 * time.Millisecond
	// okTimeout exceeds the time the relay takes to report that it cannot commit.
	okTimeout = 20 * time.Second
)

// publisher sends events and reconnects when needed. It is safe for concurrent use.
type publisher struct {
	load *Load
	key  *nostr.SecretKey

	mu   sync.Mutex // guards the fields below; held while dialing
	next int        // index of the next gateway to try
	conn *client.Client
}

// publish sends an event until it is accepted, permanently rejected, or ctx is done.
func (p *publisher) publish(ctx context.Context, event *nostr.Event) error {
	for {
		err := p.tryPublish(ctx, event)
		if err == nil {
			return nil
		}
		rejected, ok := errors.AsType[*client.RejectedError](err)
		permanent := ok && !rejected.Temporary() && !errors.Is(err, client.ErrAuth)
		if permanent || !lifecycle.Sleep(ctx, retryDelay) {
			return fmt.Errorf("publish kind %d: %w", event.Kind, errors.Join(err, ctx.Err()))
		}
	}
}

func (p *publisher) tryPublish(ctx context.Context, event *nostr.Event) error {
	conn, err := p.connection(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, okTimeout)
	defer cancel()
	_, err = conn.Publish(ctx, event)
	return err
}

// connection returns the current connection, or dials the next gateway if it has ended.
func (p *publisher) connection(ctx context.Context) (*client.Client, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		select {
		case <-p.conn.Done():
			p.conn.Close()
			p.conn = nil
		default:
			return p.conn, nil
		}
	}
	gateway := p.load.cfg.Gateways[p.next%len(p.load.cfg.Gateways)]
	p.next++
	conn, err := p.load.dial(ctx, gateway, p.key)
	if err != nil {
		return nil, err
	}
	p.conn = client.New(ctx, conn)
	return p.conn, nil
}

func (p *publisher) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		p.conn.Close()
		p.conn = nil
	}
}
