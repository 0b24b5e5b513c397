package membership

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var (
	// TargetBanned rejects adding or promoting a banned user.
	TargetBanned = policy.Invalid("target is banned: lift the ban first").WithCode(errcode.TargetBanned)
	// Left is the OK response to a leave request.
	Left = policy.Verdict{Message: "info: you have left this relay"}

	notOwner   = policy.Invalid("actor not authorized: must be owner").WithCode(errcode.OwnerRequired)
	notAMember = policy.Invalid("target is not a relay member").WithCode(errcode.TargetNotMember)
)

// parseRole parses the role tag, which is required if fallback is empty.
func parseRole(ve *policy.ValidatedEvent, fallback policy.Role) (policy.Role, policy.Verdict) {
	role, ok := ve.Event.Tags.First("role")
	if !ok && fallback != "" {
		return fallback, policy.Verdict{}
	}
	if v := checkGrantable(policy.Role(role)); !v.Accepted() {
		return "", v
	}
	return policy.Role(role), policy.Verdict{}
}

// checkGrantable rejects unknown roles and ownership, which only an operator can grant.
func checkGrantable(role policy.Role) policy.Verdict {
	switch role {
	case policy.RoleAdmin, policy.RoleMember, policy.RoleGuest:
		return policy.Verdict{}
	case policy.RoleOwner:
		return policy.Invalid("the owner role cannot be granted")
	}
	return policy.Invalid("role must be admin, member or guest")
}

// IsHigher reports whether role is higher than other.
func IsHigher(role, other policy.Role) bool {
	return slices.Index(roleOrder, role) > slices.Index(roleOrder, other)
}

// Assign adds a member or changes a member's role, if tx.Actor could do so with kind 9030 or 9032.
func Assign(ctx context.Context, tx *txn.Tx, key nostr.PubKey, role policy.Role) (policy.Verdict, error) {
	if v := checkGrantable(role); !v.Accepted() {
		return v, nil
	}
	actor, target, err := Roles(ctx, tx, key)
	if err != nil {
		return policy.Verdict{}, err
	}
	v := (&AddMember{key, role}).authorize(actor)
	if target != "" {
		v = (&ChangeRole{key, role}).authorize(tx.Actor, actor, target)
	}
	if !v.Accepted() {
		return v, nil
	}
	if !IsHigher(target, role) { // a banned member can only be demoted
		if barred, err := tx.IsBarred(ctx, key); err != nil || barred {
			return TargetBanned, err
		}
	}
	return policy.Verdict{}, Admit(ctx, tx, key, role)
}

// AddMember is the payload of kind 9030. It cannot change an existing member's role.
type AddMember struct {
	Target nostr.PubKey
	Role   policy.Role
}

var addMemberHandler = command.Handler[*AddMember]{
	Kind:    nostr.KindRelayAddMember,
	Rules:   policy.CommandRules{NeedsKey: true, AllowTimedOut: true, EmitBytes: policy.MemberEmitBytes},
	Parse:   parseAddMember,
	Execute: addMember,
	Action:  audit.MemberAdded,
	Object: func(_ *txn.Tx, a *AddMember) audit.Object {
		return audit.User(a.Target).With("requested_role", string(a.Role))
	},
}

func parseAddMember(ve *policy.ValidatedEvent) (*AddMember, policy.Verdict) {
	target, v := command.ParseTarget(ve)
	if !v.Accepted() {
		return nil, v
	}
	role, v := parseRole(ve, policy.RoleMember)
	return &AddMember{target, role}, v
}

func (a *AddMember) authorize(actor policy.Role) policy.Verdict {
	switch {
	case !actor.Moderates():
		return NotModerator
	case a.Role == policy.RoleAdmin && actor != policy.RoleOwner:
		return policy.Invalid("actor not authorized: only an owner can grant the admin role").WithCode(errcode.OwnerRequired)
	}
	return policy.Verdict{}
}

