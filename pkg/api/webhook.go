package api

import (
	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// MaxWebhookNameLength is the maximum length of a webhook's name, in characters.
const MaxWebhookNameLength = 64

// WebhookRequest is the body of POST /api/webhooks.
type WebhookRequest struct {
	// Channel is the ID of a channel that the caller owns or administers.
	Channel string `json:"channel"`
	// Name is shown as the author of the webhook's messages.
	Name string `json:"name"`
}

// Webhook describes an incoming webhook. Times are in Unix seconds.
type Webhook struct {
	ID      uuid.UUID `json:"id"`
	Channel string    `json:"channel"`
	Name    string    `json:"name"`
	// Creator is the user whose permissions apply to the webhook's messages.
	Creator   nostr.PubKey `json:"creator"`
	CreatedAt int64        `json:"created_at"`
	// LastPostedAt is 0 if the webhook has never posted.
	LastPostedAt int64 `json:"last_posted_at"`
	// Paused is set while the channel is archived or the creator cannot post there as an admin.
	Paused bool `json:"paused"`
	// URL contains Secret. Both are set only in the response that creates the webhook.
	URL string `json:"url,omitempty"`
	// Secret also works as a Bearer token, and is the key of GitHub's signatures.
	Secret string `json:"secret,omitempty"`
}

// WebhookList is the response to GET /api/webhooks.
type WebhookList struct {
	// Webhooks is sorted oldest first.
	Webhooks []Webhook `json:"webhooks"`
}
