package channel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlCountInvites = stmt.Query2[tenant.ID, int64, int](`
SELECT count(*) FROM ingest.channel_invites WHERE community_id = $1 AND channel_id = $2`,
	stmt.Uses("channel_invites_pkey"))

type putInviteArgs struct {
	Community tenant.ID
	ChannelID int64
	CodeHash  []byte
	Actor     nostr.PubKey
	ExpiresAt time.Time
	MadeBy    string
}

// Creating an existing code renews it.
var sqlPutInvite = stmt.Exec[putInviteArgs](`
INSERT INTO ingest.channel_invites (community_id, channel_id, code_hash, created_by, expires_at, made_by)
VALUES (@community, @channel_id, @code_hash, @actor, @expires_at, nullif(@made_by, ''))
ON CONFLICT (community_id, channel_id, code_hash) WHERE channel_id IS NOT NULL DO UPDATE
SET created_by = excluded.created_by, expires_at = excluded.expires_at, made_by = excluded.made_by`)

// A code is valid only while its creator manages the channel and is neither banned nor a guest.
var sqlInviteValid = stmt.Query3[tenant.ID, int64, []byte, bool](`
SELECT i.expires_at > now() FROM ingest.channel_invites i
JOIN ingest.channel_members_by_key(i.community_id, i.channel_id, i.created_by) AS m ON m.role IN ('owner', 'admin')
WHERE i.community_id = $1 AND i.channel_id = $2 AND i.code_hash = $3
    AND NOT workflow.is_revoked(i.community_id, i.made_by) AND NOT ` + IsSuspended("i") + `
    AND NOT ` + access.LockedOut("$1", "i.created_by") + `
    AND NOT ` + access.Guest("$1", "i.created_by"))

var sqlEndCodes = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.channel_invites i WHERE i.community_id = $1 AND public.whole_community(i.community_id)
    AND `+access.InChannel("$1", "i.channel_id", "$2"), stmt.ScansCommunity("channel_invites"))

var sqlSuspendCodes = stmt.Exec2[tenant.ID, nostr.PubKey](`
WITH codes AS (
    UPDATE ingest.channel_invites i SET suspended_for = array_remove(suspended_for, $2::bytea) || $2::bytea
    WHERE i.community_id = $1 AND public.whole_community(i.community_id)
        AND `+access.InChannel("$1", "i.channel_id", "$2")+`)
UPDATE ingest.invites SET suspended_for = array_remove(suspended_for, $2::bytea) || $2::bytea
WHERE community_id = $1 AND public.whole_community(community_id)
    AND channels && ARRAY(SELECT channel_id FROM ingest.channel_members WHERE community_id = $1 AND pubkey = $2)`,
	stmt.Uses("channel_members_pubkey"), stmt.ScansCommunity("channel_invites", "invites"))

// IsSuspended returns an SQL expression that is true while SuspendCodes applies to i, the alias of a row of
// ingest.channel_invites or ingest.invites.
func IsSuspended(i string) string {
	return `EXISTS (SELECT FROM unnest(` + i + `.suspended_for) AS banned (pubkey)
        WHERE ` + access.Barred(i+".community_id", "banned.pubkey") + `)`
}

// sqlEndInvites is for a channel that becomes private. Nobody had a reason to keep its codes secret until then.
var sqlEndInvites = stmt.Exec2[tenant.ID, int64](`
WITH codes AS (DELETE FROM ingest.channel_invites WHERE community_id = $1 AND channel_id = $2)`+
	withdrawFromInvites("$1", "SELECT $2::bigint"), stmt.Uses("channel_invites_pkey"), stmt.ScansCommunity("invites"))

var sqlPruneInvites = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.channel_invites WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.channel_invites
    WHERE public.by_deadline(expires_at) AND expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`, stmt.Uses("channel_invites_expiry"), stmt.CrossesCommunities("channel_invites"))

const (
	// MaxInviteTTL is the default and maximum lifetime of an invite.
	MaxInviteTTL = 30 * 24 * time.Hour
	// maxInvites is the limit per channel, including expired invites that have not been pruned.
	maxInvites = 100
	// Clients choose the codes, and short ones can be guessed.
	minCodeBytes = 8
	maxCodeBytes = 256
)

// CreateInvite is the payload of kind 9009. Any number of users can join with the code until it
// expires.
type CreateInvite struct {
	Code string
	// ExpiresAt is in Unix seconds.
	ExpiresAt int64
}

