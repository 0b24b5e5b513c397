package channel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type channelRow struct {
	Channel
	ACLVersion  uint64
	TTLDeadline *time.Time
}

var sqlChannel = stmt.Query2[tenant.ID, string, channelRow](`
SELECT id, acl_version, name, about, picture, banner, topic, purpose, type, visibility = 'private' AS private,
    coalesce(ttl_seconds, 0) AS ttl,
    previous_required, archived_at IS NOT NULL AS archived, ttl_deadline, restricted, closed,
    announcement, ` + isDefault + ` AS default,
    labels, coalesce(source_creator, created_by) AS creator, created_at,
    deleted_at IS NOT NULL AS deleted
FROM ingest.channels WHERE community_id = $1 AND h = $2`)

type rolesArgs struct {
	Community tenant.ID
	ChannelID int64
	Actor     nostr.PubKey
	Target    nostr.PubKey
}

type rolesRow struct {
	ActorRole     Role
	TargetRole    Role
	Owners        int
	Members       int
	OwnsOwner     bool
	OwnsTarget    bool
	CommunityRole access.Role
	Barred        bool
	StandsIn      bool
}

// sqlRoles returns the roles of actor @actor and target @target, the owner and member counts, whether
// one of the actor's agents owns the channel, whether the target is the actor's agent, and the actor's
// community role.
var sqlRoles = stmt.Query[rolesArgs, rolesRow](`
SELECT `+access.StoredChannelRole("@community", "@channel_id", "@actor")+` AS actor_role,
    `+access.StoredChannelRole("@community", "@channel_id", "@target")+` AS target_role,
    (SELECT count(*) `+ownersOf("@channel_id")+`) AS owners,
    coalesce((SELECT member_count FROM ingest.channels WHERE community_id = @community AND id = @channel_id),
        (SELECT count(*) `+membersOf("@channel_id")+`)) AS members,
    EXISTS (SELECT FROM ingest.agents a WHERE a.owner = @actor AND a.community_id = @community AND NOT a.provisional
        AND `+access.StoredChannelRole("@community", "@channel_id", "a.pubkey")+` = 'owner'
        AND NOT `+access.Barred("@community", "a.pubkey")+`)
        AND NOT `+access.Guest("@community", "@actor")+` AS owns_owner,
    `+access.Owns("@community", "@actor", "@target")+` AS owns_target,
    `+access.StoredRole("@community", "@actor")+` AS community_role,
    `+access.Barred("@community", "@actor")+` AS barred,
    (SELECT `+access.StandsIn("@community", "ch", "@actor")+`
        FROM ingest.channels_by_id(@community, @channel_id) AS ch) IS TRUE AS stands_in`,
	stmt.Uses("agents_owner", "channel_members_order"))

var sqlBumpACL = stmt.Query2[tenant.ID, int64, uint64](`
UPDATE ingest.channels SET acl_version = acl_version + 1 WHERE community_id = $1 AND id = $2 RETURNING acl_version`)

// Role is a member's role in a channel. Non-members have the empty role.
type Role string

// Channel roles.
const (
	RoleOwner  Role = "owner"
	RoleAdmin  Role = "admin"
	RoleMember Role = "member"
	RoleGuest  Role = "guest"
	RoleBot    Role = "bot"
)

// Manages reports whether the role may change the channel and its members.
func (r Role) Manages() bool { return r == RoleOwner || r == RoleAdmin }

// Type is a channel's purpose.
type Type string

// Channel types. A Direct channel is a conversation.
const (
	Stream   Type = "stream"
	Forum    Type = "forum"
	Direct   Type = "dm"
	Workflow Type = "workflow"
	System   Type = access.SystemType
)

// Spec holds a channel's settings.
type Spec struct {
	// These fields are shown to members and may be empty.
	Name, About, Picture, Banner, Topic, Purpose string
	Type                                         Type
	// Labels let clients find the channel (NIP-CL). They mean nothing to the relay.
	Labels []string
	// Private hides the channel from non-members. It has the effect of Restricted and Closed too.
	Private bool
	// Restricted allows only members to write, and Closed requires an invite to join (NIP-29).
	Restricted, Closed bool
	// Announcement makes those who join guests, who only read and react.
	Announcement bool
	// TTL is the idle time in seconds after which the channel is archived, or 0 for never.
	TTL int32
	// PreviousRequired requires messages to reference earlier events (NIP-29 previous tag).
	PreviousRequired bool
}

