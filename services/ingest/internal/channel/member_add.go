package channel

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

var (
	// Gives user $4 the role $5 on behalf of actor $3. A manager whose added_by is not in the channel
	// becomes independent of that user, who could otherwise demote the manager by joining.
	// Indexes: channel_members_pkey, agents_pkey.
	sqlPutMember = `
INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role, added_by)
SELECT $1, $2, $4, $5, CASE WHEN $5 NOT IN ('owner', 'admin') OR EXISTS (SELECT FROM ingest.channel_members o
    WHERE o.community_id = $1 AND o.channel_id = $2 AND o.pubkey = source.pubkey) THEN source.pubkey END
FROM (
    SELECT CASE WHEN m.pubkey IS NULL THEN ` + responsibleUser + ` ELSE m.added_by END AS pubkey
    FROM (SELECT) AS one
    LEFT JOIN ingest.channel_members m ON m.community_id = $1 AND m.channel_id = $2 AND m.pubkey = $4
) AS source
ON CONFLICT (community_id, channel_id, pubkey) DO UPDATE SET role = excluded.role, added_by = excluded.added_by`

	// Returns whether a user has access to the community or only needs to sign in, the user's owner if it
	// is an agent, and its agent profile (kind 10100).
	// Indexes: communities_pkey, community_members_pkey, agents_pkey, banned_pubkeys_pkey,
	// addresses_pkey, events_id.
	sqlInvitee = `
SELECT ` + access.Admits("c", "$2") + ` OR ` + access.Lapsed("c.id", "$2") + ` AND ` + access.Member("c.id", "$2") + `,
    ` + access.OwnerOf("c.id", "$2") + `,
    (SELECT e.body FROM ingest.addresses a
        JOIN ingest.events e ON e.community_id = a.community_id AND e.id = a.id
        WHERE a.community_id = c.id AND a.kind = 10100 AND a.pubkey = $2 AND a.d = '')
FROM ingest.communities c WHERE c.id = $1`
)

// MaxMembers is the maximum number of members per channel.
const MaxMembers = 10_000

var (
	// JoinDenied rejects a request to join a private or missing channel without revealing which it is.
	JoinDenied = policy.Restricted("channel not found or invite code required")
	// AlreadyMember rejects a join request from a member.
	AlreadyMember = policy.Verdict{Reason: fault.Exists, Message: "you are already a member of this channel"}

	channelFull = policy.Restricted(fmt.Sprintf("channel member limit reached (maximum %d)", MaxMembers))
)

// PutUser is the payload of kind 9000, which adds a member or changes a member's role.
type PutUser struct {
	Target nostr.PubKey
	// Role is optional. If it is empty, an existing member's role is unchanged and a new member gets
	// RoleMember, or the lower role of the owner who brings it.
	Role Role
}

var putUserHandler = command.Handler[*PutUser]{
	Kind:    nostr.KindPutUser,
	Rules:   policy.CommandRules{EmitBytes: policy.MemberEmitBytes},
	Parse:   parsePutUser,
	Execute: putUser,
	Action:  audit.ChannelMemberSet,
	Object: func(tx *txn.Tx, p *PutUser) audit.Object {
		return audit.User(p.Target).In(tx.Channel).With("role", string(p.Role))
	},
}

func parsePutUser(c *policy.Candidate) (*PutUser, policy.Verdict) {
	target, v := command.ParseTarget(c)
	if !v.Accepted() {
		return nil, v
	}
	put := &PutUser{Target: target}
	role, ok := c.Event.Tags.First("role")
	// Buzz uses a role tag. NIP-29 puts the role after the key in the p tag.
	for t := range c.Event.Tags.All("p") {
		if len(t) > 3 || ok && len(t) > 2 && t[2] != "" && t[2] != role {
			return nil, policy.Invalid("a member can have only one role")
		}
		if !ok && len(t) > 2 {
			role = t[2]
			ok = true
		}
	}
	if !ok || role == "" {
		return put, policy.Verdict{}
	}
	switch put.Role = Role(role); put.Role {
	case RoleOwner, RoleAdmin, RoleMember, RoleGuest, RoleBot:
		return put, policy.Verdict{}
	}
	return nil, policy.Invalid("invalid role: " + strconv.QuoteToASCII(role[:min(len(role), 64)]))
}

// Authorize checks the actor's permissions. Unless the channel is closed, anyone who can see it may
// add members, except for its guests and those of the community. Nobody grants a role above their
// own, or above the member role that they could get by joining.
func (p *PutUser) Authorize(ch *Channel) policy.Verdict {
	if v := ch.checkWritable(false); !v.Accepted() {
		return v
	}
	actor := ch.ActingRole()
	switch {
	case ch.Closed && actor == "":
		return policy.NotChannelMember
	case ch.Type == Direct && ch.TargetRole == "":
		return fixedMembership
	case ch.TargetRole == "" && ch.actor.Role == access.RoleGuest:
		return policy.NotForGuests
	case ch.TargetRole == "" && actor == RoleGuest:
		return policy.Invalid("guests cannot add members")
	case ch.TargetRole == "" && actor == RoleBot && (ch.Private || ch.Closed) && p.newRole(ch) == RoleMember:
		return policy.Invalid("a bot can add only bots and guests to this channel")
	case ch.TargetRole == "" && p.Role.Manages() && !actor.Manages():
		return policy.Invalid("only owners/admins may make others owners/admins")
	case ch.TargetRole == "" && ch.Members >= MaxMembers:
		return channelFull
	case ch.TargetRole == "":
		return p.authorizeRole(ch)
	case p.Role == "" || p.Role == ch.TargetRole:
		return policy.Verdict{}
	case !actor.Manages():
		return policy.Invalid("only owners/admins may change an active member's role")
	case ch.targetIsLastOwner():
		return policy.Invalid("cannot demote the last owner — transfer ownership first")
	}
	return p.authorizeRole(ch)
}

