package channel

import (
	"context"
	"slices"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// scope guards all of a community's conversations and their hidden flags.
const scope = ":dm"

var (
	// NotParticipant rejects a command on a missing conversation or on one that the author is not
	// in, without revealing which it is.
	NotParticipant = policy.Restricted("not a member of this DM")
	// TooManyParticipants rejects a conversation of more than nine users.
	TooManyParticipants = policy.Invalid("pubkeys must contain at most 8 other participants (9 total)").
				WithCode(errcode.TooManyParticipants)

	notDirect = policy.Invalid("channel is not a DM")
)

// Opened returns the OK response for conversation h. created is false if it already existed.
func Opened(h string, created bool) policy.Verdict {
	return policy.Response(map[string]any{"channel_id": h, "created": created})
}

// Open is the payload of kinds 41010 and 41011. A conversation is a private channel
// with a fixed set of participants and no owners or admins. Each set has at most one conversation,
// so adding participants opens a different one and leaves the original unchanged.
type Open struct {
	// Others holds one to eight distinct users, excluding the author, or else only the author.
	Others []nostr.PubKey
	// Base is the conversation whose participants are also included. It is set only for kind 41011.
	Base string

	h string // the opened conversation, set during execution for the audit record
}

// RegisterConversations adds the conversation commands to r. Lowering quota does not affect existing
// conversations.
func RegisterConversations(r *command.Registry, quota Quota) {
	r.Register(openHandler(nostr.KindOpenConversation, parseOpen, quota))
	r.Register(openHandler(nostr.KindAddToConversation, parseAdd, quota))
	r.Register(hideHandler)
	r.OnVanish(clearHidden)
	r.Unhide = unhideForOthers
}

func openHandler(
	kind nostr.Kind, parse func(*policy.ValidatedEvent) (*Open, policy.Verdict), quota Quota,
) command.Handler[*Open] {
	return command.Handler[*Open]{
		Kind:  kind,
		Rules: policy.CommandRules{Scope: scope, EmitBytes: policy.ConversationEmitBytes},
		Parse: parse,
		Execute: func(ctx context.Context, tx *txn.Tx, o *Open) (policy.Verdict, error) {
			return o.execute(ctx, tx, quota)
		},
		Replay: replayOpen,
		Action: audit.ConversationOpened,
		Object: func(_ *txn.Tx, o *Open) audit.Object { return audit.Channel(o.h) },
	}
}

func parseOpen(ve *policy.ValidatedEvent) (*Open, policy.Verdict) {
	if _, ok := ve.Event.Channel(); ok {
		return nil, policy.Invalid("the relay assigns a DM's ID; omit the h tag, or use kind 41011 to add participants")
	}
	if v := checkHistory(ve.Event.Tags, "include"); !v.Accepted() {
		return nil, v
	}
	actor := ve.Actor()
	if first, _ := ve.Event.Tags.First("p"); first == actor.String() && ve.Event.Tags.Count("p") == 1 {
		return &Open{Others: []nostr.PubKey{actor}}, policy.Verdict{}
	}
	others, v := parseParticipants(ve)
	return &Open{Others: others}, v
}

func parseAdd(ve *policy.ValidatedEvent) (*Open, policy.Verdict) {
	h, v := parseConversation(ve)
	if !v.Accepted() {
		return nil, v
	}
	if v := checkHistory(ve.Event.Tags, "ask"); !v.Accepted() {
		return nil, v
	}
	others, v := parseParticipants(ve)
	return &Open{Others: others, Base: h}, v
}

// checkHistory accepts Buzz's history tag only with the value that its apps send before the user has made a choice.
// That value changes nothing, because nobody ever gains the messages of another conversation.
func checkHistory(tags nostr.Tags, allowed string) policy.Verdict {
	for tag := range tags.All("history") {
		if tag.Value() != allowed {
			return policy.Verdict{
				Reason:  fault.Unsupported,
				Message: "a DM's history cannot be shared; omit the history tag to start a new DM with everyone",
			}
		}
	}
	return policy.Verdict{}
}

// parseConversation returns the h tag. The command itself is stored outside the conversation,
// because only its author may read it.
func parseConversation(ve *policy.ValidatedEvent) (string, policy.Verdict) {
	h, _ := ve.Event.Channel()
	if !nostr.ValidChannelID(h) {
		return "", policy.Invalid("missing or invalid h tag")
	}
	return h, policy.Verdict{}
}

func parseParticipants(ve *policy.ValidatedEvent) ([]nostr.PubKey, policy.Verdict) {
	var others []nostr.PubKey
	for t := range ve.Event.Tags.All("p") {
		key, err := nostr.ParsePubKey(t.Value())
		switch {
		case err != nil:
			return nil, policy.Invalid("missing or invalid p tag")
		case key == ve.Event.PubKey, slices.Contains(others, key):
			continue
		case len(others) == MaxParticipants-1:
			return nil, TooManyParticipants
		}
		others = append(others, key)
	}
	if len(others) == 0 {
		return nil, policy.Invalid("pubkeys must contain at least 1 other participant")
	}
	return others, policy.Verdict{}
}

func authorizeConversation(ch *Channel) policy.Verdict {
	switch {
	case ch.Hidden():
		return NotParticipant
	case ch.Type != Direct:
		return notDirect
	}
	return policy.Verdict{}
}

// participants returns the distinct participants of the requested conversation, including the
// author.
func (o *Open) participants(ctx context.Context, tx *txn.Tx) ([]nostr.PubKey, policy.Verdict, error) {
	if slices.Contains(o.Others, tx.Actor) { // notes to oneself, or a workflow that messages its owner
		return o.Others, policy.Verdict{}, nil
	}
	if o.Base == "" {
		return append([]nostr.PubKey{tx.Actor}, o.Others...), policy.Verdict{}, nil
	}
	ch, err := Load(ctx, tx, o.Base, tx.Actor)
	if err != nil {
		return nil, policy.Verdict{}, err
	}
	if v := authorizeConversation(ch); !v.Accepted() {
		return nil, v, nil
	}
	list, err := Participants(ctx, tx, ch)
	if err != nil {
		return nil, policy.Verdict{}, err
	}
	keys := slices.Clone(o.Others)
	for _, key := range list {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	if len(keys) > MaxParticipants {
		return nil, TooManyParticipants, nil
	}
	return keys, policy.Verdict{}, nil
}

// execute unhides the conversation for the author if it exists, even if other participants
// have since lost access. Otherwise it creates the conversation, which a guest cannot.
func (o *Open) execute(ctx context.Context, tx *txn.Tx, quota Quota) (policy.Verdict, error) {
	keys, v, err := o.participants(ctx, tx)
	if err != nil || !v.Accepted() {
		return v, err
	}
	o.h, err = FindDirect(ctx, tx, keys)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case o.h != "":
		return Opened(o.h, false), setHidden(ctx, tx, o.h, false)
	}
	if tx.State.Guests[policy.MemberKey{Community: tx.Community, PubKey: tx.Actor}] {
		return policy.NotForGuests, nil
	}
	if v, err := quota.Check(ctx, tx, "conversations", string(Direct)); err != nil || !v.Accepted() {
		return v, err
	}
	for _, key := range keys {
		if v, err := AuthorizeInvitee(ctx, tx, key); err != nil || !v.Accepted() {
			return v, err
		}
	}
	// An ID derived from the participants would let others probe for a conversation or take its ID first.
	o.h = uuid.New().String()
	return Opened(o.h, true), CreateDirect(ctx, tx, o.h, keys)
}

func replayOpen(ctx context.Context, tx *txn.Tx, o *Open) (policy.Verdict, error) {
	keys, v, err := o.participants(ctx, tx)
	if err != nil || !v.Accepted() {
		return policy.Processed, err
	}
	h, err := FindDirect(ctx, tx, keys)
	if err != nil || h == "" {
		return policy.Processed, err
	}
	return Opened(h, false), nil
}
