package sdk

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// generalStatus is the d tag of the status that chat apps show (NIP-38).
const generalStatus = "general"

// Status is a user's description of their availability (kind 30315), such as "On vacation".
type Status struct {
	Text string `json:"text"`
	// Emoji is a Unicode emoji, or a custom emoji as :name:.
	Emoji string `json:"emoji,omitempty"`
	// Until is when the status expires, or zero if it does not expire.
	Until time.Time `json:"until,omitzero"`
}

func statusFilter(users ...nostr.PubKey) nostr.Filter {
	filter := Tagged('d', []string{generalStatus}, nostr.KindUserStatus)
	filter.Authors = users
	return filter
}

// Statuses returns the status of each user. It is zero for a user who has none.
func (c *Client) Statuses(ctx context.Context, users ...nostr.PubKey) (map[nostr.PubKey]Status, error) {
	statuses := map[nostr.PubKey]Status{}
	for chunk := range slices.Chunk(users, pageSize) {
		events, err := c.Query(ctx, statusFilter(chunk...))
		if err != nil {
			return nil, err
		}
		for _, event := range events {
			status := Status{Text: event.Content}
			status.Emoji, _ = event.Tags.First("emoji")
			if at, ok := event.Expiration(); ok {
				status.Until = time.Unix(at, 0)
			}
			statuses[event.PubKey] = status
		}
	}
	return statuses, nil
}

// SetStatus replaces the user's status. The zero Status clears it.
func (c *Client) SetStatus(ctx context.Context, status Status) (Receipt, error) {
	event := &nostr.Event{Kind: nostr.KindUserStatus, Tags: nostr.Tags{{"d", generalStatus}}, Content: status.Text}
	if status.Emoji != "" {
		// A custom emoji's URL follows its code, so that readers need not load the community's emoji.
		used := &nostr.Event{Content: status.Emoji}
		if err := c.TagEmoji(ctx, used); err != nil {
			return Receipt{}, err
		}
		tag := nostr.Tag{"emoji", status.Emoji}
		if len(used.Tags) == 1 {
			tag = append(tag, used.Tags[0][2])
		}
		event.Tags = append(event.Tags, tag)
	}
	if !status.Until.IsZero() {
		event.Tags = append(event.Tags, nostr.Tag{"expiration", strconv.FormatInt(status.Until.Unix(), 10)})
	}
	return c.supersede(ctx, statusFilter(c.PubKey()), event)
}
