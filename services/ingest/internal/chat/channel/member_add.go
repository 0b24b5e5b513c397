package channel

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var (
	// JoinDenied rejects a request to join a private or missing channel without revealing which it is.
	JoinDenied = policy.Restricted("channel not found or invite code required").WithCode(errcode.ChannelInviteRequired)
	// AlreadyMember rejects a join request from a member.
	AlreadyMember = policy.Verdict{Reason: fault.Exists, Message: "you are already a member of this channel"}
)

const (
	// maxPutUsers is the maximum number of p tags in kind 9000.
	maxPutUsers = 100
	// arrivalBytes is enough for the notification of one new member, and for their key in the notice.
	arrivalBytes = 1024 + policy.EnvelopeOverhead
)

// PutUser is one p tag of kind 9000, which adds a member or changes a member's role.
type PutUser struct {
	Target nostr.PubKey
	// Role is optional. If it is empty, an existing member's role is unchanged and a new member gets
	// the channel's JoinRole, or the lower role of the owner who brings it.
	Role Role
}

var putUserHandler = command.Handler[[]PutUser]{
	Kind:           nostr.KindPutUser,
	Rules:          policy.CommandRules{EmitBytes: policy.MemberEmitBytes},
	ExtraEmitBytes: func(list []PutUser) int { return (len(list) - 1) * arrivalBytes },
	Parse:          parsePutUsers,
	Execute:        putUsers,
	Action:         audit.ChannelMemberSet,
	// putUsers audits the other targets.
	Object: func(tx *txn.Tx, list []PutUser) audit.Object { return list[len(list)-1].object(tx) },
}

func (p *PutUser) object(tx *txn.Tx) audit.Object {
	return audit.User(p.Target).In(tx.Channel).With("role", string(p.Role))
}

func parsePutUsers(ve *policy.ValidatedEvent) ([]PutUser, policy.Verdict) {
	if ve.Event.Tags.Count("p") > maxPutUsers {
		return nil, policy.Invalid(fmt.Sprintf("too many p tags (maximum %d)", maxPutUsers)).WithCode(errcode.TooManyItems)
	}
	commonRole, _ := ve.Event.Tags.First("role")
	var list []PutUser
	for tag := range ve.Event.Tags.All("p") {
		put, v := parsePutUser(tag, commonRole)
		if !v.Accepted() {
			return nil, v
		}
		if slices.ContainsFunc(list, func(other PutUser) bool { return other.Target == put.Target }) {
			return nil, policy.Invalid("two p tags have the same key")
		}
		list = append(list, put)
	}
	if len(list) == 0 {
		return nil, command.InvalidTarget
	}
	return list, policy.Verdict{}
}

// parsePutUser parses a p tag. NIP-29 puts the role after the key. Buzz uses a role tag, whose value
// is role.
func parsePutUser(tag nostr.Tag, role string) (PutUser, policy.Verdict) {
	target, err := nostr.ParsePubKey(tag.Value())
	if err != nil {
		return PutUser{}, command.InvalidTarget
	}
	if len(tag) > 2 {
		role = cmp.Or(role, tag[2])
	}
	switch {
	case len(tag) > 3, len(tag) > 2 && tag[2] != "" && tag[2] != role:
		return PutUser{}, policy.Invalid("a member can have only one role")
	case !slices.Contains(roleOrder, Role(role)):
		return PutUser{}, policy.Invalid("invalid role: " + strconv.QuoteToASCII(role[:min(len(role), 64)]))
	}
	return PutUser{target, Role(role)}, policy.Verdict{}
}

// Authorize checks the actor's permissions. Unless the channel is closed, anyone who can see it may
// add members, except for its guests and those of the community. Nobody grants a role above their
// own, or above the role that they could get by joining. Only managers choose who posts announcements.
func (p *PutUser) Authorize(ch *Channel) policy.Verdict {
	if v := ch.CheckVisible(); !v.Accepted() {
		return v
	}
	actor := ch.actingRole()
	onlyReads := actor == RoleGuest || actor == "" && ch.Announcement
	switch {
	case ch.Archived && !p.demotes(ch):
		return policy.ChannelArchived
	case ch.Closed && actor == "":
		return policy.NotChannelMember
	case ch.Type == Direct && ch.TargetRole == "":
		return fixedMembership
	case ch.TargetRole == "" && ch.actor.Role == access.RoleGuest:
		return policy.NotForGuests
	case ch.TargetRole == "" && onlyReads && p.Target != ch.actorKey:
		return policy.Invalid("guests cannot add members").WithCode(errcode.NotForGuests)
	case ch.TargetRole == "" && ch.Announcement && p.newRole(ch) != RoleGuest && !actor.Manages():
		return policy.Invalid("only owners/admins may let someone post in an announcement channel").
			WithCode(errcode.ChannelAdminRequired)
	case ch.TargetRole == "" && actor == RoleBot && (ch.Private || ch.Closed) && p.newRole(ch) == RoleMember:
		return policy.Invalid("a bot can add only bots and guests to this channel")
	case ch.TargetRole == "" && p.Role.Manages() && !actor.Manages():
		return policy.Invalid("only owners/admins may make others owners/admins").WithCode(errcode.ChannelAdminRequired)
	case ch.TargetRole == "":
		return p.authorizeRole(ch)
	case !p.changes(ch) && onlyReads: // the command would be stored in the channel
		return policy.ReadOnly
	case !p.changes(ch):
		return policy.Verdict{}
	case !actor.Manages():
		return policy.Invalid("only owners/admins may change an active member's role").
			WithCode(errcode.ChannelAdminRequired)
	case ch.targetIsLastOwner():
		return policy.Invalid("cannot demote the last owner — transfer ownership first").WithCode(errcode.LastOwner)
	}
	return p.authorizeRole(ch)
}

