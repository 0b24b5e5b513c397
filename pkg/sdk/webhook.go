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

// Author returns the key that signed an event, or the person for whose assistant the relay signed it.
func Author(event *nostr.Event) nostr.PubKey {
	_, person := kind.AssistantOf(event)
	return person
}
