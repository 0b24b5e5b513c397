package api

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on events.
var (
	// PublishEvent publishes an event. A rejection is an error with the text of the OK message, except
	// that a conflict, such as a repeated reaction, gets status 200.
	PublishEvent = define[Verbatim[Submission], Published](Route{
		Pattern: "POST /events", Service: Gateway, Caller: Publisher, Scopes: []string{ScopeMessagesWrite, ScopeBot},
		MaxBody: FrameLimit, AcceptsIdempotencyKey: true,
	})
	// QueryEvents returns stored events. Plain filters run together, as in a REQ. The results of each
	// filter with extensions follow, in order.
	QueryEvents = define[Verbatim[[]Filter], Verbatim[[]Event]](Route{
		Pattern: "POST /query", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesRead},
		MaxBody: FrameLimit, ReadOnly: true, // no Compress, because a stored join request has its invite code
	})
	// CountEvents counts stored events (NIP-45).
	CountEvents = define[Verbatim[[]Filter], Count](Route{
		Pattern: "POST /count", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesRead},
		MaxBody: FrameLimit, ReadOnly: true,
	})
	// SearchText returns a page of full-text matches with highlighted snippets.
	SearchText = define[SearchRequest, SearchPage](Route{
		Pattern: "POST /search", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesRead},
		MaxBody: 16 << 10, ReadOnly: true, Compress: true,
	})
	// CompleteID returns the readable events whose IDs have a prefix.
	CompleteID = define[IDPrefix, IDList](Route{
		Pattern: "GET /api/ids/{prefix}", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesRead},
	})
)

// Event is the form of a signed event (NIP-01). Go programs decode one with package wire.
type Event struct {
	ID     nostr.ID     `json:"id"`
	PubKey nostr.PubKey `json:"pubkey"`
	// CreatedAt is in Unix seconds.
	CreatedAt int64      `json:"created_at"`
	Kind      nostr.Kind `json:"kind"`
	Tags      [][]string `json:"tags"`
	Content   string     `json:"content"`
	Sig       nostr.Sig  `json:"sig"`
}

// Submission is the form of an event to publish. With a bearer token, it needs only kind, tags and content. Any
// other caller must send all fields.
type Submission struct {
	ID     nostr.ID     `json:"id,omitzero"`
	PubKey nostr.PubKey `json:"pubkey,omitzero"`
	// CreatedAt is in Unix seconds. The relay dates a bearer token's message if it has none, or has an Idempotency-Key.
	CreatedAt int64      `json:"created_at,omitempty"`
	Kind      nostr.Kind `json:"kind"`
	Tags      [][]string `json:"tags"`
	Content   string     `json:"content"`
	Sig       nostr.Sig  `json:"sig,omitzero"`
}

// RawEvent is the JSON of a signed event.
type RawEvent = Verbatim[Event]

// Filter is a NIP-01 filter. POST /query also accepts the extensions in http-api.md.
type Filter map[string]any

// Published is the equivalent of an OK message.
type Published struct {
	EventID  nostr.ID `json:"event_id"`
	Accepted bool     `json:"accepted"`
	Message  string   `json:"message"`
}

// Count is a number of events.
type Count struct {
	Count uint64 `json:"count"`
	// HLL holds HyperLogLog registers in hex, if the filter allows them (NIP-45).
	HLL string `json:"hll,omitempty"`
}

// SearchRequest selects a page of matches.
type SearchRequest struct {
	// Query uses the syntax that search.md describes.
	Query string `json:"query"`
	// Prefix treats the last word as a prefix.
	Prefix bool `json:"prefix,omitempty"`
	// Sort is relevance, which is the default, or recent.
	Sort     string       `json:"sort,omitempty"`
	Kinds    []nostr.Kind `json:"kinds,omitempty"`
	Channels []string     `json:"channels,omitempty"`
	// Limit defaults to 20.
	Limit int `json:"limit,omitempty"`
	// Cursor is the previous page's NextCursor.
	Cursor string `json:"cursor,omitempty"`
}

// SearchPage is a page of matches.
type SearchPage struct {
	Hits []SearchHit `json:"hits"`
	// NextCursor is empty on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
	// AnyWord is true if no event has all of the query's words. Each hit then has at least one word.
	AnyWord bool `json:"any_word,omitempty"`
	// SearchedSince is set if the search stopped at its budget. Events from before this time, in Unix seconds,
	// have not been searched yet. NextCursor continues with them.
	SearchedSince int64 `json:"searched_since,omitempty"`
	// Reindexing is true while the search index is being rebuilt, as after a restore. Older matches may be missing.
	Reindexing bool `json:"reindexing,omitempty"`
	// InvalidFilters lists the query's has:, before: and after: filters whose value is not valid, such as
	// before:2026/01/31. The relay has searched for them as text.
	InvalidFilters []string `json:"invalid_filters,omitempty"`
}

// SearchHit is a matching event.
type SearchHit struct {
	Event RawEvent `json:"event"`
	// Edit is the event's latest edit, if it has one.
	Edit    RawEvent   `json:"edit,omitempty"`
	Snippet []Fragment `json:"snippet"`
}

// Fragment is a part of a snippet.
type Fragment struct {
	Text  string `json:"text"`
	Match bool   `json:"match,omitempty"`
}

// IDPrefix is the start of an event ID.
type IDPrefix struct {
	// Prefix consists of at least 8 lowercase hex digits.
	Prefix string `json:"-" path:"prefix"`
}

// IDList lists events.
type IDList struct {
	IDs []nostr.ID `json:"ids"`
}
