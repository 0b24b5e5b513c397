// Package webhook defines the JSON of /api/webhooks, which manages a channel's incoming webhooks.
// An incoming webhook is a URL that turns requests from Slack clients, Alertmanager, Grafana and
// GitHub into messages.
package webhook

import (
	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// MaxNameLength is the maximum length of a webhook's name, in characters.
const MaxNameLength = 64

// Request is the body of POST /api/webhooks.
type Request struct {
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

// List is the response to GET /api/webhooks.
type List struct {
	// Webhooks is sorted oldest first.
	Webhooks []Webhook `json:"webhooks"`
}
