package moderation

import (
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type banPubKeyArgs struct {
	Community tenant.ID
	Target    nostr.PubKey
	Reason    string
	Actor     nostr.PubKey
	Until     int64

	Deactivated, ByOperator bool
}

// sqlBanPubKey replaces an existing ban, but only the operator replaces the operator's. The ban of a deactivated
// person does not expire before the reactivation. A moderator could otherwise lift either with a short ban.
var sqlBanPubKey = stmt.Exec[banPubKeyArgs](`
INSERT INTO ingest.banned_pubkeys AS b
    (community_id, pubkey, reason, decided_by, by_operator, expires_at, postponed_expiry)
VALUES (@community, @target, @reason, @actor, @by_operator,
    CASE WHEN NOT @deactivated THEN to_timestamp(nullif(@until::bigint, 0)) END,
    CASE WHEN @deactivated THEN to_timestamp(nullif(@until::bigint, 0)) END)
ON CONFLICT (community_id, pubkey) DO UPDATE
SET reason = excluded.reason, decided_by = excluded.decided_by, decided_at = excluded.decided_at,
    by_operator = excluded.by_operator, expires_at = excluded.expires_at, postponed_expiry = excluded.postponed_expiry
WHERE excluded.by_operator OR NOT b.by_operator`)

var sqlUnbanPubKey = stmt.Query2[tenant.ID, nostr.PubKey, nostr.PubKey](`
DELETE FROM ingest.banned_pubkeys WHERE community_id = $1 AND pubkey = $2
RETURNING pubkey`)

var sqlWithdrawApprovals = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.transfer_approvals WHERE community_id = $1 AND approver = $2`,
	stmt.ScansCommunity("transfer_approvals"))

// sqlIsDeactivated ignores the accounts of a provider that has been removed, which cannot reactivate them.
var sqlIsDeactivated = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2 AND NOT p.active)
    AND EXISTS (SELECT FROM ingest.identity_providers i WHERE i.community_id = $1)`)

type timeOutArgs struct {
	Community tenant.ID
	Target    nostr.PubKey
	Reason    string
	Actor     nostr.PubKey
	Until     int64
}

// sqlTimeOut replaces an existing timeout.
var sqlTimeOut = stmt.Exec[timeOutArgs](`
INSERT INTO ingest.timeouts (community_id, pubkey, reason, decided_by, expires_at)
VALUES (@community, @target, @reason, @actor, to_timestamp(@until::bigint))
ON CONFLICT (community_id, pubkey) DO UPDATE
SET reason = excluded.reason, decided_by = excluded.decided_by, decided_at = excluded.decided_at,
    expires_at = excluded.expires_at`)

// sqlLongerBan and sqlLongerTimeout are true if a sanction of key $2 until $3 would shorten the one that it replaces.
var (
	sqlLongerBan = stmt.Query3[tenant.ID, nostr.PubKey, int64, bool](`
SELECT EXISTS (SELECT FROM ingest.banned_pubkeys
    WHERE community_id = $1 AND pubkey = $2 AND (expires_at <= to_timestamp($3::bigint)) IS NOT TRUE)`)

	sqlLongerTimeout = stmt.Query3[tenant.ID, nostr.PubKey, int64, bool](`
SELECT EXISTS (SELECT FROM ingest.timeouts
    WHERE community_id = $1 AND pubkey = $2 AND (expires_at <= to_timestamp($3::bigint)) IS NOT TRUE)`)
)

var sqlExpiredBans = stmt.Query1[int, tenant.ID](`
SELECT community_id FROM (
    SELECT * FROM ingest.banned_pubkeys
    WHERE public.by_deadline(expires_at) AND expires_at <= (SELECT public.confirmed_now()) OFFSET 0
) AS due GROUP BY community_id ORDER BY min(expires_at) LIMIT $1`, stmt.Uses("banned_pubkeys_expiry"),
	stmt.CrossesCommunities("banned_pubkeys"))

// The limit keeps the events about the returning members within one bus message.
var sqlDeleteExpiredBans = stmt.Query1[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.banned_pubkeys WHERE community_id = $1 AND pubkey = ANY (ARRAY(
    SELECT pubkey FROM ingest.banned_pubkeys WHERE community_id = $1
        AND expires_at <= (SELECT public.confirmed_now()) LIMIT 50))
RETURNING pubkey`,
	stmt.ScansCommunity("banned_pubkeys"))

var sqlPruneTimeouts = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.timeouts WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.timeouts
    WHERE public.by_deadline(expires_at) AND expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`, stmt.Uses("timeouts_expiry"), stmt.CrossesCommunities("timeouts"))

