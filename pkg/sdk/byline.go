package sdk

import (
	"cmp"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Author returns the key that signed an event. If the relay signed for a person's assistant, Author
// returns that person.
func Author(event *nostr.Event) nostr.PubKey { return kind.AuthorOf(event) }

// SetByline sets Author, Webhook, Assistant and Workflow from the message's event.
func (m *Message) SetByline(event *nostr.Event) {
	m.Author = Author(event)
	switch by := kind.BylineOf(event); by.Mark {
	case kind.WebhookTag:
		m.Webhook = by.Name
	case kind.AssistantTag:
		m.Assistant = by.Name
	default:
		m.Workflow = by.Mark == kind.WorkflowTag
	}
}

// Label returns who to show as the message's author, such as "Vera", "[assistant] Vera", "[bot] Alerts" or
// "[workflow]". The mark comes first, so a webhook that is named "Vera" cannot pass for her, even in a label that is
// cut short. Users choose the names, so escape the result.
func (m *Message) Label() string { return m.LabelAs(cmp.Or(m.AuthorName, m.Author.String()[:8])) }

// ShortID returns the shortest form of the ID that the relay can complete: 8 hex digits, or all of a deleted message's.
func (m *Message) ShortID() string {
	if m.Deleted {
		return m.ID.String()
	}
	return m.ID.String()[:8]
}

// LabelAs is like Label, with another name for Author.
func (m *Message) LabelAs(author string) string {
	switch {
	case m.Deleted:
		return "[deleted message]"
	case m.Webhook != "":
		return "[bot] " + m.Webhook
	case m.Assistant != "":
		return "[assistant] " + author
	case m.Workflow:
		return "[workflow]"
	}
	return author
}
