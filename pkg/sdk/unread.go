package sdk

import (
	"context"
	"errors"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// TimelinePage is an [api.HistoryPage] with verified events.
type TimelinePage struct {
	Messages     []Event             `json:"messages"`
	Placeholders []api.Placeholder   `json:"placeholders"`
	Threads      []api.ThreadSummary `json:"threads"`
	Related      []Event             `json:"related"`
	HasOlder     bool                `json:"has_older"`
	HasNewer     bool                `json:"has_newer"`
}

// Timeline returns a page of a channel or thread in arrival order, which is the order of read
// positions. It returns ErrNotFound if the channel or the anchor is missing or hidden.
func (c *Client) Timeline(ctx context.Context, request api.HistoryRequest) (page TimelinePage, err error) {
	encoded, err := api.GetHistory.Route.Encode(request)
	if err == nil {
		err = c.Send(ctx, encoded, &page)
	}
	return page, err
}

// UnreadMessages returns up to limit (at most 100) messages of a timeline, starting with the first
// unread one. An edit that mentions the user is listed as a message. It does not mark them read.
func (c *Client) UnreadMessages(ctx context.Context, in api.Timeline, limit int) ([]Message, error) {
	summary, err := api.GetUnread.Call(ctx, c, api.UnreadQuery{Channels: []string{in.Channel}})
	timelines := slices.Concat(summary.Channels, summary.Threads)
	i := slices.IndexFunc(timelines, func(u api.Unread) bool { return u.Timeline == in })
	if i < 0 {
		return nil, err
	}
	return c.MessagesOf(ctx, timelines[i], limit)
}

// MessagesOf is like UnreadMessages for an entry of an [api.UnreadSummary].
func (c *Client) MessagesOf(ctx context.Context, unread api.Unread, limit int) ([]Message, error) {
	first := unread.First
	page, err := c.Timeline(ctx, api.HistoryRequest{
		Timeline: unread.Timeline, Around: first, Limit: 2 * limit,
		Kinds: append(api.MessageKinds(), nostr.KindMessageEdit),
	})
	if err != nil {
		return nil, err
	}
	events := page.Messages[max(slices.IndexFunc(page.Messages, func(e Event) bool { return e.ID == first }), 0):]
	events = slices.DeleteFunc(events, func(e Event) bool {
		return e.Kind == nostr.KindMessageEdit && e.ID != first && !slices.Contains(unread.MentionIDs, e.ID)
	})
	return c.render(ctx, events[:min(limit, len(events))])
}

// ThreadOf returns the timeline of the thread that a channel message starts or replies in, or
// ErrNotFound.
func (c *Client) ThreadOf(ctx context.Context, message *nostr.Event) (api.Timeline, error) {
	channel, ok := message.Channel()
	if !ok {
		return api.Timeline{}, c.notFound("channel message", message.ID)
	}
	oldest, err := c.oldestAncestor(ctx, message)
	if err != nil {
		return api.Timeline{}, err
	}
	return api.Timeline{Channel: channel, Thread: threadRoot(oldest)}, nil
}

// oldestAncestor follows a message's tags until it reaches the root of the thread, or the next message is gone.
func (c *Client) oldestAncestor(ctx context.Context, message *nostr.Event) (*nostr.Event, error) {
	for !Parent(message).IsZero() {
		ancestor, err := c.Event(ctx, threadRoot(message))
		if errors.Is(err, ErrNotFound) {
			break
		} else if err != nil {
			return nil, err
		}
		message = ancestor.Event
	}
	return message, nil
}