var (
	// ModeratorsOnly rejects an actor who is not an owner or admin.
	ModeratorsOnly = policy.Restricted("moderator access required")
	// OwnerProtected rejects a sanction against an owner.
	OwnerProtected = policy.Restricted("an owner cannot be removed, banned or timed out").
			WithCode(errcode.TargetOutranks)
	// AdminProtected rejects an admin's sanction against an admin.
	AdminProtected = policy.Restricted("only an owner can remove, ban or time out an admin").
			WithCode(errcode.TargetOutranks)
	// Deactivated rejects lifting the ban of a person whom the provider has deactivated.
	Deactivated = policy.Restricted("this person's company account is deactivated; reactivate it at the provider, " +
		"or ask the relay's operator to run: apiary community reinstate").WithCode(errcode.TargetDeactivated)
	// OperatorsBan rejects a moderator who lifts a ban that the operator has imposed.
	OperatorsBan = policy.Restricted("the relay's operator has offboarded this person, and can let them return " +
		"with: apiary community reinstate").WithCode(errcode.TargetOffboarded)
	// RelayProtected rejects a ban or timeout of the relay's key, which would silence every workflow and
	// incoming webhook in the community.
	RelayProtected = policy.Restricted(
		"the relay signs all workflow and webhook messages; disable the workflow or revoke the webhook instead")
)

// authorizeRoles checks that actor outranks target. This also keeps moderators from sanctioning
// themselves.
func authorizeRoles(actor, target policy.Role) policy.Verdict {
	switch {
	case !actor.Moderates():
		return ModeratorsOnly
	case target == policy.RoleOwner:
		return OwnerProtected
	case target == policy.RoleAdmin && actor != policy.RoleOwner:
		return AdminProtected
	}
	return policy.Verdict{}
}

// authorize checks that the actor may sanction target.
func authorize(ctx context.Context, tx *txn.Tx, target nostr.PubKey, e stepup.Exemption) (policy.Verdict, error) {
	actor, err := tx.ActorRole(ctx, e)
	if err != nil {
		return policy.Verdict{}, err
	}
	rank, err := tx.Rank(ctx, target)
	return authorizeRoles(actor, rank), err
}

// authorizeWithAgents checks that the actor may sanction target and all of target's agents, which
// share its bans, timeouts and removal. Nobody may sanction the relay.
func authorizeWithAgents(
	ctx context.Context, tx *txn.Tx, target nostr.PubKey, e stepup.Exemption,
) (policy.Verdict, error) {
	v, err := authorize(ctx, tx, target, e)
	if err != nil || !v.Accepted() {
		return v, err
	}
	if tx.Key != nil && target == tx.Key.PubKey() {
		return RelayProtected, nil
	}
	agent, err := membership.AgentRole(ctx, tx.Reader, target)
	if err != nil || agent == "" {
		return v, err
	}
	actor, err := tx.ActiveRole(ctx, tx.Actor)
	return authorizeRoles(actor, agent), err
}

// authorize checks that the actor may impose s. longer is sqlLongerBan or sqlLongerTimeout.
func (s *Sanction) authorize(
	ctx context.Context, tx *txn.Tx, longer func(tenant.ID, nostr.PubKey, int64) *stmt.Rows[bool],
) (policy.Verdict, error) {
	shortens, err := longer(tx.Community, s.Target, s.Until).One(ctx, tx.Conn)
	if err != nil {
		return policy.Verdict{}, fmt.Errorf("read earlier sanction: %w", err)
	}
	exemption := stepup.None
	if !shortens && s.Until != 0 && s.Until <= tx.Now+int64(stepup.MaxSanction.Seconds()) {
		exemption = stepup.ShortSanction
	}
	return authorizeWithAgents(ctx, tx, s.Target, exemption)
}

// ban denies the target access. Its memberships and roles stay until Store.RemoveLeavers ends them (ADR 176).
func ban(ctx context.Context, tx *txn.Tx, s *Sanction) error {
	earlier, err := SanctionsOf(ctx, tx.Reader, s.Target)
	if err != nil {
		return err
	}
	deactivated, err := sqlIsDeactivated(tx.Community, s.Target).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read account: %w", err)
	}
	args := banPubKeyArgs{
		Community: tx.Community, Target: s.Target, Reason: s.Reason, Actor: tx.Actor, Until: s.Until,
		Deactivated: deactivated || s.by == ByProvider, ByOperator: s.by == ByOperator,
	}
	if err := cutOff(ctx, tx, s.Target, s.Until == 0 || args.Deactivated || earlier.Endless); err != nil {
		return err
	}
	if _, err := sqlBanPubKey(args).Exec(ctx, tx.Conn); err != nil {
		return fmt.Errorf("store ban: %w", err)
	}
	if earlier.Banned {
		return nil
	}
	return membership.Relist(ctx, tx, s.Target)
}