var createInviteHandler = command.Handler[*CreateInvite]{
	Kind:    nostr.KindCreateInvite,
	Rules:   policy.CommandRules{DenyGuests: true},
	Parse:   parseCreateInvite,
	Execute: createInvite,
	Action:  audit.InviteCreated,
	Object:  func(tx *txn.Tx, c *CreateInvite) audit.Object { return audit.Channel(tx.Channel).Until(c.ExpiresAt) },
}

func parseCreateInvite(ve *policy.ValidatedEvent) (*CreateInvite, policy.Verdict) {
	code, _ := ve.Event.Tags.First("code")
	if len(code) < minCodeBytes || len(code) > maxCodeBytes {
		return nil, policy.Invalid(fmt.Sprintf("an invite needs a code tag of %d to %d bytes", minCodeBytes, maxCodeBytes))
	}
	until, v := command.ParseExpiration(ve)
	if !v.Accepted() {
		return nil, v
	}
	invite := &CreateInvite{Code: code, ExpiresAt: ve.Event.CreatedAt + int64(MaxInviteTTL/time.Second)}
	if until > invite.ExpiresAt {
		return nil, policy.Invalid("an invite lasts at most 30 days").WithCode(errcode.LifetimeTooLong)
	}
	if until != 0 {
		invite.ExpiresAt = until
	}
	return invite, policy.Verdict{}
}

// Authorize checks that the actor may add an invite to a channel that already has open invites.
func (*CreateInvite) Authorize(ch *Channel, open int) policy.Verdict {
	if v := ch.CheckWritable(); !v.Accepted() {
		return v
	}
	switch {
	case !ch.ActorRole.Manages():
		return notAuthorized
	case ch.Type == Direct:
		return fixedMembership
	case open >= maxInvites:
		return policy.Restricted(fmt.Sprintf("channel invite limit reached (maximum %d)", maxInvites)).
			WithCode(errcode.QuotaReached)
	}
	return policy.Verdict{}
}

func createInvite(ctx context.Context, tx *txn.Tx, c *CreateInvite) (policy.Verdict, error) {
	actor := tx.Actor
	ch, err := Load(ctx, tx, tx.Channel, actor)
	if err != nil {
		return policy.Verdict{}, err
	}
	var open int
	if err := sqlCountInvites(tx.Community, ch.ID).Scan(ctx, tx.Conn, &open); err != nil {
		return policy.Verdict{}, fmt.Errorf("count channel invites: %w", err)
	}
	if v := c.Authorize(ch, open); !v.Accepted() {
		return v, nil
	}
	return policy.Verdict{}, tx.Run(ctx, "store channel invite", sqlPutInvite(putInviteArgs{
		Community: tx.Community, ChannelID: ch.ID, CodeHash: policy.HashInviteCode(c.Code), Actor: actor,
		ExpiresAt: time.Unix(c.ExpiresAt, 0),
		MadeBy:    tx.Origin.Session(),
	}))
}

func isValidInvite(ctx context.Context, tx *txn.Tx, ch *Channel, code string) (bool, error) {
	if code == "" || !ch.Exists {
		return false, nil
	}
	var valid bool
	err := sqlInviteValid(tx.Community, ch.ID, policy.HashInviteCode(code)).Scan(ctx, tx.Conn, &valid)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return false, fmt.Errorf("look up channel invite: %w", err)
	}
	return valid, nil
}

// EndCodes ends the invite codes of a banned user's channels, with which the user could return under a new key.
// It also takes those channels out of guests' invites.
func EndCodes(ctx context.Context, tx *txn.Tx, user nostr.PubKey) error {
	if err := tx.Run(ctx, "take channels out of invites", sqlWithdrawInvites(tx.Community, user)); err != nil {
		return err
	}
	return tx.Run(ctx, "end invite codes", sqlEndCodes(tx.Community, user))
}

// SuspendCodes is like EndCodes, but the codes and the guests' invites work again when the user's ban ends.
func SuspendCodes(ctx context.Context, tx *txn.Tx, user nostr.PubKey) error {
	return tx.Run(ctx, "suspend invites", sqlSuspendCodes(tx.Community, user))
}

// PruneInvites deletes up to limit invites that expired before the given time and returns the
// number deleted.
func (s *Store) PruneInvites(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.db.Prune(ctx, "prune channel invites", sqlPruneInvites(before, limit))
}
