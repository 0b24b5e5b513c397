package api

import "github.com/apiary-relay/apiary/pkg/nostr"

// Operations for callers that have a credential and sign nothing.
var (
	// PostMessage posts a message in a channel. Names, mentions and replies also need the scope messages:read.
	PostMessage = define[MessageRequest, PostedMessage](Route{
		Pattern: "POST /api/messages", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesWrite},
		MaxBody: FrameLimit,
	})
	// CallMCP serves the Model Context Protocol over streamable HTTP, without sessions. Each tool makes
	// ordinary requests with the caller's credential.
	CallMCP = defineRaw[Stream, Stream](Route{
		Pattern: "POST /mcp", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesRead, ScopeMessagesWrite},
		MaxBody: 1 << 20, Consumes: "application/json", Produces: "application/json",
	})
)

// MessageRequest describes a message to post.
type MessageRequest struct {
	// Channel is a channel's ID or name.
	Channel string `json:"channel"`
	// Text is Markdown. The relay adds a p tag for each @Name in the text.
	Text string `json:"text"`
	// ReplyTo is the ID of a message in the channel.
	ReplyTo nostr.ID `json:"reply_to,omitzero"`
}

// PostedMessage identifies a new message.
type PostedMessage struct {
	ID nostr.ID `json:"id"`
}
