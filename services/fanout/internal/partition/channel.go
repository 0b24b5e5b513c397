package partition

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// withChannelTag returns e, or a copy with an added h tag, so that it matches #h filters for its
// channel. Reactions and deletions inherit their target's channel and may lack the tag. Channel
// state events are left unchanged, consistent with stored queries.
func withChannelTag(e *nostr.Event, channel string) *nostr.Event {
	if h, _ := e.Channel(); channel == "" || h == channel || kind.Of(e.Kind).Scope == kind.State {
		return e
	}
	tagged := *e
	tagged.Tags = append(slices.Clip(e.Tags), nostr.Tag{"h", channel})
	return &tagged
}
