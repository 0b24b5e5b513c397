package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlCountInvites = stmt.Query1[tenant.ID, int](`
SELECT count(*) FROM ingest.invites WHERE community_id = $1 AND public.whole_community(community_id)`,
	stmt.ScansCommunity("invites"))

type insertInviteArgs struct {
	Community tenant.ID
	CodeHash  []byte
	Role      policy.Role
	Actor     nostr.PubKey
	TTL       float64
	Uses      int
	MadeBy    string
	Channels  []int64
}

var sqlInsertInvite = stmt.Query[insertInviteArgs, time.Time](`
INSERT INTO ingest.invites (community_id, code_hash, role, created_by, expires_at, max_uses, made_by, channels)
VALUES (@community, @code_hash, @role, @actor, now() + make_interval(secs => @ttl), nullif(@uses, 0),
    nullif(@made_by, ''), @channels)
RETURNING expires_at`)

type checkClaimRow struct {
	LockedOut bool
	Current   policy.Role
	Granted   policy.Role
	Expired   bool
	UsedUp    bool
	// LacksChannel is true if the key has a company account, and is not in one of the invite's channels.
	LacksChannel bool
}

// sqlCheckClaim always returns one row, even for an unknown code. A code is valid only while its creator
// is a moderator and is not banned. Owner invites come from an operator and have no creator.
var sqlCheckClaim = stmt.Query3[tenant.ID, nostr.PubKey, []byte, checkClaimRow](`
SELECT ` + access.LockedOut("$1", "$2") + ` AS locked_out,
    ` + access.StoredRole("$1", "$2") + ` AS current,
    coalesce(i.role, '') AS granted, coalesce(i.expires_at <= now(), false) AS expired, coalesce(i.uses >= i.max_uses,
        false) AS used_up,
    EXISTS (SELECT FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2)
        AND EXISTS (SELECT FROM unnest(i.channels) AS named (id)
            WHERE ` + access.StoredChannelRole("$1", "named.id", "$2") + ` = '') AS lacks_channel
FROM (SELECT) AS one
LEFT JOIN ingest.invites i ON i.community_id = $1 AND i.code_hash = $3
    AND NOT workflow.is_revoked(i.community_id, i.made_by) AND NOT ` + channel.IsSuspended("i") + `
    AND (i.role = 'owner' OR ` + access.Moderator("$1", "i.created_by") + `)`)

// sqlUseInvite also records that the invite's creator has admitted key $3, unless that is a member already. An owner
// invite has no creator.
var sqlUseInvite = stmt.Exec3[tenant.ID, []byte, nostr.PubKey](`
WITH used AS (
    UPDATE ingest.invites SET uses = uses + 1 WHERE community_id = $1 AND code_hash = $2 RETURNING created_by, role
)
INSERT INTO ingest.admissions (community_id, sponsor, pubkey)
SELECT $1, created_by, $3 FROM used WHERE role <> 'owner' AND ` + access.StoredRole("$1", "$3") + ` = ''
ON CONFLICT DO NOTHING`)

type invitedChannelRow struct {
	H     string
	Maker nostr.PubKey
}

// sqlInvitedChannels returns the channels that invite $2 names. It returns none if key $3 has left the community
// before, because leaving and returning would otherwise undo a removal from a channel.
var sqlInvitedChannels = stmt.Query3[tenant.ID, []byte, nostr.PubKey, invitedChannelRow](`
SELECT ch.h, i.created_by AS maker FROM ingest.invites i
CROSS JOIN unnest(i.channels) AS named (id)
CROSS JOIN ingest.channels_by_id($1, named.id) AS ch
WHERE i.community_id = $1 AND i.code_hash = $2 AND NOT EXISTS (
    SELECT FROM ingest.admissions WHERE community_id = $1 AND sponsor = ` + departed + ` AND pubkey = $3)`)