// newRole returns the role that the target gets if p changes it.
func (p *PutUser) newRole(ch *Channel) Role { return cmp.Or(p.Role, ch.capRole(ch.JoinRole())) }

func (p *PutUser) demotes(ch *Channel) bool { return p.Role != "" && ch.TargetRole.outranks(p.Role) }

// changes reports whether p adds the target or gives it another role.
func (p *PutUser) changes(ch *Channel) bool {
	return ch.TargetRole == "" || p.Role != "" && p.Role != ch.TargetRole
}

// shiftsControl reports whether p appoints a manager or demotes another owner. Both need a recent sign-in, or a thief
// would appoint a key of their own, which needs none.
func (p *PutUser) shiftsControl(ch *Channel, actor nostr.PubKey) bool {
	return p.Role.Manages() && p.Role.outranks(ch.TargetRole) ||
		ch.TargetRole == RoleOwner && p.demotes(ch) && p.Target != actor
}

// authorizeRole allows only owners to grant or revoke ownership, and limits the role of an agent.
func (p *PutUser) authorizeRole(ch *Channel) policy.Verdict {
	if (p.Role == RoleOwner || ch.TargetRole == RoleOwner) && ch.actingRole() != RoleOwner {
		return policy.Invalid("only owners may grant or revoke ownership").WithCode(errcode.ChannelOwnerRequired)
	}
	if ch.capRole(p.Role) != p.Role {
		return policy.Invalid("an agent cannot have a higher role than the owner who brought it").
			WithCode(errcode.AgentRoleTooHigh)
	}
	return policy.Verdict{}
}

// putUsers applies all of list or none of it.
func putUsers(ctx context.Context, tx *txn.Tx, list []PutUser) (policy.Verdict, error) {
	keys := make([]nostr.PubKey, len(list))
	for i, p := range list {
		keys[i] = p.Target
	}
	ch, standings, err := loadForMembers(ctx, tx, keys)
	if err != nil {
		return policy.Verdict{}, err
	}
	if !ch.Exists { // authorizePuts refuses it like a hidden channel
		standings = make([]standing, len(keys))
	}
	invitees, err := readInvitees(ctx, tx, keys...)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v, err := authorizePuts(ctx, tx, ch, list, standings, invitees); err != nil || !v.Accepted() {
		return v, err
	}
	for _, p := range list[:len(list)-1] {
		tx.Audit(audit.ChannelMemberSet, p.object(tx))
	}
	if err := endInvitesOfDemoted(ctx, tx, ch, list, standings); err != nil {
		return policy.Verdict{}, err
	}
	members, added := planPuts(ch, list, standings)
	if len(members) == 0 {
		return policy.Verdict{}, nil
	}
	if err := Set(ctx, tx, ch, "", members...); err != nil {
		return policy.Verdict{}, err
	}
	return policy.Verdict{}, announceMembers(ctx, tx, ch, added...)
}

// endInvitesOfDemoted ends the invites of a channel that needs one, if list makes a member a guest. That person may
// know their codes, and could leave and return as a member.
func endInvitesOfDemoted(ctx context.Context, tx *txn.Tx, ch *Channel, list []PutUser, standings []standing) error {
	for i, p := range list {
		if p.Role == RoleGuest && standings[i].Role.outranks(RoleGuest) && (ch.Private || ch.Closed) && !ch.Announcement {
			return tx.Run(ctx, "end invites", sqlEndInvites(tx.Community, ch.ID))
		}
	}
	return nil
}

// planPuts returns the memberships that list changes, and the keys of the new members among them.
func planPuts(ch *Channel, list []PutUser, standings []standing) (members []Member, added []nostr.PubKey) {
	roles := map[string]Role{}
	for i, p := range list {
		s := standings[i]
		s.SourceRole = cmp.Or(roles[string(s.Source)], s.SourceRole) // an earlier target may be this one's owner
		ch.retarget(s)
		if !p.changes(ch) {
			continue
		}
		m := ch.targetAs(p.newRole(ch))
		members = append(members, m)
		roles[string(m.Key[:])] = m.Role
		if s.Role == "" {
			added = append(added, m.Key)
		}
	}
	return members, added
}