func addMember(ctx context.Context, tx *txn.Tx, a *AddMember) (policy.Verdict, error) {
	actor, err := tx.ActorRole(ctx, stepup.None)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v := a.authorize(actor); !v.Accepted() {
		return v, nil
	}
	if barred, err := tx.IsBarred(ctx, a.Target); err != nil || barred {
		return TargetBanned, err
	}
	entry := modlog.Entry{Action: modlog.Allow, PubKey: a.Target[:], Subject: string(a.Role)}
	switch target, err := tx.StoredRole(ctx, a.Target); {
	case err != nil:
		return policy.Verdict{}, err
	case target != "" && target != a.Role && tx.Event.Tags.Count("role") > 0:
		return policy.Invalid("already a member with another role; use kind 9032 to change it").
			WithCode(errcode.AlreadyMember), nil
	case target != "":
		entry.Subject = string(target)
		return policy.Verdict{}, modlog.Append(ctx, tx, entry)
	}
	if err := Admit(ctx, tx, a.Target, a.Role); err != nil {
		return policy.Verdict{}, err
	}
	return policy.Verdict{}, modlog.Append(ctx, tx, entry)
}

// RemoveMember is the payload of kind 9031. Owners can remove admins and members; admins can remove
// members.
type RemoveMember struct{ Target nostr.PubKey }

var removeMemberHandler = command.Handler[*RemoveMember]{
	Kind:    nostr.KindRelayRemoveMember,
	Rules:   policy.CommandRules{NeedsKey: true, AllowTimedOut: true, EmitBytes: policy.MaxEmitBytes},
	Parse:   parseRemoveMember,
	Execute: removeMember,
	Action:  audit.MemberRemoved,
	Object:  func(_ *txn.Tx, r *RemoveMember) audit.Object { return audit.User(r.Target) },
}

func parseRemoveMember(ve *policy.ValidatedEvent) (*RemoveMember, policy.Verdict) {
	target, v := command.ParseTarget(ve)
	return &RemoveMember{target}, v
}

func (r *RemoveMember) authorize(author nostr.PubKey, actor, target policy.Role) policy.Verdict {
	switch {
	case !actor.Moderates():
		return NotModerator
	case author == r.Target:
		return policy.Invalid("actor not authorized: cannot remove yourself").WithCode(errcode.TargetProtected)
	case target == "":
		return notAMember
	case target == policy.RoleOwner:
		return policy.Invalid("actor not authorized: cannot remove an owner").WithCode(errcode.TargetProtected)
	case target == policy.RoleAdmin && actor != policy.RoleOwner:
		return policy.Invalid("actor not authorized: only an owner can remove an admin").WithCode(errcode.OwnerRequired)
	}
	return policy.Verdict{}
}

func removeMember(ctx context.Context, tx *txn.Tx, r *RemoveMember) (policy.Verdict, error) {
	actor, target, err := Roles(ctx, tx, r.Target)
	if err != nil {
		return policy.Verdict{}, err
	}
	agent, err := AgentRole(ctx, tx.Reader, r.Target)
	if err != nil {
		return policy.Verdict{}, err
	}
	if target != "" && IsHigher(agent, target) {
		target = agent
	}
	if v := r.authorize(tx.Actor, actor, target); !v.Accepted() {
		return v, nil
	}
	admittedBy, err := Kick(ctx, tx, r.Target)
	if err != nil {
		return policy.Verdict{}, err
	}
	return KickResponse(admittedBy), modlog.Append(ctx, tx, modlog.Entry{Action: modlog.Kick, PubKey: r.Target[:]})
}

// ChangeRole is the payload of kind 9032. Owners can change roles. Admins can only turn members into
// guests and back, which they could also do by removing and adding them.
type ChangeRole struct {
	Target nostr.PubKey
	Role   policy.Role
}

