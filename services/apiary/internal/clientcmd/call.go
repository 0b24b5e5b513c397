package clientcmd

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// Call sends a signed HTTP request without a body and decodes the JSON response into result. op
// names the operation in errors.
func Call(ctx context.Context, cfg client.Config, op, method, path string, result any) error {
	relay := client.NewHTTP(cfg)
	defer relay.Close()
	if err := relay.Call(ctx, method, path, nil, result); err != nil {
		return &opError{op, cfg, err}
	}
	return nil
}

// Workflows returns the definitions in a channel, or in all readable channels if channel is empty.
func Workflows(ctx context.Context, cfg client.Config, channel string) ([]client.Event, error) {
	filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindWorkflow}}
	if channel != "" {
		filter.Tags = []nostr.TagCondition{{Name: 'h', Values: []string{channel}}}
	}
	relay := client.NewHTTP(cfg)
	defer relay.Close()
	events, err := relay.Query(ctx, filter)
	if err != nil {
		return nil, &opError{"list workflows", cfg, err}
	}
	return events, nil
}
