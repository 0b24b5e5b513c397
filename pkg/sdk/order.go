package sdk

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// maxDepth is the longest chain of references that affects sorting.
const maxDepth = 100

// SortChronologically sorts events oldest first. Within one second, a reply, reaction or edit
// follows the event it refers to.
func SortChronologically(events []Event) {
	byID := make(map[nostr.ID]*nostr.Event, len(events))
	for _, e := range events {
		byID[e.ID] = e.Event
	}
	depths := make(map[nostr.ID]int, len(events))
	for _, e := range events {
		depths[e.ID] = referenceDepth(e.Event, byID)
	}
	slices.SortStableFunc(events, func(a, b Event) int {
		return cmp.Or(cmp.Compare(a.CreatedAt, b.CreatedAt), cmp.Compare(depths[a.ID], depths[b.ID]))
	})
}

// referenceDepth counts the event's ancestors that have the same timestamp.
func referenceDepth(event *nostr.Event, byID map[nostr.ID]*nostr.Event) (depth int) {
	for depth < maxDepth {
		var parent *nostr.Event
		for tag := range event.Tags.All("e") {
			id, err := nostr.ParseID(tag.Value())
			if target := byID[id]; err == nil && target != nil && target.CreatedAt == event.CreatedAt {
				parent = target // a reply's last e tag is its parent
			}
		}
		if parent == nil {
			return depth
		}
		event = parent
		depth++
	}
	return depth
}

func (c *Client) nextMessageTime() int64 {
	c.orderLock.Lock()
	defer c.orderLock.Unlock()
	c.lastMessageAt = nostr.NextMessageTime(c.lastMessageAt, time.Now().Unix())
	return c.lastMessageAt
}

// ResumeOrder makes the Client date its messages after those that the user has just sent. A program that runs once
// for each message needs it to keep a burst in order. It ignores a failure, which must not stop a message.
func (c *Client) ResumeOrder(ctx context.Context) {
	if _, err := c.transport(ctx, false); err != nil { // the short timeout must not cancel a login
		return
	}
	ctx, cancel := context.WithTimeout(ctx, nostr.MaxMessageLead*time.Second) // any lead has passed by then
	defer cancel()
	now := time.Now().Unix()
	recent, _ := c.Query(ctx, nostr.Filter{
		Authors: []nostr.PubKey{c.PubKey()}, Kinds: messageKinds,
		Since: &now, Until: new(now + nostr.MaxMessageLead), Limit: new(1),
	})
	for _, message := range recent {
		c.dateAfter(message)
	}
}

// dateAfter makes the Client date its next message after this one.
func (c *Client) dateAfter(message Event) {
	c.orderLock.Lock()
	defer c.orderLock.Unlock()
	c.lastMessageAt = max(c.lastMessageAt, message.CreatedAt)
}