var changeRoleHandler = command.Handler[*ChangeRole]{
	Kind:    nostr.KindRelayChangeRole,
	Rules:   policy.CommandRules{NeedsKey: true, AllowTimedOut: true, EmitBytes: policy.MemberEmitBytes},
	Parse:   parseChangeRole,
	Execute: changeRole,
	Action:  audit.MemberRoleChanged,
	Object:  func(_ *txn.Tx, r *ChangeRole) audit.Object { return audit.User(r.Target).With("role", string(r.Role)) },
}

func parseChangeRole(ve *policy.ValidatedEvent) (*ChangeRole, policy.Verdict) {
	target, v := command.ParseTarget(ve)
	if !v.Accepted() {
		return nil, v
	}
	role, v := parseRole(ve, "")
	return &ChangeRole{target, role}, v
}

func (r *ChangeRole) authorize(author nostr.PubKey, actor, target policy.Role) policy.Verdict {
	ordinary := target != "" && !target.Moderates() && !r.Role.Moderates()
	switch {
	case !actor.Moderates(), actor != policy.RoleOwner && !ordinary:
		return notOwner
	case author == r.Target:
		return policy.Invalid("actor not authorized: cannot change your own role").WithCode(errcode.TargetProtected)
	case target == "":
		return notAMember
	case target == policy.RoleOwner:
		return policy.Invalid("actor not authorized: cannot change the role of an owner").WithCode(errcode.TargetProtected)
	}
	return policy.Verdict{}
}

func changeRole(ctx context.Context, tx *txn.Tx, r *ChangeRole) (policy.Verdict, error) {
	actor, target, err := Roles(ctx, tx, r.Target)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v := r.authorize(tx.Actor, actor, target); !v.Accepted() {
		return v, nil
	}
	if !IsHigher(target, r.Role) { // a banned member can only be demoted
		if barred, err := tx.IsBarred(ctx, r.Target); err != nil || barred {
			return TargetBanned, err
		}
	}
	if err := Admit(ctx, tx, r.Target, r.Role); err != nil {
		return policy.Verdict{}, err
	}
	return policy.Verdict{}, modlog.Append(ctx, tx,
		modlog.Entry{Action: modlog.Role, PubKey: r.Target[:], Subject: string(r.Role)})
}

// Leave is the payload of kind 28936. Owners cannot leave.
type Leave struct{}

var leaveHandler = command.Handler[*Leave]{
	Kind:    nostr.KindRelayLeaveRequest,
	Rules:   policy.CommandRules{NeedsKey: true, EmitBytes: policy.MaxEmitBytes},
	Parse:   parseLeave,
	Execute: leave,
	Action:  audit.MemberLeft,
	Object:  func(tx *txn.Tx, _ *Leave) audit.Object { return audit.User(tx.Actor) },
}

func parseLeave(ve *policy.ValidatedEvent) (*Leave, policy.Verdict) {
	if ve.Event.Tags.Count("-") == 0 {
		return nil, policy.Invalid(`a leave request must have a "-" tag`)
	}
	return &Leave{}, policy.Verdict{}
}

func authorizeLeave(ctx context.Context, r txn.Reader, _ *Leave) (policy.Verdict, error) {
	switch role, err := r.ActiveRole(ctx, r.Actor); {
	case err != nil:
		return policy.Verdict{}, err
	case role == "":
		return policy.Invalid("you are not a relay member"), nil
	case role == policy.RoleOwner:
		return policy.Invalid("relay owner cannot leave").WithCode(errcode.OwnerCannotLeave), nil
	}
	return policy.Verdict{}, nil
}

func leave(ctx context.Context, tx *txn.Tx, l *Leave) (policy.Verdict, error) {
	if v, err := authorizeLeave(ctx, tx.Reader, l); err != nil || !v.Accepted() {
		return v, err
	}
	// Leaving ends the person's other sessions, and their role and private channels do not come back.
	if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
		return policy.Verdict{}, err
	}
	return Left, Remove(ctx, tx, tx.Actor)
}

// NotModerator rejects a command that needs an owner or admin. Buzz defines its text.
var NotModerator = policy.Invalid("actor not authorized: must be admin or owner").WithCode(errcode.ModeratorRequired)
