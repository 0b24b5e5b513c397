package channel

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// RemoveUser is the payload of kind 9001.
type RemoveUser struct{ Target nostr.PubKey }

var removeUserHandler = command.Handler[*RemoveUser]{
	Kind:    nostr.KindRemoveUser,
	Rules:   policy.CommandRules{EmitBytes: policy.MaxEmitBytes},
	Parse:   parseRemoveUser,
	Execute: removeUser,
	Action:  audit.ChannelMemberRemoved,
	Object:  func(tx *txn.Tx, r *RemoveUser) audit.Object { return audit.User(r.Target).In(tx.Channel) },
}

func parseRemoveUser(ve *policy.ValidatedEvent) (*RemoveUser, policy.Verdict) {
	target, v := command.ParseTarget(ve)
	return &RemoveUser{target}, v
}

// Authorize checks that the actor may remove the target; self is true if they are the same.
// Managers may remove members, and any member may remove their own agents.
func (*RemoveUser) Authorize(ch *Channel, self bool) policy.Verdict {
	if self {
		return authorizeLeave(ch)
	}
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	owns := ch.OwnsTarget && ch.ActorRole != ""
	switch {
	case !ch.actingRole().Manages() && !owns:
		return notAuthorized
	case ch.TargetRole == "":
		return policy.Invalid("target is not an active member").WithCode(errcode.TargetNotInChannel)
	case ch.Type == Direct:
		return fixedMembership
	case ch.targetIsLastOwner():
		return policy.Invalid("cannot remove the last owner").WithCode(errcode.LastOwner)
	case ch.TargetRole == RoleOwner && ch.actingRole() != RoleOwner && !owns:
		return policy.Invalid("only owners may grant or revoke ownership").WithCode(errcode.ChannelOwnerRequired)
	}
	return policy.Verdict{}
}

func removeUser(ctx context.Context, tx *txn.Tx, r *RemoveUser) (policy.Verdict, error) {
	actor := tx.Actor
	ch, err := loadForMember(ctx, tx, r.Target)
	if err != nil {
		return policy.Verdict{}, err
	}
	authorize := func(ch *Channel) policy.Verdict { return r.Authorize(ch, r.Target == actor) }
	if v, err := ch.permit(ctx, tx, stepup.None, authorize); err != nil || !v.Accepted() {
		return v, err
	}
	if ch.TargetRole == RoleOwner && r.Target != actor {
		if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
			return policy.Verdict{}, err
		}
	}
	return removalResponse(ch), removeMember(ctx, tx, ch, r.Target)
}

// Leave is the payload of kind 9022.
type Leave struct{}

var leaveHandler = command.Handler[*Leave]{
	Kind:    nostr.KindLeaveRequest,
	Rules:   policy.CommandRules{EmitBytes: policy.MaxEmitBytes},
	Parse:   func(*policy.ValidatedEvent) (*Leave, policy.Verdict) { return &Leave{}, policy.Verdict{} },
	Execute: leave,
	Action:  audit.ChannelLeft,
	Object:  func(tx *txn.Tx, _ *Leave) audit.Object { return audit.User(tx.Actor).In(tx.Channel) },
}

// Authorize checks that the actor may leave. The last owner may not.
func (*Leave) Authorize(ch *Channel) policy.Verdict { return authorizeLeave(ch) }

func authorizeLeave(ch *Channel) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	switch {
	case ch.ActorRole == "":
		return notInChannel
	case ch.Type == Direct:
		return fixedMembership
	case ch.targetIsLastOwner():
		return policy.Invalid("cannot remove the last owner").WithCode(errcode.LastOwner)
	}
	return policy.Verdict{}
}

func leave(ctx context.Context, tx *txn.Tx, l *Leave) (policy.Verdict, error) {
	actor := tx.Actor
	ch, err := loadForMember(ctx, tx, actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v := l.Authorize(ch); !v.Accepted() {
		return v, nil
	}
	if err := removeMember(ctx, tx, ch, actor); err != nil {
		return policy.Verdict{}, err
	}
	// NIP-29 clients track membership through kind 9001 events.
	tx.Emit(txn.Draft{Kind: nostr.KindRemoveUser, Channel: ch.H, Tags: nostr.Tags{{"h", ch.H}, {"p", actor.String()}}})
	return policy.Verdict{}, nil
}

// removeMember removes a member and the agents that it brought, and announces that.
func removeMember(ctx context.Context, tx *txn.Tx, ch *Channel, key nostr.PubKey) error {
	removed, err := Remove(ctx, tx, ch, "", key)
	if err != nil {
		return err
	}
	agents := slices.DeleteFunc(removed, func(other nostr.PubKey) bool { return other == key })
	removed = append([]nostr.PubKey{key}, agents...)
	n := notice{Type: "member_removed", Actor: tx.Actor.String()}
	if tx.Actor == key {
		n.Type = "member_left"
	}
	var left People
	left.Add(removed...)
	emitMemberNotice(tx, ch, n, left)
	if err := Notify(ctx, tx, ch, nil, removed); err != nil {
		return err
	}
	return emitSnapshot(ctx, tx, ch, membersPart)
}
