package sdk

import (
	"context"
	"net/http"
	"net/url"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// CreateWebhook creates a URL that posts to a channel, which the user must own or administer. The
// result's URL and Secret cannot be retrieved later.
func (c *Client) CreateWebhook(ctx context.Context, channel, name string) (created api.Webhook, err error) {
	err = c.Call(ctx, http.MethodPost, "/api/webhooks", api.WebhookRequest{Channel: channel, Name: name}, &created)
	return created, err
}

// Webhooks returns the incoming webhooks of a channel that the user owns or administers, oldest
// first.
func (c *Client) Webhooks(ctx context.Context, channel string) ([]api.Webhook, error) {
	var list api.WebhookList
	err := c.Call(ctx, http.MethodGet, "/api/webhooks?channel="+url.QueryEscape(channel), nil, &list)
	return list.Webhooks, err
}

// RevokeWebhook deletes a webhook immediately and keeps its messages. Any owner or admin of its
// channel or of the community may call it.
func (c *Client) RevokeWebhook(ctx context.Context, id uuid.UUID) error {
	return c.Call(ctx, http.MethodDelete, "/api/webhooks/"+id.String(), nil, &struct{}{})
}

// WebhookName returns the name of the incoming webhook that posted an event, or "" if none did.
// Apiary rejects the tag that this relies on from any signer but itself.
func WebhookName(event *nostr.Event) string {
	name, _ := event.Tags.First(kind.WebhookTag)
	return name
}
