package clientcmd

import (
	"context"
	"io"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// Publish signs and publishes an event and returns the message of the relay's OK, which is usually
// empty. It retries temporary failures until ctx is done and reports each retry to stderr.
func Publish(ctx context.Context, cfg client.Config, event *nostr.Event, stderr io.Writer) (string, error) {
	if event.CreatedAt == 0 {
		event.CreatedAt = time.Now().Unix()
	}
	if err := event.Sign(cfg.Key); err != nil {
		return "", err
	}
	var message string
	err := retry(ctx, newBackoff(), stderr, func() (err error) {
		if message, err = publishOnce(ctx, cfg, event); err != nil {
			return &opError{"publish", cfg, err}
		}
		return nil
	})
	return message, err
}

func publishOnce(ctx context.Context, cfg client.Config, event *nostr.Event) (string, error) {
	relay, err := open(ctx, cfg)
	if err != nil {
		return "", err
	}
	defer relay.Close()
	return relay.Publish(ctx, event)
}
