package kind

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Byline says who an event is from. The relay writes it into an event's tags, because readers
// receive nothing but the event. A client cannot name anyone but itself in those tags.
type Byline struct {
	// Mark is WebhookTag, WorkflowTag, or AssistantTag, which also stands for an API token. It is empty for an event
	// from a person or an agent.
	Mark string
	// Name is the name that an assistant or a webhook was given. It proves nothing.
	Name string
	// Person is the key with whose permissions the event was posted. A workflow's reaction does not name its
	// owner, and has the relay's key here.
	Person nostr.PubKey
}

// BylineOf returns who an event is from.
func BylineOf(ev *nostr.Event) Byline {
	for tag := range ev.Tags.All(WebhookTag) {
		return Byline{Mark: WebhookTag, Name: tag.Value(), Person: keyOr(tag[len(tag)-1], ev.PubKey)}
	}
	for tag := range ev.Tags.All(AssistantTag) {
		return Byline{Mark: AssistantTag, Name: tag.Value(), Person: keyOr(tag[len(tag)-1], ev.PubKey)}
	}
	if Of(ev.Kind).Triggers && ev.Tags.Count(WorkflowTag) > 0 { // anyone can set it on other kinds
		owner, _ := ev.Tags.First("p")
		return Byline{Mark: WorkflowTag, Person: keyOr(owner, ev.PubKey)}
	}
	return Byline{Person: ev.PubKey}
}

func keyOr(text string, fallback nostr.PubKey) nostr.PubKey {
	if key, err := nostr.ParsePubKey(text); err == nil {
		return key
	}
	return fallback
}

// AuthorOf returns the key that signed an event, or the person for whose assistant the relay signed it.
func AuthorOf(ev *nostr.Event) nostr.PubKey {
	if by := BylineOf(ev); by.Mark == AssistantTag {
		return by.Person
	}
	return ev.PubKey
}
