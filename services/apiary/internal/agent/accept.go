package agent

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/workflow"
)

// workflowOrigin is the verified source of a message that the relay signed for a workflow.
type workflowOrigin struct {
	Owner nostr.PubKey `json:"owner"`
	// Template is the step's text as the owner signed it.
	Template string `json:"template"`
}

// accept returns the job for a message, or nil if the message is not meant for the agent or its
// sender cannot prompt it. It returns an error only if ctx is done.
func (r *runner) accept(ctx context.Context, message sdk.Event) (*job, error) {
	j := &job{Message: message}
	var accepted bool
	var err error
	switch {
	case message.Tags.Count(kind.AgentReplyTag) > 0:
	case message.PubKey == r.Owner:
		accepted, err = r.isAddressed(ctx, message)
	case message.Tags.Count(kind.WorkflowTag) > 0:
		j.Workflow, err = r.verifyWorkflow(ctx, message)
		accepted = j.Workflow != nil
	default:
		accepted = r.RespondsTo(message.PubKey)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, sdk.ErrNotFound) {
		r.Log.WarnContext(ctx, "message check failed", slog.Any("message", message.Event), slog.Any("error", err))
	}
	if err != nil || !accepted {
		return nil, ctx.Err()
	}
	return j, nil
}

// isAddressed reports whether a message from the owner is meant for the agent. Some clients add no
// p tag, so a message that tags nobody else is also judged by its text and its place in a thread.
func (r *runner) isAddressed(ctx context.Context, message sdk.Event) (bool, error) {
	tagsOthers := false
	for tag := range message.Tags.All("p") {
		if tag.Value() == r.relay.PubKey().String() {
			return true, nil
		}
		tagsOthers = tagsOthers || tag.Value() != r.Owner.String()
	}
	if isAnswer(r.command(ctx, message.Content)) {
		return true, nil // its code identifies the agent
	}
	channel, err := r.relay.Channel(ctx, channelOf(message))
	if err != nil || channel.IsDM() || tagsOthers {
		return channel.IsDM(), err
	}
	if named, err := r.isNamedIn(ctx, message.Content); err != nil || named {
		return named, err
	}
	return r.isRepliedToBy(ctx, message)
}

var profileLink = regexp.MustCompile(`nostr:(?:npub|nprofile)1\w+`)

// isNamedIn reports whether text has a link to the agent (NIP-27), or @ and its name.
func (r *runner) isNamedIn(ctx context.Context, text string) (bool, error) {
	self := r.relay.PubKey()
	for _, link := range profileLink.FindAllString(text, -1) {
		if key, err := nip19.ParsePubKey(strings.TrimPrefix(link, "nostr:")); err == nil && key == self {
			return true, nil
		}
	}
	if !strings.Contains(text, "@") {
		return false, nil
	}
	name, err := r.ownName(ctx)
	if err != nil || name == "" {
		return false, err
	}
	return regexp.MatchString(`(?i)(?:^|[^\pL\pN])@`+regexp.QuoteMeta(name)+`(?:$|[^\pL\pN_-])`, text)
}

// isRepliedToBy reports whether a message replies to one of the agent's. Clients with flat threads
// always reply to the root, so such a reply counts if it directly follows the agent's message.
func (r *runner) isRepliedToBy(ctx context.Context, message sdk.Event) (bool, error) {
	id := sdk.Parent(message.Event)
	if id.IsZero() {
		return false, nil
	}
	parent, err := r.relay.Event(ctx, id)
	switch {
	case err != nil:
		return false, err
	case parent.PubKey == r.relay.PubKey():
		return true, nil
	case !sdk.Parent(parent.Event).IsZero():
		return false, nil
	}
	thread, err := r.relay.Thread(ctx, id, sdk.Page{Limit: 1, Before: message.ID})
	if err != nil || len(thread.Messages) == 0 {
		return false, err
	}
	return thread.Messages[len(thread.Messages)-1].Author == r.relay.PubKey(), nil
}

// verifyWorkflow returns the origin of a workflow's message, or nil if it is not a prompt. The
// relay must have signed it and must state that the definition addresses the agent. The text must
// match a definition that a user who can prompt the agent has signed.
func (r *runner) verifyWorkflow(ctx context.Context, message sdk.Event) (*workflowOrigin, error) {
	firstKey, _ := message.Tags.First("p")
	owner, err := nostr.ParsePubKey(firstKey)
	self := r.relay.PubKey()
	step := slices.Collect(message.Tags.All(kind.WorkflowTag))[0] // name, workflow, run, step and depth
	prompts := slices.ContainsFunc(slices.Collect(message.Tags.All(kind.PromptTag)),
		func(tag nostr.Tag) bool { return tag.Value() == self.String() })
	allowed := err == nil && owner != self && (owner == r.Owner || r.RespondsTo(owner))
	if !allowed || !prompts || len(step) < 4 || message.Kind != nostr.KindChat {
		return nil, nil
	}
	info, err := r.relay.Info(ctx) // not cached, because the key can be rotated
	if err != nil || info.Self != message.PubKey {
		return nil, cmp.Or(err, errors.New("the relay did not sign the workflow's message"))
	}
	filter := sdk.Tagged('d', []string{step[1]}, nostr.KindWorkflow)
	filter.Authors = []nostr.PubKey{owner}
	saved, err := r.relay.Query(ctx, filter)
	if err != nil || len(saved) == 0 {
		return nil, cmp.Or(err, errors.New("the workflow was deleted, or the agent cannot read its channel"))
	}
	definition, err := workflow.Parse(saved[0].Content)
	if err != nil {
		return nil, err
	}
	for _, s := range definition.Steps {
		recipient, _ := s.LiteralRecipient()
		reachesAgent := recipient == self || s.Action == workflow.SendMessage && channelOf(saved[0]) == channelOf(message)
		if s.ID == step[3] && reachesAgent && s.CanRender(message.Content) {
			return &workflowOrigin{Owner: owner, Template: s.Source()}, nil
		}
	}
	return nil, errors.New("the message does not match the workflow's definition")
}

// ownName returns the name in the agent's profile. People type that, even if the relay marks it as borrowed.
func (r *runner) ownName(ctx context.Context) (string, error) {
	profiles, err := r.relay.Profiles(ctx, r.relay.PubKey())
	if err != nil {
		return "", err
	}
	return profiles[0].Label(), nil
}
