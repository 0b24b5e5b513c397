// Package clientcmd implements the "apiary client" commands on top of pkg/nostr/client. It adds
// retries, reconnection, event builders and terminal output.
//
// The relay is not trusted. Its text passes through Printable before it reaches the terminal, and
// events that do not match the filter are dropped.
package clientcmd

import (
	"context"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// dialTimeout limits one connection attempt, including authentication.
const dialTimeout = 15 * time.Second

// transport is the part of the client API that works over both WebSocket and HTTP.
type transport interface {
	Publish(ctx context.Context, event *nostr.Event) (string, error)
	Query(ctx context.Context, filters ...nostr.Filter) ([]client.Event, error)
	Close()
}

// open returns the transport that the URL's scheme selects.
func open(ctx context.Context, cfg client.Config) (transport, error) {
	if isHTTP(cfg) {
		return client.NewHTTP(cfg), nil
	}
	return dial(ctx, cfg)
}

func isHTTP(cfg client.Config) bool { return strings.HasPrefix(cfg.URL, "http") }

// socket is a WebSocket client whose Close performs the closing handshake.
type socket struct{ *client.Client }

func (s socket) Close() { _ = s.Shutdown() }

func dial(ctx context.Context, cfg client.Config) (socket, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := client.Connect(ctx, cfg)
	return socket{c}, err
}

// location describes where the relay is, for messages.
func location(cfg client.Config) string {
	if cfg.Addr != "" {
		return cfg.URL + " at " + cfg.Addr
	}
	return cfg.URL
}
