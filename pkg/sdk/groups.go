package sdk

import (
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// MentionGroups tags groups in an unsigned event, which notifies their members, and returns the
// event. A handle may start with "@".
func MentionGroups(event *nostr.Event, handles ...string) *nostr.Event {
	for _, handle := range handles {
		event.Tags = append(event.Tags, nostr.Tag{api.GroupTag, strings.TrimPrefix(handle, "@")})
	}
	return event
}