// JoinRole returns the role of a new member for whom nobody has chosen one.
func (s *Spec) JoinRole() Role {
	if s.Announcement {
		return RoleGuest
	}
	return RoleMember
}

// Channel is a channel's state together with the roles of a command's actor and target.
type Channel struct {
	Spec
	// H is the channel's ID in h tags.
	H string
	// Exists is false if there is no such channel. Only H is set in that case.
	Exists bool
	// ID is the database key.
	ID       int64
	Archived bool
	// Creator never changes. If an import did not name one, it is the Origin, which is nobody's key.
	Creator   nostr.PubKey
	CreatedAt time.Time
	// Default is true if the community's default_channels names the channel.
	Default bool
	// Deleted is true while the channel is in the trash. It is then private and archived, and has no members.
	Deleted bool
	// ActorRole and TargetRole are empty for non-members. ActorRole is also empty during a ban.
	ActorRole, TargetRole Role
	// Owners and Members are the counts when the channel was loaded. Members includes owners.
	Owners, Members int
	// OwnsOwner reports whether one of the actor's agents (NIP-OA) owns the channel. It is false for
	// a guest of the community, who cannot own agents.
	OwnsOwner bool
	// OwnsTarget reports whether the target is one of the actor's agents.
	OwnsTarget bool

	// These are set only by loadForMember.
	targetAgents []agentMember
	target       standing

	actor      access.User
	actorKey   nostr.PubKey
	standsIn   bool
	moderating bool // set only by permit
	aclVersion uint64
	deadline   *time.Time // when the channel is archived if it stays idle; nil for never
}

var (
	notInChannel    = policy.Invalid("actor is not an active member").WithCode(errcode.ChannelMembershipRequired)
	notAuthorized   = policy.Invalid("actor not authorized").WithCode(errcode.ChannelAdminRequired)
	fixedMembership = policy.Invalid("DM participants cannot be changed")
)

// Load reads channel h and the roles that tx.Actor and target have in it. A missing channel is not
// an error.
func Load(ctx context.Context, tx *txn.Tx, h string, target nostr.PubKey) (*Channel, error) {
	return loadAs(ctx, tx, h, tx.Actor, target)
}

// loadAs is like Load for an actor who has delegated the command.
func loadAs(ctx context.Context, tx *txn.Tx, h string, actor, target nostr.PubKey) (*Channel, error) {
	ch, err := Read(ctx, tx.Reader, h)
	if err != nil || !ch.Exists {
		return ch, err
	}
	var row rolesRow
	args := rolesArgs{Community: tx.Community, ChannelID: ch.ID, Actor: actor, Target: target}
	err = sqlRoles(args).Scan(ctx, tx.Conn, &row)
	if !row.Barred {
		ch.ActorRole = row.ActorRole
		ch.actor.Role = row.CommunityRole
	}
	ch.actorKey = actor
	ch.standsIn = row.StandsIn
	ch.TargetRole = row.TargetRole
	ch.Owners = row.Owners
	ch.Members = row.Members
	ch.OwnsOwner = row.OwnsOwner
	ch.OwnsTarget = row.OwnsTarget
	if err != nil {
		return nil, fmt.Errorf("read channel roles: %w", err)
	}
	updateState(tx, ch)
	return ch, nil
}

// Read is like Load but reads only the settings. It needs no lock.
func Read(ctx context.Context, r txn.Reader, h string) (*Channel, error) {
	row, err := sqlChannel(r.Community, h).One(ctx, r.Conn)
	ch := &row.Channel
	ch.H = h
	ch.aclVersion = row.ACLVersion
	ch.deadline = row.TTLDeadline
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return ch, nil
	case err != nil:
		return nil, fmt.Errorf("read channel: %w", err)
	}
	ch.Exists = true
	return ch, nil
}

