package sdk

import (
	"context"
	"errors"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// A filter matches the events in a system channel (NIP-CL) only if it names that channel. An event's ID is not enough.

// latestInSystemChannels is like latest for the user's first page of system channels.
func (c *Client) latestInSystemChannels(ctx context.Context, filter nostr.Filter) (_ Event, found bool, err error) {
	channels, err := c.Query(ctx, Tagged('t', []string{"system"}, nostr.KindChannelMetadata))
	if errors.Is(err, ErrDenied) { // a token need not have the scope
		return Event{}, false, nil
	}
	if len(channels) == 0 {
		return Event{}, false, err
	}
	return c.latest(ctx, inChannels(filter, convert(channels, func(e Event) string { return e.DTag() })...))
}

func inChannels(filter nostr.Filter, channels ...string) nostr.Filter {
	filter.Tags = append(slices.Clip(filter.Tags), nostr.TagCondition{Name: 'h', Values: channels})
	return filter
}

// referringTo returns a filter for the events of the given kinds that have the ID of one of the targets in an e tag.
// If all targets are messages in one channel, it names that channel.
func referringTo(targets []*nostr.Event, kinds ...nostr.Kind) nostr.Filter {
	filter := Tagged('e', convert(targets, func(e *nostr.Event) string { return e.ID.String() }), kinds...)
	channel, _ := targets[0].Channel()
	isElsewhere := func(e *nostr.Event) bool { return !kind.IsMessage(e.Kind) || !e.Tags.Has("h", channel) }
	if slices.ContainsFunc(targets, isElsewhere) {
		return filter
	}
	return inChannels(filter, channel)
}
