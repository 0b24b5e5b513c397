package origin

import (
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// MaxDepth is the maximum number of workflow runs in a chain.
const MaxDepth = 3

// AtDepth adds unknown runs to the start of o, which must not be empty, until it has depth runs or MaxDepth.
func (o Origin) AtDepth(depth int) Origin {
	for range min(depth, MaxDepth) - len(o.Filter(Workflow)) {
		o = New(Step{Means: Workflow}) + " " + o
	}
	return o
}

var markedMeans = map[string]Means{
	"": Key, kind.AssistantTag: Assistant, kind.WebhookTag: Webhook, kind.WorkflowTag: Workflow,
}

// fromTags returns as much of an origin as ev's tags tell.
func fromTags(ev *nostr.Event) Origin {
	by := kind.BylineOf(ev)
	step := Step{Means: markedMeans[by.Mark], Person: by.Person}
	for tag := range ev.Tags.All(kind.WorkflowTag) {
		if step.Means == Workflow && len(tag) == 5 {
			step.Credential = tag[1]
			step.Instance = tag[2]
			depth, _ := strconv.Atoi(tag[4]) // the relay wrote it
			return New(step).AtDepth(depth)
		}
	}
	return New(step)
}
