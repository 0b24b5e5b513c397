package sdk

import (
	"cmp"
	"slices"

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
