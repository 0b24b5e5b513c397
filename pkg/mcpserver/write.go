package mcpserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/lookup"
)

// maxRecipients is the number of other users in a conversation.
const maxRecipients = 8

var errEmptyText = errors.New("text is empty; give the message's text")

type textArg struct {
	Text string `json:"text" jsonschema:"Markdown text. @Name notifies a member of the channel."`
}

// compose builds a message in a channel, or a reply to the message with the ID parent. Either can be empty.
func (w workspace) compose(ctx context.Context, channel, parent, text string) (event *nostr.Event, err error) {
	var c api.Channel
	if channel != "" || parent == "" {
		if c, err = w.destination(ctx, channel); err != nil {
			return nil, err
		}
	}
	switch {
	case parent != "":
		id, err := w.messageID(ctx, parent)
		if err != nil {
			return nil, err
		}
		target, err := w.relay.ReplyTarget(ctx, id)
		if err != nil {
			return nil, err
		}
		if h, ok := target.Channel(); !ok || channel != "" && h != c.ID {
			return nil, fmt.Errorf("%w: message %s is not in the channel", sdk.ErrInvalid, short(target.ID))
		}
		event = sdk.Reply(target, text)
	case c.Type == "forum":
		event = sdk.NewForumPost(c.ID, text)
	default:
		event = sdk.Mention(sdk.NewMessage(c.ID, text), w.others(&c)...)
	}
	if w.rights.Grant.IsScoped() && !w.rights.Grant.IsTurn() {
		return event, nil // the relay resolves the mentions, which needs no scope to read
	}
	err = w.relay.MentionNames(ctx, event)
	if w.rights.Grant.IsTurn() { // an agent mentions only people
		event.Tags = slices.DeleteFunc(event.Tags, func(tag nostr.Tag) bool {
			return tag.Key() == api.GroupTag || tag.Key() == mention.EveryoneTag
		})
	}
	return event, err
}

// others returns the other participants, if c is a conversation.
func (w workspace) others(c *api.Channel) []nostr.PubKey {
	return slices.DeleteFunc(slices.Clone(c.Participants), func(key nostr.PubKey) bool { return key == w.relay.PubKey() })
}

func (w workspace) send(ctx context.Context, event *nostr.Event) (sdk.Receipt, error) {
	if sdk.IsBlank(event) {
		return sdk.Receipt{}, errEmptyText
	}
	// For the gateway, ingest sets the final time and the nonce. A time keeps the SDK from adding a second one.
	if w.rights.Grant != nil {
		event.CreatedAt = cmp.Or(event.CreatedAt, time.Now().Unix())
	}
	return w.relay.Publish(ctx, event)
}

func (w workspace) publish(ctx context.Context, event *nostr.Event) (string, error) {
	receipt, err := w.send(ctx, event)
	result, err := w.outcome(ctx, receipt, err)
	if err != nil || !kind.IsMessage(event.Kind) {
		return result, err
	}
	outsiders, _ := w.relay.Outsiders(ctx, event) // the message is sent, so the tool must not fail
	lines := []string{result}
	for _, u := range outsiders {
		lines = append(lines, userLabel(u.Name, u.PubKey)+" is not in this channel, so a member must add them first.")
	}
	ambiguous, _ := w.relay.AmbiguousNames(ctx, event)
	for _, name := range ambiguous {
		lines = append(lines, "@"+name+" reached nobody, because several members have that name.")
	}
	return strings.Join(lines, "\n"), nil
}

// outcome describes the result of a write. If the relay holds the write, it waits for the approval.
func (w workspace) outcome(ctx context.Context, receipt sdk.Receipt, err error) (string, error) {
	if hasCode(err, errcode.ApprovalRequired) {
		return w.awaitApproval(ctx, approvalArg{receipt.ID.String()})
	}
	return "Done: " + short(receipt.ID), err
}

type approvalArg struct {
	ID string `json:"id" jsonschema:"The ID that the waiting write gave."`
}

func (w workspace) awaitApproval(ctx context.Context, in approvalArg) (string, error) {
	approval, err := w.await(ctx, in.ID)
	channel := openedChannel(approval)
	switch {
	case err != nil:
		return "", err
	case approval.Status == "pending":
		return waiting(in.ID), nil
	case channel != "":
		return "Opened the conversation, but sent nothing. Use send_message with channel=" + lookup.IDPrefix + channel, nil
	}
	return fmt.Sprintf("Approved and done: %.*s", shortIDLength, in.ID), nil
}

type requestPushArgs struct {
	Repository string `json:"repository" jsonschema:"The repository's name."`
}

