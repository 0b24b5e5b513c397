package kind

import "github.com/apiary-relay/apiary/pkg/nostr"

// AssistantTag marks an event that the relay signed for a person's assistant. Its values are the name that
// the assistant gave itself, and the person's public key. Only the relay can name another key than the
// event's author.
const AssistantTag = "apiary:assistant"

// AssistantOf returns the name of the assistant that posted ev, or "", and the person that ev speaks for.
func AssistantOf(ev *nostr.Event) (name string, person nostr.PubKey) {
	for tag := range ev.Tags.All(AssistantTag) {
		if key, err := nostr.ParsePubKey(tag[len(tag)-1]); err == nil {
			return tag.Value(), key
		}
	}
	return "", ev.PubKey
}
