package api

import "github.com/apiary-relay/apiary/pkg/nostr"

// Operations for callers that have a credential and sign nothing.
var (
	// PostMessage posts a message in a channel.
	PostMessage = define[MessageRequest, PostedMessage](Route{
		Pattern: "POST /api/messages", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesWrite},
		MaxBody: FrameLimit,
	})
)

// MessageRequest describes a message to post.
type MessageRequest struct {
	// Channel is a channel's ID or name.
	Channel string `json:"channel"`
	// Text is Markdown. The relay tags those whom it mentions as @Name.
	Text string `json:"text"`
	// ReplyTo is the ID of a message in the channel.
	ReplyTo nostr.ID `json:"reply_to,omitzero"`
}

// PostedMessage identifies a new message.
type PostedMessage struct {
	ID nostr.ID `json:"id"`
}
