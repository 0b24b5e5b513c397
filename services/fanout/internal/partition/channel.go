package partition

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// withChannelTag returns e, or a copy with an added h tag, so that it matches #h filters for its
// channel. Reactions, deletions and channel state events may lack the tag.
func withChannelTag(e *nostr.Event, channel string) *nostr.Event {
	if h, _ := e.Channel(); channel == "" || h == channel {
		return e
	}
	tagged := *e
	tagged.Tags = append(slices.Clip(e.Tags), nostr.Tag{"h", channel})
	return &tagged
}
