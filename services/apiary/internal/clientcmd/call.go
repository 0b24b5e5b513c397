package clientcmd

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// Call sends a signed HTTP request without a body and decodes the JSON response into result. op
// names the operation in errors.
func Call(ctx context.Context, cfg client.Config, op, method, path string, result any) error {
	relay := client.NewHTTP(cfg)
	defer relay.Close()
	var body []byte
	if method == http.MethodPost {
		body = []byte{} // a POST's token must have a payload tag even if the body is empty
	}
	err := relay.Call(ctx, method, path, body, result)
	// The gateway's 404 for an unknown host is a bare "not found". Others name the missing resource.
	if rejected, ok := errors.AsType[*client.RejectedError](err); ok && strings.HasSuffix(rejected.Message, " not found") {
		err = errors.New(rejected.Message)
	}
	if err != nil {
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