func (w workspace) requestPush(ctx context.Context, in requestPushArgs) (string, error) {
	approval, err := api.RequestPushApproval.Call(ctx, w.relay, api.PushApprovalRequest(in))
	if err == nil && approval.Status != "granted" {
		approval, err = w.await(ctx, approval.ID)
	}
	if approval.Status != "granted" {
		return "Your owner has not decided yet. Call request_push again to keep waiting.", err
	}
	return "Approved. Push your branch now.", err
}

func waiting(id string) string {
	return "Not done yet: your owner must approve this. Do not repeat it. Call await_approval with id=" + id
}

// await returns a granted approval, or a pending one shortly before ctx's deadline. Any other is an error.
func (w workspace) await(ctx context.Context, id string) (api.TurnApproval, error) {
	approval := api.TurnApproval{Status: "pending"}
	deadline, _ := ctx.Deadline()
	for approval.Status == "pending" && time.Until(deadline) > api.MaxTurnWait+time.Second {
		var err error
		if approval, err = api.AwaitApproval.Call(ctx, w.relay, api.TurnApprovalRef{ID: id}); err != nil {
			return approval, err
		}
	}
	if approval.Status != "pending" && approval.Status != "granted" {
		return approval, fmt.Errorf("not done: the request for your owner's approval ended as %s", approval.Status)
	}
	return approval, nil
}

// openedChannel returns the ID of the conversation that an approved command opened, or "".
func openedChannel(approval api.TurnApproval) string {
	var response struct {
		Channel string `json:"channel_id"`
	}
	sdk.Receipt{Message: approval.Result}.Response(&response)
	return response.Channel
}

type sendMessageArgs struct {
	channelArg
	textArg
}

func (w workspace) sendMessage(ctx context.Context, in sendMessageArgs) (string, error) {
	event, err := w.compose(ctx, in.Channel, "", in.Text)
	if err != nil {
		return "", err
	}
	return w.publish(ctx, event)
}

type messageTextArgs struct {
	messageArg
	textArg
}

func (w workspace) reply(ctx context.Context, in messageTextArgs) (string, error) {
	event, err := w.compose(ctx, "", in.ID, in.Text)
	if err != nil {
		return "", err
	}
	return w.publish(ctx, event)
}

type sendDMArgs struct {
	Text  string   `json:"text" jsonschema:"Markdown text."`
	Users []string `json:"users" jsonschema:"Names or public keys of the recipients."`
}

func (w workspace) sendDM(ctx context.Context, in sendDMArgs) (string, error) {
	if len(in.Users) == 0 || len(in.Users) > maxRecipients {
		return "", errors.New("name 1 to 8 users")
	}
	var keys []nostr.PubKey
	for _, text := range in.Users {
		key, err := w.user(ctx, text)
		if err != nil {
			return "", err
		}
		keys = append(keys, key)
	}
	channel, err := w.conversation(ctx, keys)
	if err != nil {
		return "", err
	}
	if channel == "" {
		opened, err := w.relay.Publish(ctx, sdk.OpenDM(keys...))
		channel = opened.Channel
		if hasCode(err, errcode.ApprovalRequired) {
			var approval api.TurnApproval
			approval, err = w.await(ctx, opened.ID.String())
			channel = openedChannel(approval)
		}
		if err != nil || channel == "" {
			return waiting(opened.ID.String()), err
		}
	}
	return w.publish(ctx, sdk.Mention(sdk.NewMessage(channel, in.Text), keys...))
}

// conversation returns the ID of the conversation with exactly these users, or "". A turn needs an
// approval to open one.
func (w workspace) conversation(ctx context.Context, users []nostr.PubKey) (string, error) {
	for c, err := range w.relay.ListChannels(ctx, api.ChannelQuery{Joined: true}) {
		if err != nil {
			return "", err
		}
		others := w.others(&c)
		isUnnamed := func(key nostr.PubKey) bool { return !slices.Contains(users, key) }
		if len(others) == len(users) && !slices.ContainsFunc(others, isUnnamed) {
			return c.ID, nil
		}
	}
	return "", nil
}

type reactArgs struct {
	messageArg
	Emoji string `json:"emoji" jsonschema:"One emoji character, or + for a like."`
}

func (w workspace) react(ctx context.Context, in reactArgs) (string, error) {
	target, err := w.message(ctx, in.ID)
	if err != nil {
		return "", err
	}
	return w.publish(ctx, sdk.React(target.Event, in.Emoji))
}

func (w workspace) editMessage(ctx context.Context, in messageTextArgs) (string, error) {
	target, err := w.message(ctx, in.ID)
	if err != nil {
		return "", err
	}
	receipt, err := w.relay.EditMessage(ctx, target.Event, in.Text)
	return w.outcome(ctx, receipt, err)
}