// AddBot adds an agent to channel h as if tx.Actor had asked. A rejection is a *txn.RejectedError.
func AddBot(ctx context.Context, tx *txn.Tx, h string, agent nostr.PubKey) error {
	tx.Channel = h
	put := PutUser{Target: agent, Role: RoleBot}
	v, err := putUsers(ctx, tx, []PutUser{put})
	if err == nil && !v.Accepted() {
		return &txn.RejectedError{Verdict: v}
	}
	tx.Audit(audit.ChannelMemberSet, put.object(tx))
	return err
}

// authorizePuts checks each element of list, given its standing and its invitee. Several targets can only be added, or
// be demoted if they are not managers. Other changes that are allowed one by one could together leave no owner.
func authorizePuts(
	ctx context.Context, tx *txn.Tx, ch *Channel, list []PutUser, standings []standing, invitees []invitee,
) (v policy.Verdict, err error) {
	for i, p := range list {
		ch.retarget(standings[i])
		switch v, err = ch.permit(ctx, tx, stepup.None, p.Authorize); {
		case err != nil, !v.Accepted():
		case invitees[i].Barred && ch.TargetRole != "" && !p.demotes(ch):
			v = noAccess
		case !p.changes(ch):
			continue
		case ch.TargetRole == "":
			ch.Members++
			v = invitees[i].authorizeAsMember(tx.Actor)
		case len(list) > 1 && (ch.TargetRole.Manages() || !p.demotes(ch)):
			v = policy.Invalid("changing a member's role requires an event with one p tag")
		}
		if err == nil && v.Accepted() && p.shiftsControl(ch, tx.Actor) {
			err = tx.CheckSignIn(ctx, stepup.None)
		}
		if !v.Accepted() && len(list) > 1 {
			v.Message += "; no member was added, because of " + p.Target.String()
		}
		if err != nil || !v.Accepted() {
			return v, err
		}
	}
	return v, nil
}

// Join is the payload of kind 9021.
type Join struct {
	// Code is the invite code, if any.
	Code string
}

var joinHandler = command.Handler[*Join]{
	Kind:    nostr.KindJoinRequest,
	Rules:   policy.CommandRules{EmitBytes: policy.MemberEmitBytes},
	Parse:   parseJoin,
	Execute: join,
	Action:  audit.ChannelJoined,
	Object:  func(tx *txn.Tx, _ *Join) audit.Object { return audit.User(tx.Actor).In(tx.Channel) },
}

func parseJoin(ve *policy.ValidatedEvent) (*Join, policy.Verdict) {
	code, _ := ve.Event.Tags.First("code")
	return &Join{code}, policy.Verdict{}
}

// Authorize checks that the actor may join. A hidden or closed channel requires a valid invite
// code.
func (*Join) Authorize(ch *Channel, validCode bool) policy.Verdict {
	switch {
	case !ch.Exists, (ch.Hidden() || ch.Closed) && ch.ActorRole == "" && !validCode:
		return JoinDenied
	case ch.ActorRole != "":
		return AlreadyMember
	case ch.Archived:
		return policy.ChannelArchived
	case ch.Type == Direct:
		return fixedMembership
	}
	return policy.Verdict{}
}

func join(ctx context.Context, tx *txn.Tx, j *Join) (policy.Verdict, error) {
	actor := tx.Actor
	ch, err := loadForMember(ctx, tx, actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	valid, err := isValidInvite(ctx, tx, ch, j.Code)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v := j.Authorize(ch, valid); !v.Accepted() {
		return v, nil
	}
	m := ch.targetAs(ch.JoinRole())
	if err := Set(ctx, tx, ch, "", m); err != nil {
		return policy.Verdict{}, err
	}
	if err := announceMembers(ctx, tx, ch, actor); err != nil {
		return policy.Verdict{}, err
	}
	// NIP-29 clients track membership through kind 9000 events.
	tx.Emit(txn.Draft{Kind: nostr.KindPutUser, Channel: ch.H, Tags: nostr.Tags{
		{"h", ch.H}, {"p", actor.String(), string(m.Role)},
	}})
	return policy.Verdict{}, nil
}

// announceMembers publishes a change of the member list, and announces the members that it added.
func announceMembers(ctx context.Context, tx *txn.Tx, ch *Channel, added ...nostr.PubKey) error {
	if err := emitSnapshot(ctx, tx, ch, membersPart); err != nil {
		return err
	}
	var joined People
	joined.Add(added...)
	emitMemberNotice(tx, ch, notice{Type: "member_joined", Actor: tx.Actor.String()}, joined)
	return Notify(ctx, tx, ch, added, nil)
}
