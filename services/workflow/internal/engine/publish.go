package engine

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// draft is an event for the relay to sign.
type draft struct {
	Kind      nostr.Kind `json:"kind"`
	CreatedAt int64      `json:"created_at"`
	Tags      nostr.Tags `json:"tags"`
	Content   string     `json:"content"`
}

// emit adds a status event to the outbox. Its d tag is the workflow ID unless tags has one.
func (r *run) emit(k nostr.Kind, at time.Time, content fields, tags ...nostr.Tag) {
	content["workflow_id"] = r.workflowID
	content["run_id"] = r.id
	body, _ := json.Marshal(content)
	if nostr.Tags(tags).Count("d") == 0 {
		tags = append(tags, nostr.Tag{"d", r.workflowID.String()})
	}
	tags = append(tags, nostr.Tag{"h", r.trigger.Channel}, nostr.Tag{"run", r.id.String()})
	r.outbox = append(r.outbox, draft{k, at.Unix(), tags, string(body)})
}

// flushOutbox publishes the run's status events. It drops those that ingest rejects, for example in
// an archived channel. A deleted workflow publishes only a cancellation, which closes the run's approval
// request. It publishes nothing once its channel is gone, because that channel's ID may have been reused.
func (e *Engine) flushOutbox(ctx context.Context, r *run) error {
	if r.deleted {
		r.outbox = slices.DeleteFunc(r.outbox, func(d draft) bool {
			return d.Kind != nostr.KindWorkflowCanceled || !r.hasChannel
		})
	}
	if len(r.outbox) == 0 {
		return nil
	}
	results, err := e.publish(ctx, r.community, "", r.outbox...)
	if err != nil {
		return err
	}
	size := 0
	for _, d := range r.outbox {
		size += len(d.Content)
	}
	e.budget.Spend(r.account, len(r.outbox), size, time.Now())
	for _, result := range results {
		if !fault.Succeeded(result.GetReason()) {
			e.log.InfoContext(ctx, "status event rejected",
				slog.String("run", r.id.String()), slog.String("reason", result.GetMessage()))
		}
	}
	r.outbox = nil
	return nil
}

// publish returns one result per draft, or an error if any outcome is not final. cause is empty for status events.
func (e *Engine) publish(
	ctx context.Context, community tenant.ID, cause origin.Origin, drafts ...draft,
) (_ []*ingestv1.RelayResult, err error) {
	defer func() { e.metrics.countWrite(ctx, err) }()
	req := &ingestv1.PublishAsRelayRequest{Community: int64(community)}
	for _, d := range drafts {
		pb := &ingestv1.RelayDraft{Kind: uint32(d.Kind), CreatedAt: d.CreatedAt, Content: d.Content, Origin: string(cause)}
		if owner := cause.Last().Person; !owner.IsZero() {
			pb.OnBehalfOf = owner[:]
		}
		for _, tag := range d.Tags {
			pb.Tags = append(pb.Tags, &ingestv1.OverlayTag{Values: tag})
		}
		req.Drafts = append(req.Drafts, pb)
	}
	resp, err := e.relay.PublishAsRelay(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("publish events: %w", cmp.Or(ctx.Err(), err))
	}
	for _, result := range resp.GetResults() {
		if fault.Retryable(result.GetReason()) {
			return nil, fmt.Errorf("publish events: %s", result.GetMessage())
		}
	}
	return resp.GetResults(), nil
}

// publishAsOwner publishes an event of the current step with the permissions of the workflow's
// owner. CreatedAt is raised to the step's start time.
func (e *Engine) publishAsOwner(ctx context.Context, r *run, d draft) (*ingestv1.RelayResult, error) {
	d.CreatedAt = max(d.CreatedAt, r.stepStartedAt.Unix())
	d.Tags = append(d.Tags, nostr.Tag{
		kind.WorkflowTag, r.workflowID.String(), r.id.String(), r.step().ID, strconv.Itoa(r.trigger.Depth + 1),
	})
	if r.trigger.AgentReply != "" && kind.Of(d.Kind).Triggers {
		d.Tags = append(d.Tags, nostr.Tag{kind.AgentReplyTag, r.trigger.AgentReply})
	}
	results, err := e.publish(ctx, r.community, r.trigger.OriginOfRun(r.workflowID, r.id, nostr.PubKey(r.owner)), d)
	if err != nil {
		return nil, err
	}
	e.budget.Spend(r.account, 0, len(d.Content), time.Now())
	// Exists means that another run has already added the same reaction.
	if reason := results[0].GetReason(); !fault.Succeeded(reason) && reason != fault.Exists {
		return nil, &failure{
			Code: "event_rejected", Message: fault.FrameText(reason, results[0].GetMessage()), retryable: true,
		}
	}
	return results[0], nil
}