// newRole returns the role of a target that is not a member yet.
func (p *PutUser) newRole(ch *Channel) Role { return cmp.Or(p.Role, ch.capRole(RoleMember)) }

// authorizeRole allows only owners to grant or revoke ownership, and limits the role of an agent.
func (p *PutUser) authorizeRole(ch *Channel) policy.Verdict {
	if (p.Role == RoleOwner || ch.TargetRole == RoleOwner) && ch.ActingRole() != RoleOwner {
		return policy.Invalid("only owners may grant or revoke ownership")
	}
	if ch.capRole(p.Role) != p.Role {
		return policy.Invalid("an agent cannot have a higher role than the owner who brought it")
	}
	return policy.Verdict{}
}

func putUser(ctx context.Context, tx *txn.Tx, p *PutUser) (policy.Verdict, error) {
	ch, err := loadForMember(ctx, tx, p.Target)
	if err != nil {
		return policy.Verdict{}, err
	}
	if v := p.Authorize(ch); !v.Accepted() {
		return v, nil
	}
	if ch.TargetRole != "" {
		if p.Role == "" || p.Role == ch.TargetRole {
			return policy.Verdict{}, nil
		}
		return policy.Verdict{}, setRole(ctx, tx, ch, p.Target, p.Role)
	}
	if v, err := AuthorizeInvitee(ctx, tx, p.Target); err != nil || !v.Accepted() {
		return v, err
	}
	return policy.Verdict{}, addMember(ctx, tx, ch, p.Target, p.newRole(ch))
}

// AuthorizeInvitee checks that key has access to the community and that its add policy lets the
// actor add it to a channel.
func AuthorizeInvitee(ctx context.Context, tx *txn.Tx, key nostr.PubKey) (policy.Verdict, error) {
	var hasAccess bool
	var owner []byte
	var raw eventlog.JSON
	if err := tx.Conn.QueryRow(ctx, sqlInvitee, tx.Community, key[:]).Scan(&hasAccess, &owner, &raw); err != nil {
		return policy.Verdict{}, fmt.Errorf("read add policy: %w", err)
	}
	addPolicy := policy.AddAnyone
	var profile struct {
		Content string `json:"content"`
	}
	if json.Unmarshal(raw, &profile) == nil {
		addPolicy = policy.ParseAddPolicy(profile.Content)
	}
	switch {
	case !hasAccess:
		return policy.Invalid("target is not a relay member"), nil
	case tx.Actor == key:
		return policy.Verdict{}, nil
	case addPolicy == policy.AddNobody:
		return policy.Invalid("policy:nobody — this agent has disabled external channel additions"), nil
	case addPolicy == policy.AddOwnerOnly && owner == nil:
		return policy.Invalid("policy:owner_only — this agent has no owner set"), nil
	case addPolicy == policy.AddOwnerOnly && nostr.PubKey(owner) != tx.Actor:
		return policy.Invalid(
			"policy:owner_only — only the agent owner (" + hex.EncodeToString(owner) + ") can add this agent"), nil
	}
	return policy.Verdict{}, nil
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

func parseJoin(c *policy.Candidate) (*Join, policy.Verdict) {
	code, _ := c.Event.Tags.First("code")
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
	case ch.Members >= MaxMembers:
		return channelFull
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
	role := ch.capRole(RoleMember)
	if err := addMember(ctx, tx, ch, actor, role); err != nil {
		return policy.Verdict{}, err
	}
	// NIP-29 clients track membership through kind 9000 events.
	tx.Emit(txn.Draft{Kind: nostr.KindPutUser, Channel: ch.H, Tags: nostr.Tags{
		{"h", ch.H}, {"p", actor.String(), string(role)},
	}})
	return policy.Verdict{}, nil
}

// addMember adds a new member and announces it.
func addMember(ctx context.Context, tx *txn.Tx, ch *Channel, key nostr.PubKey, role Role) error {
	if err := setRole(ctx, tx, ch, key, role); err != nil {
		return err
	}
	EmitNotice(tx, ch, notice{Type: "member_joined", Actor: tx.Actor.String(), Target: key.String()})
	notify(tx, ch, nostr.KindMemberAdded, key)
	return nil
}

// setRole inserts or updates the target of loadForMember, and demotes the agents that would outrank
// it.
func setRole(ctx context.Context, tx *txn.Tx, ch *Channel, key nostr.PubKey, role Role) error {
	if err := storeRole(ctx, tx, ch, key, role); err != nil {
		return err
	}
	if err := demoteAgents(ctx, tx, ch, role); err != nil {
		return err
	}
	if err := bumpACL(ctx, tx, ch); err != nil {
		return err
	}
	return emitSnapshot(ctx, tx, ch, membersPart)
}

func storeRole(ctx context.Context, tx *txn.Tx, ch *Channel, key nostr.PubKey, role Role) error {
	err := tx.Exec(ctx, "store channel member", sqlPutMember, tx.Community, ch.ID, tx.Actor[:], key[:], role)
	if err != nil || role.Manages() {
		return err
	}
	return deleteInvitesBy(ctx, tx, ch, key)
}
