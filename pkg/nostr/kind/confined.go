package kind

import "github.com/apiary-relay/apiary/pkg/nostr"

// Confinable returns the public kinds whose events the relay can confine to some keys, because they refer to an event
// with fewer readers. Such an event's own fields do not show that.
func Confinable() []nostr.Kind { return append(Answers(), nostr.KindDeletion) }

// ConfinedTo returns the audience that has only the given 32-byte keys.
func ConfinedTo(readers [][]byte) Audience {
	keys := make(map[nostr.PubKey]struct{}, len(readers))
	for _, key := range readers {
		if len(key) == len(nostr.PubKey{}) {
			keys[nostr.PubKey(key)] = struct{}{}
		}
	}
	return Audience{keys: keys}
}
