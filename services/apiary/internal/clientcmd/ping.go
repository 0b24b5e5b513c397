package clientcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// pingTTL is the lifetime of the event that Ping publishes (NIP-40).
const pingTTL = time.Minute

// RoundTrip holds the latencies that Ping measured, counted from sending the event.
type RoundTrip struct {
	// OK is the time until the relay acknowledged the event.
	OK time.Duration
	// Live is the time until a second connection received it.
	Live time.Duration
}

// Ping publishes a short-lived text note and waits for it on a second connection. It retries
// temporary rejections, such as those of a relay that is still starting, until ctx is done. Retries
// are reported to stderr.
func Ping(ctx context.Context, cfg client.Config, stderr io.Writer) (RoundTrip, error) {
	var trip RoundTrip
	err := retry(ctx, newBackoff(), stderr, func() (err error) {
		if trip, err = pingOnce(ctx, cfg); err == nil {
			return nil
		}
		if !isTemporaryRejection(err) {
			err = backoff.Permanent(err)
		}
		return &opError{"ping", cfg, err}
	})
	return trip, err
}

func pingOnce(ctx context.Context, cfg client.Config) (RoundTrip, error) {
	subscriber, err := dial(ctx, cfg)
	if err != nil {
		return RoundTrip{}, err
	}
	defer subscriber.Close()
	publisher, err := dial(ctx, cfg)
	if err != nil {
		return RoundTrip{}, err
	}
	defer publisher.Close()

	now := time.Now()
	event := &nostr.Event{
		Kind: nostr.KindText, CreatedAt: now.Unix(), Content: "ping " + strconv.FormatInt(now.UnixNano(), 10),
		Tags: nostr.Tags{{"expiration", strconv.FormatInt(now.Add(pingTTL).Unix(), 10)}},
	}
	if err := event.Sign(cfg.Key); err != nil {
		return RoundTrip{}, err
	}
	sub, err := subscriber.Subscribe(ctx, nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindText}, Authors: []nostr.PubKey{event.PubKey}, Limit: new(0),
	})
	if err != nil {
		return RoundTrip{}, fmt.Errorf("subscribe: %w", err)
	}
	sent := time.Now()
	if _, err := publisher.Publish(ctx, event); err != nil {
		return RoundTrip{}, fmt.Errorf("publish: %w", err)
	}
	acked := time.Since(sent)
	for {
		received, err := sub.Next(ctx)
		if err != nil {
			return RoundTrip{}, fmt.Errorf("receive: %w", err)
		}
		if received.ID == event.ID {
			return RoundTrip{OK: acked, Live: time.Since(sent)}, nil
		}
	}
}
