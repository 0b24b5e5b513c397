package api

import (
	"uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on incoming webhooks. An incoming webhook is a URL that turns requests from Slack clients,
// Alertmanager, Grafana and GitHub into messages. A hidden channel or webhook is reported as missing.
var (
	// CreateWebhook creates a URL that posts to a channel that the caller administers.
	CreateWebhook = define[WebhookRequest, Webhook](Route{
		Pattern: "POST /api/webhooks", Service: Workflow, Caller: Member, MaxBody: 4 << 10,
	})
	// ListWebhooks lists a channel's webhooks. The caller must administer the channel or the community. Without a
	// channel, it lists all webhooks for an owner or admin of the community, 200 at a time.
	ListWebhooks = define[WebhookQuery, WebhookList](Route{
		Pattern: "GET /api/webhooks", Service: Workflow, Caller: Member,
	})
	// RevokeWebhook deletes a webhook immediately and keeps its messages. The caller must administer its channel or
	// the community, and need not be able to read the channel.
	RevokeWebhook = define[WebhookRef, Empty](Route{
		Pattern: "DELETE /api/webhooks/{id}", Service: Workflow, Caller: Member,
	})

	// RotateWebhook replaces a webhook's secret, and keeps its threads. The caller must administer the channel, and
	// becomes the creator unless that is a bot. For a bot's webhook, an admin of the community who can read the channel
	// will do. A session needs a recent sign-in.
	RotateWebhook = define[WebhookRef, Webhook](Route{
		Pattern: "POST /api/webhooks/{id}/secret", Service: Workflow, Caller: Member,
	})

	// PostWebhook posts a message. The secret, or a signature with it, is in a header.
	PostWebhook = defineRaw[Stream, Stream](Route{
		Pattern: "POST /webhooks/{id}", Service: Workflow, Caller: SecretHolder, Produces: "text/plain",
		Consumes: "application/json", AcceptsIdempotencyKey: true,
	})
	// PostWebhookWithSecret posts a message with the secret in the URL, as for Slack.
	PostWebhookWithSecret = defineRaw[Stream, Stream](Route{
		Pattern: "POST /webhooks/{id}/{secret}", Service: Workflow, Caller: SecretHolder, Produces: "text/plain",
		Consumes: "application/json", AcceptsIdempotencyKey: true,
	})
	// PostMattermostWebhook posts a message whose text is Markdown, as for Mattermost. Its senders add /hooks/ and
	// the secret to a base URL.
	PostMattermostWebhook = defineRaw[Stream, Stream](Route{
		Pattern: "POST /webhooks/{id}/hooks/{secret}", Service: Workflow, Caller: SecretHolder, Produces: "text/plain",
		Consumes: "application/json", AcceptsIdempotencyKey: true,
	})
)

// MaxWebhookNameLength is the maximum length of a webhook's name, in characters.
const MaxWebhookNameLength = 64

// WebhookRequest describes a webhook to create.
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
	// ChannelName is set only in lists.
	ChannelName string `json:"channel_name,omitempty"`
	// Hidden is set if the caller cannot read the channel. Then only ID, Creator and IssuedBy have values.
	Hidden bool   `json:"hidden,omitempty"`
	Name   string `json:"name"`
	// Creator is the user or bot whose permissions apply to the webhook's messages.
	Creator   nostr.PubKey `json:"creator"`
	CreatedAt int64        `json:"created_at"`
	// IssuedBy is the person who received the secret of a bot's webhook.
	IssuedBy nostr.PubKey `json:"issued_by,omitzero"`
	// LastPostedAt is 0 if the webhook has never posted.
	LastPostedAt int64 `json:"last_posted_at"`
	// LastProblem says why the latest request that failed was refused, or what its message lost. A
	// later success does not clear it.
	LastProblem string `json:"last_problem,omitempty"`
	// LastProblemAt is 0 if there has been no problem.
	LastProblemAt int64 `json:"last_problem_at,omitempty"`
	// Paused is set while the channel is archived or the creator cannot post there as an admin.
	Paused bool `json:"paused"`
	// URL contains Secret. Both are set only in the response that creates the webhook or rotates its secret.
	URL string `json:"url,omitempty"`
	// Secret also works as a Bearer token, and is the key of GitHub's signatures.
	Secret string `json:"secret,omitempty"`
}

// WebhookQuery selects a channel's webhooks, or a page of the community's.
type WebhookQuery struct {
	Channel string `json:"-" query:"channel"`
	// After is Next of the previous page.
	After uuid.UUID `json:"-" query:"after"`
}

// WebhookRef selects a webhook.
type WebhookRef struct {
	ID uuid.UUID `json:"-" path:"id"`
}

// WebhookList lists webhooks.
type WebhookList struct {
	// Webhooks is sorted oldest first for a channel, and by ID for the community.
	Webhooks []Webhook `json:"webhooks"`
	// Next is set if more webhooks may follow.
	Next uuid.UUID `json:"next,omitzero"`
}