var sqlPruneInvites = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.invites WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.invites
    WHERE public.by_deadline(expires_at) AND expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`, stmt.Uses("invites_expiry"), stmt.CrossesCommunities("invites"))

// MaxInvites is the maximum number of invites per community, including expired ones that have not
// been pruned.
const MaxInvites = 1000

// codePrefix distinguishes stored codes from the self-verifying codes of Buzz-compatible relays.
const codePrefix = "v2."

// Errors returned by MintInvite and ClaimInvite.
var (
	ErrInviteInvalid  = errors.New("invite not found")
	ErrInviteExpired  = errors.New("invite has expired")
	ErrInviteUsedUp   = errors.New("invite has no uses left")
	ErrAlreadyMember  = errors.New("user is already a member")
	ErrPolicyRequired = errors.New("join policy not accepted")
	ErrTooManyInvites = fault.New(fault.Restricted, fmt.Sprintf("at most %d invites can be open", MaxInvites)).
				WithCode(errcode.LimitReached)
)

// Invite is a newly created invite.
type Invite struct {
	// Code is the secret to give to invitees. Only its hash is stored.
	Code      string
	ExpiresAt time.Time
	// Event carries the code as an unstored, relay-signed kind 28935 event. It is nil without a relay
	// key.
	Event *nostr.Event
}

func newInviteCode() string {
	var random [18]byte
	_, _ = rand.Read(random[:])
	return codePrefix + base64.RawURLEncoding.EncodeToString(random[:])
}

// InviteObject identifies an invite in the audit log by a prefix of its hash. Codes are random, so
// this links claims to their invite without revealing the code.
func InviteObject(hash []byte) audit.Object {
	return audit.Object{Type: "invite", ID: inviteID(hash)}
}

func inviteObject(code string) audit.Object { return InviteObject(policy.HashInviteCode(code)) }

// MintInvite creates an invite to the given role that is valid for ttl and for the given number of
// uses; 0 means unlimited uses. Newcomers join the channels with the given IDs. It can return
// ErrNotModerator, ErrTooManyInvites and the fault of channel.CheckInvited.
func (s *Store) MintInvite(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, role policy.Role, ttl time.Duration, uses int,
	channels ...string,
) (Invite, error) {
	invite := Invite{Code: newInviteCode()}
	_, err := AsModerator(ctx, s.db, community, actor, stepup.None, func(tx *txn.Tx) error {
		var open int
		if err := sqlCountInvites(community).Scan(ctx, tx.Conn, &open); err != nil {
			return err
		}
		if open >= MaxInvites {
			return ErrTooManyInvites
		}
		keys, err := channel.CheckInvited(ctx, tx, channels)
		if err != nil {
			return err
		}
		args := insertInviteArgs{
			Community: community, CodeHash: policy.HashInviteCode(invite.Code), Role: role, Actor: actor,
			TTL: ttl.Seconds(), Uses: uses, Channels: keys,
			MadeBy: tx.Origin.Session(),
		}
		err = sqlInsertInvite(args).Scan(ctx, tx.Conn, &invite.ExpiresAt)
		if err != nil {
			return err
		}
		object := inviteObject(invite.Code).Until(invite.ExpiresAt.Unix()).With("max_uses", strconv.Itoa(uses))
		if role != policy.RoleMember {
			object = object.With("role", string(role))
		}
		tx.Audit(audit.InviteCreated, object)
		if tx.Key == nil {
			return nil
		}
		invite.Event = &nostr.Event{
			Kind: nostr.KindRelayInvite, CreatedAt: tx.Now, Tags: nostr.Tags{{"-"}, {"claim", invite.Code}},
		}
		return invite.Event.Sign(tx.Key)
	})
	if err != nil {
		return Invite{}, fmt.Errorf("mint invite: %w", err)
	}
	return invite, nil
}

// InviteOwner returns the code of a single-use invite for the owner role, and revokes the previous
// one. The caller must be acting for an operator.
func InviteOwner(ctx context.Context, tx *txn.Tx) (string, error) {
	const ttl = 24 * time.Hour
	var noCreator nostr.PubKey
	if err := deleteInvitesBy(ctx, tx, noCreator); err != nil {
		return "", err
	}
	code := newInviteCode()
	tx.Audit(audit.InviteCreated, inviteObject(code).With("role", string(policy.RoleOwner)))
	return code, tx.Run(ctx, "invite owner", sqlInsertInvite(insertInviteArgs{
		Community: tx.Community, CodeHash: policy.HashInviteCode(code), Role: policy.RoleOwner,
		Actor: noCreator, TTL: ttl.Seconds(), Uses: 1,
		MadeBy: tx.Origin.Session(),
	}).Command)
}

// Claim is a user's request to join with an invite.
type Claim struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	// Code is the invite code. Receipt is the result of JoinPolicy.Accept, if any.
	Code, Receipt string
}

// ClaimInvite adds a member and returns the member's role. It can return ErrInviteInvalid,
// ErrInviteExpired, ErrInviteUsedUp, ErrPolicyRequired and ErrBanned. For an existing member it
// returns the current role and ErrAlreadyMember, unless an owner invite promotes the member. Company
// sign-in makes a person a member before they can claim their invite, so a member with a company account
// still joins the invite's channels, and keeps their role.
//
// Anyone can call it, so it validates the claim before it takes the community lock.
func (s *Store) ClaimInvite(ctx context.Context, c Claim) (policy.Role, error) {
	epoch, err := s.db.Epoch(ctx)
	if err != nil {
		return "", err
	}
	var role policy.Role
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		role, err = s.checkClaim(ctx, r, c.Code, c.Receipt)
		return err
	})
	if err == nil {
		_, err = s.db.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) (err error) {
			tx.Audit(audit.InviteClaimed, inviteObject(c.Code))
			role, err = s.claim(ctx, tx, c.Code, c.Receipt)
			return err
		})
	}
	if errors.Is(err, ErrAlreadyMember) { // clients treat this as success
		err = cmp.Or(postgres.AwaitReplication(ctx, s.db.Pool, epoch), err)
	}
	if err != nil {
		return role, fmt.Errorf("claim invite: %w", err)
	}
	return role, nil
}

// checkClaim returns the role that the code would give the actor, or one of ClaimInvite's errors.
func (s *Store) checkClaim(ctx context.Context, r txn.Reader, code, receipt string) (policy.Role, error) {
	row, err := sqlCheckClaim(r.Community, r.Actor, policy.HashInviteCode(code)).One(ctx, r.Conn)
	promotes := row.Granted == policy.RoleOwner && row.Current != row.Granted
	helpsMember := (promotes || row.LacksChannel) && !row.Expired && !row.UsedUp
	switch {
	case err != nil:
		return "", fmt.Errorf("look up invite: %w", err)
	case row.LockedOut:
		return "", ErrBanned
	case row.Current != "" && !helpsMember:
		return row.Current, ErrAlreadyMember
	case row.Granted == "":
		return "", ErrInviteInvalid
	case row.Expired:
		return "", ErrInviteExpired
	case row.UsedUp:
		return "", ErrInviteUsedUp
	case s.joinPolicy != nil && !s.joinPolicy.Verify(r.Community, code, receipt):
		return "", ErrPolicyRequired
	case row.Current != "" && !promotes:
		return row.Current, nil
	}
	return row.Granted, nil
}

// claim validates the code, consumes one use and adds the actor as a member.
func (s *Store) claim(ctx context.Context, tx *txn.Tx, code, receipt string) (policy.Role, error) {
	role, err := s.checkClaim(ctx, tx.Reader, code, receipt)
	if err != nil {
		return role, err
	}
	if _, err := sqlUseInvite(tx.Community, policy.HashInviteCode(code), tx.Actor).Exec(ctx, tx.Conn); err != nil {
		return "", fmt.Errorf("use invite: %w", err)
	}
	if role == policy.RoleOwner && s.OnOwnerInvite != nil {
		if err := s.OnOwnerInvite(ctx, tx); err != nil {
			return "", err
		}
	}
	if err := Admit(ctx, tx, tx.Actor, role); err != nil {
		return "", err
	}
	channels, err := sqlInvitedChannels(tx.Community, policy.HashInviteCode(code), tx.Actor).All(ctx, tx.Conn)
	if err != nil {
		return "", fmt.Errorf("read the invite's channels: %w", err)
	}
	for _, ch := range channels {
		if err := channel.JoinInvited(ctx, tx, ch.H, ch.Maker); err != nil {
			return "", err
		}
	}
	return role, nil
}

// deleteInvitesBy deletes a former moderator's invites, so that they do not become valid again
// after a later promotion.
func deleteInvitesBy(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey) error {
	return tx.Run(ctx, "delete member's invites", delegation.DeleteInvites(tx.Community, [][]byte{pubkey[:]}))
}

// PruneInvites deletes up to limit invites that expired before the given time and returns the
// number deleted.
func (s *Store) PruneInvites(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.db.Prune(ctx, "prune invites", sqlPruneInvites(before, limit))
}
