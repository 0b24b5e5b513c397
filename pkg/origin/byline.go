package origin

import (
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// MaxDepth is the maximum number of workflow runs in a chain.
const MaxDepth = 3

// Byline is the public part of an origin's last step. The relay writes it into an event's tags, because readers
// receive nothing but the event. A client cannot name anyone but itself in those tags.
type Byline struct {
	// Means is Assistant, which also stands for an API token, or Webhook, Workflow or Key. An agent has its own key.
	Means Means
	// Name is the name that an assistant or a webhook was given. It proves nothing.
	Name string
	// Person is the key with whose permissions the event was posted. A workflow's reaction does not name its
	// owner, and has the relay's key here.
	Person nostr.PubKey
}

// BylineOf returns who an event is from.
func BylineOf(ev *nostr.Event) Byline {
	for tag := range ev.Tags.All(kind.WebhookTag) {
		return Byline{Means: Webhook, Name: tag.Value(), Person: keyOr(tag[len(tag)-1], ev.PubKey)}
	}
	for tag := range ev.Tags.All(kind.AssistantTag) {
		return Byline{Means: Assistant, Name: tag.Value(), Person: keyOr(tag[len(tag)-1], ev.PubKey)}
	}
	if kind.Of(ev.Kind).Triggers && ev.Tags.Count(kind.WorkflowTag) > 0 { // anyone can set it on other kinds
		owner, _ := ev.Tags.First("p")
		return Byline{Means: Workflow, Person: keyOr(owner, ev.PubKey)}
	}
	return Byline{Means: Key, Person: ev.PubKey}
}

func keyOr(text string, fallback nostr.PubKey) nostr.PubKey {
	if key, err := nostr.ParsePubKey(text); err == nil {
		return key
	}
	return fallback
}

// AtDepth adds unknown runs to the start of o, which must not be empty, until it has depth runs or MaxDepth.
func (o Origin) AtDepth(depth int) Origin {
	for range min(depth, MaxDepth) - len(o.Filter(Workflow)) {
		o = New(Step{Means: Workflow}) + " " + o
	}
	return o
}

// fromTags returns as much of an origin as ev's tags tell.
func fromTags(ev *nostr.Event) Origin {
	by := BylineOf(ev)
	step := Step{Means: by.Means, Person: by.Person}
	for tag := range ev.Tags.All(kind.WorkflowTag) {
		if by.Means == Workflow && len(tag) == 5 {
			step.Credential = tag[1]
			step.Instance = tag[2]
			depth, _ := strconv.Atoi(tag[4]) // the relay wrote it
			return New(step).AtDepth(depth)
		}
	}
	return New(step)
}