// updateState copies ch into the batch state, from which envelope headers are built.
func updateState(tx *txn.Tx, ch *Channel) {
	tx.State.Channels[policy.ChannelKey{Community: tx.Community, H: ch.H}] = policy.Channel{
		ID: ch.ID, Private: ch.Private, Restricted: ch.Restricted, Announcement: ch.Announcement, Archived: ch.Archived,
		ACLVersion: ch.aclVersion,
		System:     ch.Type == System, MaybeHidden: ch.Type == Direct,
	}
}

// bumpACL increments the channel's ACL version after a change of the channel itself, which makes fanout
// recheck access before it delivers later events.
func bumpACL(ctx context.Context, tx *txn.Tx, ch *Channel) error {
	if err := sqlBumpACL(tx.Community, ch.ID).Scan(ctx, tx.Conn, &ch.aclVersion); err != nil {
		return fmt.Errorf("bump channel ACL version: %w", err)
	}
	tx.Effects.Access.Channels = append(tx.Effects.Access.Channels, ch.ID)
	updateState(tx, ch)
	return nil
}

// permit returns the verdict of authorize. If that rejects a moderator of the community, permit asks again, with the
// actor as an owner of the channel (ADR 69). That is an act of administration, so the error can be
// stepup.ErrRequired. It excludes conversations and hidden channels.
func (ch *Channel) permit(
	ctx context.Context, tx *txn.Tx, e stepup.Exemption, authorize func(*Channel) policy.Verdict,
) (policy.Verdict, error) {
	if v := authorize(ch); v.Accepted() || !ch.actor.Role.Moderates() || ch.Type == Direct || ch.Hidden() {
		return v, nil
	}
	asOwner := *ch
	asOwner.moderating = true
	if v := authorize(&asOwner); !v.Accepted() {
		return v, nil
	}
	return policy.Verdict{}, tx.CheckSignIn(ctx, e)
}

// ActorManages reports whether tx.Actor manages the channel, or may act as its owner because they moderate the
// community. In the second case, the error can be stepup.ErrRequired.
func (ch *Channel) ActorManages(ctx context.Context, tx *txn.Tx, e stepup.Exemption) (bool, error) {
	v, err := ch.permit(ctx, tx, e, func(ch *Channel) policy.Verdict {
		if !ch.actingRole().Manages() {
			return notAuthorized
		}
		return policy.Verdict{}
	})
	return err == nil && v.Accepted(), err
}

// actingRole returns the role whose powers the actor has. A stand-in acts as an owner (ADR 176). So does a
// moderator of the community, but only within permit.
func (ch *Channel) actingRole() Role {
	if ch.standsIn || ch.moderating {
		return RoleOwner
	}
	return ch.ActorRole
}

// CanManage reports whether the actor manages the channel or owns an agent that owns it. Owning
// such an agent does not make a private channel visible.
func (ch *Channel) CanManage() bool { return ch.actingRole().Manages() || ch.OwnsOwner }

// CheckPoster rejects an actor who is not one of the members who post in the channel.
func (ch *Channel) CheckPoster() policy.Verdict {
	switch role := ch.actingRole(); {
	case role == "":
		return policy.NotChannelMember
	case !ch.posts(role):
		return policy.ReadOnly
	}
	return policy.Verdict{}
}

// posts reports whether someone who sees the channel, and has the role, writes in it.
func (ch *Channel) posts(role Role) bool {
	return access.Seat{Role: string(role), Restricted: ch.Restricted, Announcement: ch.Announcement}.Posts()
}

// CheckWritable rejects commands in missing, hidden and archived channels. Missing and hidden
// channels get the same verdict.
func (ch *Channel) CheckWritable() policy.Verdict {
	if ch.Archived && !ch.Hidden() {
		return policy.ChannelArchived
	}
	return ch.CheckVisible()
}

// CheckVisible is CheckWritable for commands that only remove content or access. Those are allowed in
// an archived channel, which can still be read.
func (ch *Channel) CheckVisible() policy.Verdict {
	if ch.Hidden() {
		return policy.NotChannelMember
	}
	return policy.Verdict{}
}

// Hidden reports whether the channel is missing or invisible to the actor.
func (ch *Channel) Hidden() bool {
	return !ch.Exists || !ch.actor.Sees(access.Channel{Private: ch.Private, Member: ch.ActorRole != ""})
}