// post publishes a chat message. Buzz's clients attribute it to the key in its first p tag, or in
// buzz:workflow-owner.
func (e *Engine) post(ctx context.Context, r *run, channel, text string, tags nostr.Tags) (fields, error) {
	// Clients sort by created_at, so a run's messages need distinct seconds to appear in order.
	at := max(r.stepStartedAt.Unix(), r.LastMessageAt+1)
	owner := nostr.PubKey(r.owner)
	head := append(nostr.AttributionTags(owner), nostr.Tag{"h", channel}, nostr.Tag{"buzz:workflow-owner", owner.String()})
	tags = slices.Concat(head, tags)
	result, err := e.publishAsOwner(ctx, r, draft{nostr.KindChat, at, tags, text})
	if err != nil {
		return nil, err
	}
	r.LastMessageAt = at
	return fields{"sent": true, "event_id": hex.EncodeToString(result.GetId())}, nil
}

func (e *Engine) sendMessage(ctx context.Context, r *run, args workflow.Args) (fields, error) {
	var tags nostr.Tags
	if r.step().ReplyInThread {
		tags = append(tags, nostr.ReplyTag(cmp.Or(r.trigger.RootID, r.trigger.MessageID)))
	}
	for _, key := range r.Mentions {
		tags = append(tags, nostr.Tag{"p", key})
	}
	tags = append(tags, r.Audiences...)
	if owner := hex.EncodeToString(r.owner); slices.Contains(r.Prompts, owner) {
		tags = append(tags, nostr.Tag{"buzz:workflow-mention", owner}) // or Buzz's desktop app ignores the mention
	}
	output, err := e.post(ctx, r, r.trigger.Channel, args.Text, append(tags, r.promptTags(r.Prompts...)...))
	if err == nil {
		output["not_in_channel"] = strings.Join(r.Missed, ", ")
	}
	return output, err
}

// promptTags leaves out the trigger's author. An agent could otherwise prompt itself with a message
// or reaction from one of its tools, which has no kind.AgentReplyTag.
func (r *run) promptTags(keys ...string) (tags nostr.Tags) {
	for _, key := range keys {
		if key != r.trigger.Author {
			tags = append(tags, nostr.Tag{kind.PromptTag, key})
		}
	}
	return tags
}

type mayTellArgs struct {
	Community tenant.ID
	ChannelID int64
	Owner     []byte
	Recipient nostr.PubKey
}

// A person answers for what their own workflow passes on, and it stops when they leave. Nobody does for a bot's.
var sqlMayTell = stmt.Query[mayTellArgs, bool](`
SELECT NOT workflow.is_bot(@community, @owner)
    OR workflow.channel_role(@community, @channel_id, @recipient, false) IS NOT NULL`)

var errNotReader = &failure{
	Code: "recipient_not_reader", Message: "a bot's workflow can send a direct message only to a reader of its channel",
}

// sendDM posts to the conversation between the workflow's owner and the recipient.
func (e *Engine) sendDM(ctx context.Context, r *run, args workflow.Args) (fields, error) {
	check := mayTellArgs{Community: r.community, ChannelID: r.channelID, Owner: r.owner, Recipient: args.To}
	switch allowed, err := sqlMayTell(check).One(ctx, e.db); {
	case err != nil:
		return nil, fmt.Errorf("check recipient: %w", err)
	case !allowed:
		return nil, errNotReader
	}
	recipient := nostr.Tags{{"p", args.To.String()}}
	result, err := e.publishAsOwner(ctx, r, draft{Kind: nostr.KindOpenConversation, Tags: recipient})
	if err != nil {
		return nil, err
	}
	var opened struct {
		Channel string `json:"channel_id"`
	}
	if json.Unmarshal([]byte(strings.TrimPrefix(result.GetMessage(), "response:")), &opened) != nil {
		return nil, &failure{Code: "event_rejected", Message: "the conversation no longer exists"}
	}
	if key, ok := r.step().LiteralRecipient(); ok {
		recipient = append(recipient, r.promptTags(key.String())...)
	}
	return e.post(ctx, r, opened.Channel, args.Text, recipient)
}

func (e *Engine) setTopic(ctx context.Context, r *run, args workflow.Args) (fields, error) {
	_, err := e.publishAsOwner(ctx, r, draft{
		Kind: nostr.KindEditMetadata, Tags: nostr.Tags{{"h", r.trigger.Channel}, {"topic", args.Text}},
	})
	return fields{"updated": err == nil}, err
}

func (e *Engine) addReaction(ctx context.Context, r *run, args workflow.Args) (fields, error) {
	_, err := e.publishAsOwner(ctx, r, draft{
		Kind: nostr.KindReaction, Content: args.Text, Tags: nostr.Tags{{"h", r.trigger.Channel}, {"e", r.trigger.MessageID}},
	})
	return fields{"added": err == nil}, err
}
