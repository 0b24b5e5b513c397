package api

import (
	"errors"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations for callers that have a credential and sign nothing.
var (
	// PostMessage posts a message in a channel. A channel's name and a reply also need the scope messages:read.
	PostMessage = define[MessageRequest, PostedMessage](Route{
		Pattern: "POST /api/messages", Service: Ingest, Caller: Member, Scopes: []string{ScopeMessagesWrite, ScopeBot},
		MaxBody: 512 << 10, RateLimit: StoredEvents, AcceptsIdempotencyKey: true,
	})
	// CallMCP serves the Model Context Protocol over streamable HTTP, without sessions. Each tool makes
	// ordinary requests with the caller's credential.
	CallMCP = defineRaw[Stream, Stream](Route{
		Pattern: "POST /mcp", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesRead, ScopeMessagesWrite},
		MaxBody: 1 << 20, Consumes: "application/json", Produces: "application/json",
	})
)

const (
	// IdempotencyKeyHeader has a value that a request shares with its retries, so that they post one message.
	IdempotencyKeyHeader = "Idempotency-Key"
	// IdempotencyWindow is how long the relay remembers that value. GitHub can redeliver for three days.
	IdempotencyWindow = 72 * time.Hour
)

// MessageRequest describes a message to post.
type MessageRequest struct {
	// Channel is a channel's ID or name. Prefer the ID, because anyone can give the name to another channel.
	Channel string `json:"channel"`
	// Text is Markdown. The relay adds a tag for each @Name, @group, @channel and @here in the text.
	Text string `json:"text"`
	// ReplyTo is the ID of a message in the channel. The new message joins its thread, and mentions its author.
	ReplyTo nostr.ID `json:"reply_to,omitzero"`
}

// Validate checks that the request has a destination and text.
func (r *MessageRequest) Validate() error {
	if r.Channel == "" && r.ReplyTo.IsZero() {
		return errors.New("channel is required; give the channel's ID")
	}
	if strings.TrimSpace(r.Text) == "" {
		return errors.New("text is empty; give the message's text, or attach a file with POST /events")
	}
	return nil
}

// PostedMessage identifies a new message.
type PostedMessage struct {
	ID nostr.ID `json:"id"`
}