// cutOff closes the connections of a key that is being banned. An endless ban also revokes all that acts for the key.
// Any other only signs it out, because the rest is refused for as long as the key has no access.
func cutOff(ctx context.Context, tx *txn.Tx, key nostr.PubKey, endless bool) error {
	if err := membership.RevokeWithAgents(ctx, tx, key); err != nil {
		return err
	}
	if !endless {
		return signOut(ctx, tx, key)
	}
	if err := membership.RevokeDelegations(ctx, tx, key); err != nil {
		return err
	}
	if err := channel.EndCodes(ctx, tx, key); err != nil {
		return err
	}
	return tx.Run(ctx, "withdraw approvals", sqlWithdrawApprovals(tx.Community, key))
}

// signOut ends a key's sessions, which still record what they made, so that a stolen one can be revoked later.
func signOut(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	if err := credential.SignOutEverywhere(ctx, tx, key); err != nil {
		return err
	}
	if err := delegation.Interrupt(ctx, tx, key); err != nil {
		return err
	}
	return channel.SuspendCodes(ctx, tx, key)
}

// unbanAsModerator is unban for tx.Actor, who can lift only a ban that they could impose.
func unbanAsModerator(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey) (policy.Verdict, error) {
	sanctions, err := SanctionsOf(ctx, tx.Reader, pubkey)
	if err != nil {
		return policy.Verdict{}, err
	}
	if sanctions.Banned {
		v, err := authorizeWithAgents(ctx, tx, pubkey, stepup.None)
		if err != nil || !v.Accepted() && v != RelayProtected {
			return v, err
		}
	}
	return unban(ctx, tx, pubkey, ByModerator)
}

// unban lifts a ban, unless the provider has deactivated the key's account. Only the operator lifts the operator's ban.
func unban(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey, by Authority) (policy.Verdict, error) {
	sanctions, err := SanctionsOf(ctx, tx.Reader, pubkey)
	if err != nil {
		return policy.Verdict{}, err
	}
	if sanctions.Banned {
		if deactivated, err := sqlIsDeactivated(tx.Community, pubkey).One(ctx, tx.Conn); err != nil || deactivated {
			return Deactivated, err
		}
		if sanctions.ByOperator && by != ByOperator {
			return OperatorsBan, nil
		}
	}
	if sanctions.Endless {
		// The ban has missed what other services stored while it committed.
		if err := membership.RevokeDelegations(ctx, tx, pubkey); err != nil {
			return policy.Verdict{}, err
		}
	}
	return policy.Verdict{}, liftBans(ctx, tx, sqlUnbanPubKey(tx.Community, pubkey))
}

// liftBans runs a statement that deletes bans and returns their keys, and announces the keys' return.
func liftBans(ctx context.Context, tx *txn.Tx, lift *stmt.Rows[nostr.PubKey]) error {
	lifted, err := lift.All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("lift ban: %w", err)
	}
	for _, key := range lifted {
		if err := tx.BumpACL(ctx, key); err != nil {
			return err
		}
		if err := groups.Resume(ctx, tx, key); err != nil {
			return err
		}
		if err := membership.Relist(ctx, tx, key); err != nil {
			return err
		}
	}
	return nil
}

// timeOut denies the target write access.
func timeOut(ctx context.Context, tx *txn.Tx, s *Sanction) error {
	tx.Effects.Access.Community = true
	return tx.Run(ctx, "store timeout", sqlTimeOut(timeOutArgs{
		Community: tx.Community, Target: s.Target, Reason: s.Reason, Actor: tx.Actor, Until: s.Until,
	}))
}

// ExpireBans deletes expired bans in up to limit communities, and returns the number of communities.
func (s *Store) ExpireBans(ctx context.Context, limit int) (int, error) {
	communities, err := sqlExpiredBans(limit).All(ctx, s.db.Pool)
	if err != nil {
		return 0, fmt.Errorf("find expired bans: %w", err)
	}
	var failures error // a community that is moving must not delay the others
	for _, community := range communities {
		if _, err := s.db.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
			return liftBans(ctx, tx, sqlDeleteExpiredBans(community))
		}); err != nil && !errors.Is(err, txn.ErrNoCommunity) {
			failures = errors.Join(failures, fmt.Errorf("expire bans: %w", err))
		}
	}
	return len(communities), failures
}

// PruneTimeouts deletes up to limit timeouts that ended before the given time and returns the
// number deleted.
func (s *Store) PruneTimeouts(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.db.Prune(ctx, "prune timeouts", sqlPruneTimeouts(before, limit))
}
