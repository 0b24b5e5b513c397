package position

import "github.com/apiary-relay/apiary/pkg/nostr"

// Key identifies an event for deduplication. It includes the community because a client may publish
// the same event to several.
type Key struct {
	Community int64
	ID        nostr.ID
	// DueAt distinguishes a reminder's two deliveries: when it is stored (0) and when it is due.
	DueAt int64
}
