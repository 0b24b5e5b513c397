// Package command is the registry of command kinds. A command is an event that asks the relay to
// change state, such as adding a member. It executes in the transaction of its batch.
//
// To add a kind, write a Handler in the feature's package and pass it to Register. The kind's row
// in pkg/nostr/kind must have Sender set to Command, or a CommandTag. That row also determines
// whether the event is stored and whether it needs an h tag.
//
// The caller of Execute has already handled locking, bans, timeouts, closed communities, duplicates
// and stale versions of addressable commands. Channel access is the handler's responsibility.
package command

import (
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Handler implements one command kind. P is the parsed payload. The callbacks after Parse run again
// if the transaction is retried, so they must have no effects outside it.
type Handler[P any] struct {
	Kind nostr.Kind
	// Rules selects the command's scope, its size budget and its exemptions.
	Rules policy.CommandRules
	// ExtraEmitBytes, if set, returns the part of the size budget that depends on the payload.
	ExtraEmitBytes func(p P) int

	// Parse validates the event without database access. It must not modify ve. Required.
	Parse func(ve *policy.ValidatedEvent) (P, policy.Verdict)
	// Execute authorizes and applies the command. It must finish all checks before it writes, because
	// a rejection does not roll back the shared transaction. An accepting verdict can carry an OK
	// message; see policy.Response. Required.
	Execute func(ctx context.Context, tx *txn.Tx, p P) (policy.Verdict, error)
	// Replay responds to a command that was already executed, for clients that missed the first
	// response. It must not write. If nil, the response is policy.Processed.
	Replay func(ctx context.Context, tx *txn.Tx, p P) (policy.Verdict, error)

	// Action is written to the audit log whenever Execute accepts. Required.
	Action audit.Action
	// Object returns the audit record's object. It runs after Execute. Required.
	Object func(tx *txn.Tx, p P) audit.Object
	// AuditsItself, if set, reports whether Execute writes its own records for p instead of Action.
	AuditsItself func(p P) bool
}

// Registry maps kinds to handlers. The zero value is empty. It is safe for concurrent use once
// registration is complete.
type Registry struct {
	// RevokeAgents runs at the end of a Tx that has set Effects.RevokedAgents. It may emit events.
	RevokeAgents func(context.Context, *txn.Tx) error
	// DecideTurn, if set, executes a decision on an approval that is not a workflow's. It returns the object
	// for the audit log.
	DecideTurn func(context.Context, *txn.Tx, nostr.ID, api.RunStatus) (audit.Object, policy.Verdict, error)
	// Unhide, if set, runs when author posts a message in the conversation with the given database key. It may emit
	// lists of hidden conversations.
	Unhide func(ctx context.Context, tx *txn.Tx, channel int64, author nostr.PubKey) error
	// SetDefaultChannels changes that setting for a moderator whose change has been checked, and audits it.
	SetDefaultChannels func(ctx context.Context, tx *txn.Tx, ids []string) error

	handlers  map[nostr.Kind]handler
	onVanish  []func(context.Context, *txn.Tx) error
	onDelete  DeleteFunc
	onAccess  []func(context.Context, *txn.Tx) error
	onReplace []func(context.Context, *txn.Tx, Replacement) error
}

// handler is a Handler of any payload type.
type handler interface {
	parse(ve *policy.ValidatedEvent) (*policy.Command, policy.Verdict)
	execute(ctx context.Context, tx *txn.Tx, payload any) (policy.Verdict, error)
	replay(ctx context.Context, tx *txn.Tx, payload any) (policy.Verdict, error)
}

// Register adds h to r. Like http.ServeMux.Handle, it panics if h is invalid or its kind is already
// registered, so the mistake surfaces at startup.
func (r *Registry) Register[P any](h Handler[P]) {
	if err := h.validate(r); err != nil {
		panic(fmt.Sprintf("register command kind %d: %v", h.Kind, err))
	}
	if r.handlers == nil {
		r.handlers = map[nostr.Kind]handler{}
	}
	r.handlers[h.Kind] = h
}

func (h Handler[P]) validate(r *Registry) error {
	switch rules := kind.Of(h.Kind); {
	case rules.Sender != kind.Command && rules.CommandTag == "":
		return errors.New("pkg/nostr/kind does not list it as a command")
	case r.Supports(h.Kind):
		return errors.New("already registered")
	case h.Parse == nil || h.Execute == nil:
		return errors.New("missing Parse or Execute")
	case h.Action == "" || h.Object == nil:
		return errors.New("missing audit Action or Object")
	case nostr.ValidChannelID(h.Rules.Scope):
		return errors.New("a scope must not be a valid channel ID; start it with a colon")
	}
	return nil
}

func (h Handler[P]) parse(ve *policy.ValidatedEvent) (*policy.Command, policy.Verdict) {
	payload, v := h.Parse(ve)
	rules := h.Rules
	if h.ExtraEmitBytes != nil && v.Accepted() {
		rules.EmitBytes += h.ExtraEmitBytes(payload)
	}
	return &policy.Command{CommandRules: rules, Payload: payload}, v
}

func (h Handler[P]) execute(ctx context.Context, tx *txn.Tx, payload any) (policy.Verdict, error) {
	v, err := h.Execute(ctx, tx, payload.(P))
	if err == nil && v.Accepted() && (h.AuditsItself == nil || !h.AuditsItself(payload.(P))) {
		tx.Audit(h.Action, h.Object(tx, payload.(P)))
	}
	return v, err
}

func (h Handler[P]) replay(ctx context.Context, tx *txn.Tx, payload any) (policy.Verdict, error) {
	if h.Replay == nil {
		return policy.Processed, nil
	}
	return h.Replay(ctx, tx, payload.(P))
}

// Supports reports whether k has a handler.
func (r *Registry) Supports(k nostr.Kind) bool { return r.handlers[k] != nil }

// Parse parses ve, whose kind must be supported.
func (r *Registry) Parse(ve *policy.ValidatedEvent) (*policy.Command, policy.Verdict) {
	return r.handlers[ve.Event.Kind].parse(ve)
}

// Execute executes a parsed command and audits it if it is accepted.
func (r *Registry) Execute(ctx context.Context, tx *txn.Tx, ve *policy.ValidatedEvent) (policy.Verdict, error) {
	return rejectOldSession(r.handlers[ve.Event.Kind].execute(ctx, tx, ve.Command.Payload))
}

// rejectOldSession turns the refusal of Tx.CheckSignIn into a verdict. As an error, it would fail the whole batch.
func rejectOldSession(v policy.Verdict, err error) (policy.Verdict, error) {
	if errors.Is(err, stepup.ErrRequired) {
		return policy.Restricted(stepup.ErrRequired.Message).WithCode(stepup.ErrRequired.Code), nil
	}
	return v, err
}

// Replay returns the response to a command that was already executed.
func (r *Registry) Replay(ctx context.Context, tx *txn.Tx, ve *policy.ValidatedEvent) (policy.Verdict, error) {
	return r.handlers[ve.Event.Kind].replay(ctx, tx, ve.Command.Payload)
}

// OnVanish registers fn to remove a feature's per-user state when tx.Actor requests to vanish
// (NIP-62) or is erased. tx.Event is nil for an erasure. fn runs under the community lock and must be idempotent.
func (r *Registry) OnVanish(fn func(ctx context.Context, tx *txn.Tx) error) {
	r.onVanish = append(r.onVanish, fn)
}

// Vanish calls the functions registered with OnVanish.
func (r *Registry) Vanish(ctx context.Context, tx *txn.Tx) error {
	for _, fn := range r.onVanish {
		if err := fn(ctx, tx); err != nil {
			return err
		}
	}
	return nil
}

// OnAccessChange registers fn to run at the end of every Tx that has set Effects.Access. It runs under
// the community lock, and must not emit events.
func (r *Registry) OnAccessChange(fn func(ctx context.Context, tx *txn.Tx) error) {
	r.onAccess = append(r.onAccess, fn)
}

// AccessChanged calls the functions registered with OnAccessChange, if tx has changed access.
func (r *Registry) AccessChanged(ctx context.Context, tx *txn.Tx) error {
	if !tx.Effects.Access.Community && len(tx.Effects.Access.Channels) == 0 {
		return nil
	}
	for _, fn := range r.onAccess {
		if err := fn(ctx, tx); err != nil {
			return err
		}
	}
	return nil
}

// Replacement says that a person who had the key Old now has the key New.
type Replacement struct {
	Old, New nostr.PubKey
	// Imported is true if Old stands for an imported author.
	Imported bool
	// Takeover is true if New is another person, who gets only the channels. OnReplace hooks never see it.
	Takeover bool
	// Merge is true if the person has proved both keys. Nothing that Old has done is then suspected to be a thief's.
	Merge bool
	// Moderator requested the replacement. It is zero for a merge, and for a claim through a verified email address.
	Moderator nostr.PubKey
}

// OnReplace registers fn to move a feature's per-user state to a replacement key, which may have
// state of its own. It runs under the community lock, after the new key has received the role and
// channels of the old one, and before the old one is removed from the community.
func (r *Registry) OnReplace(fn func(ctx context.Context, tx *txn.Tx, k Replacement) error) {
	r.onReplace = append(r.onReplace, fn)
}

// Replace calls the functions registered with OnReplace.
func (r *Registry) Replace(ctx context.Context, tx *txn.Tx, k Replacement) error {
	for _, fn := range r.onReplace {
		if err := fn(ctx, tx, k); err != nil {
			return err
		}
	}
	return nil
}

// Address identifies a replaceable or addressable event. D is the postgres.TagKey of its d tag.
type Address struct {
	Kind   nostr.Kind
	Author nostr.PubKey
	D      []byte
}

// DeleteFunc removes the state behind the events that tx.Actor is deleting (NIP-09), or rejects the
// request without writing. It runs under the community lock, and must not use tx.Effects.
type DeleteFunc func(ctx context.Context, tx *txn.Tx, targets []Address) (policy.Verdict, error)

// OnDelete registers fn. It panics if called twice, because a second function could reject a
// request after the first has written.
func (r *Registry) OnDelete(fn DeleteFunc) {
	if r.onDelete != nil {
		panic("register deletion hook: already registered")
	}
	r.onDelete = fn
}

// Delete calls the function registered with OnDelete.
func (r *Registry) Delete(ctx context.Context, tx *txn.Tx, targets []Address) (policy.Verdict, error) {
	if len(targets) == 0 || r.onDelete == nil {
		return policy.Verdict{}, nil
	}
	return rejectOldSession(r.onDelete(ctx, tx, targets))
}
