package sdk

import (
	"context"
	"net/http"
	"net/url"

	"github.com/apiary-relay/apiary/pkg/readstate"
)

// Unread summarizes what the user has not read, in all channels or in up to 100 given ones.
func (c *Client) Unread(ctx context.Context, channels ...string) (summary readstate.Summary, err error) {
	path := "/api/unread"
	if len(channels) > 0 {
		path += "?" + url.Values{"channel": channels}.Encode()
	}
	err = c.Call(ctx, http.MethodGet, path, nil, &summary)
	return summary, err
}

// Mark moves up to 100 of the user's read positions, and returns what remains unread in their
// channels. It skips marks that refer to anything missing or hidden. The user's other devices receive
// a nostr.KindReadPositions event.
func (c *Client) Mark(ctx context.Context, marks ...readstate.Mark) (summary readstate.Summary, err error) {
	err = c.Call(ctx, http.MethodPost, "/api/read", readstate.Update{Marks: marks}, &summary)
	return summary, err
}

// Timeline returns a page of a channel or thread in arrival order, which is the order of read
// positions. It returns ErrNotFound if the channel or the anchor is missing or hidden.
func (c *Client) Timeline(ctx context.Context, request readstate.PageRequest) (page readstate.Page[Event], err error) {
	err = c.read(ctx, "/api/history", request, &page)
	return page, err
}
