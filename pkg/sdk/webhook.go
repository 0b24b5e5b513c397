package sdk

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// WebhookName returns the name of the incoming webhook that posted an event, or "" if none did.
// Apiary rejects the tag that this relies on from any signer but itself.
func WebhookName(event *nostr.Event) string {
	name, _ := event.Tags.First(kind.WebhookTag)
	return name
}
