package clientcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// Query prints the stored events that match filter. JSON output keeps the relay's order, which is
// newest first. Text output is oldest first.
func Query(ctx context.Context, cfg client.Config, filter nostr.Filter, out Output) error {
	events, err := fetch(ctx, cfg, filter)
	if err != nil {
		return &opError{"query", cfg, err}
	}
	if len(events) == 0 {
		fmt.Fprintln(out.Stderr, "no matching events are visible to this key")
	}
	if !out.JSON {
		sortChronologically(events)
	}
	for _, event := range events {
		if err := out.print(event, time.Now()); err != nil {
			return err
		}
	}
	return nil
}

// Find returns the event with the given ID. A missing event and an inaccessible one yield the same
// error.
func Find(ctx context.Context, cfg client.Config, id nostr.ID) (*nostr.Event, error) {
	events, err := fetch(ctx, cfg, nostr.Filter{IDs: []nostr.ID{id}})
	if err != nil {
		return nil, &opError{"look up event", cfg, err}
	}
	if len(events) == 0 {
		return nil, fmt.Errorf("event %s does not exist or is not visible to %s", id, cfg.Key.PubKey())
	}
	return events[0].Event, nil
}

// fetch runs one query on a new connection.
func fetch(ctx context.Context, cfg client.Config, filter nostr.Filter) ([]client.Event, error) {
	relay, err := open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer relay.Close()
	events, err := relay.Query(ctx, filter)
	return slices.DeleteFunc(events, func(e client.Event) bool { return !matches(&filter, e.Event) }), err
}
