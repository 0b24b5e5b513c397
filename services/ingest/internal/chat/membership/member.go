package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type putMemberRow struct {
	Added   bool
	Changed []byte
}

// sqlPutMember returns true for an insert or false for a role change, and the lower of the old and the
// new position. Returns no row if nothing changed.
var sqlPutMember = stmt.Query3[tenant.ID, nostr.PubKey, policy.Role, putMemberRow](`
INSERT INTO ingest.community_members (community_id, pubkey, role) VALUES ($1, $2, $3)
ON CONFLICT (community_id, pubkey) DO UPDATE SET role = excluded.role, role_changed_at = now()
WHERE community_members.role <> excluded.role
RETURNING xmax = 0 AS added, least(` + position + `,
    (SELECT ` + position + ` FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2)) AS changed`)

var sqlRemoveMember = stmt.Query2[tenant.ID, nostr.PubKey, []byte](`
DELETE FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2 RETURNING ` + position)

// sqlRememberRole lets company sign-in keep a demotion when the person returns.
var sqlRememberRole = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.people p SET last_role = m.role FROM ingest.community_members m
WHERE p.community_id = $1 AND p.pubkey = $2 AND m.community_id = $1 AND m.pubkey = $2`)

var sqlDeleteProvisionalAgent = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.agents WHERE community_id = $1 AND pubkey = $2 AND provisional`)

var sqlProvisionalAgents = stmt.Query2[tenant.ID, nostr.PubKey, nostr.PubKey](`
SELECT pubkey FROM ingest.agents WHERE owner = $2 AND community_id = $1 AND provisional`, stmt.Uses("agents_owner"))

// sqlRecordAdmission records that user $2 has added key $3, or has changed its role.
var sqlRecordAdmission = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
INSERT INTO ingest.admissions (community_id, sponsor, pubkey) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`)

// departed is the sponsor of the row in ingest.admissions that marks a former member.
const departed = `decode(repeat('00', 32), 'hex')`

var sqlRecordDeparture = stmt.Exec2[tenant.ID, nostr.PubKey](`
INSERT INTO ingest.admissions (community_id, sponsor, pubkey) VALUES ($1, ` + departed + `, $2) ON CONFLICT DO NOTHING`)

// A key keeps its role while its lease has ended, and while it is banned.
var sqlModerates = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT ` + access.ModeratorRole(access.StoredRole("$1", "$2")) + ` AND NOT ` + access.LockedOut("$1", "$2"))

// sqlAdmittedBy returns the owner through whom a non-member agent has access.
var sqlAdmittedBy = stmt.Query2[tenant.ID, nostr.PubKey, []byte](`
SELECT a.owner FROM ingest.agents a
WHERE a.community_id = $1 AND a.pubkey = $2 AND ` + access.Admitted("$1", "$2"))

var (
	// ErrNotModerator means that the actor is not an owner or admin of the community, or is banned.
	ErrNotModerator = fault.New(fault.Restricted, "only relay owners and admins can do this").
			WithCode(errcode.ModeratorRequired)
	// ErrBanned means that the user is banned from the community.
	ErrBanned = errors.New("user is banned")
)

// AsModerator runs fn under the community lock and returns the resulting ACL version. It
// returns ErrNotModerator unless actor is an owner or admin. It also checks this before locking, so
// unauthorized callers cannot stall the community. It refuses an old session unless e exempts the change.
func AsModerator(
	ctx context.Context, db *events.Store, community tenant.ID, actor nostr.PubKey, e stepup.Exemption,
	fn func(*txn.Tx) error,
) (uint64, error) {
	err := db.Precheck(ctx, community, actor, func(r txn.Reader) error { return requireModerator(ctx, r) })
	if err != nil {
		return 0, err
	}
	return db.ModifyActive(ctx, community, actor, func(tx *txn.Tx) error {
		if err := requireModerator(ctx, tx.Reader); err != nil {
			return err
		}
		if err := tx.CheckSignIn(ctx, e); err != nil {
			return err
		}
		return fn(tx)
	})
}

func requireModerator(ctx context.Context, r txn.Reader) error {
	var moderates bool
	switch err := sqlModerates(r.Community, r.Actor).Scan(ctx, r.Conn, &moderates); {
	case err != nil:
		return fmt.Errorf("read role: %w", err)
	case !moderates:
		return ErrNotModerator
	}
	return nil
}

// Roles returns tx.ActorRole, and the stored role of the user with the given key.
func Roles(ctx context.Context, tx *txn.Tx, key nostr.PubKey) (actor, target policy.Role, err error) {
	if actor, err = tx.ActorRole(ctx, stepup.None); err != nil {
		return "", "", err
	}
	target, err = tx.StoredRole(ctx, key)
	return actor, target, err
}

// Put adds a member or changes a member's role. If anything changed, it emits the NIP-43 events and
// bumps the ACL version.
func Put(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey, role policy.Role) error {
	changed, err := Upsert(ctx, tx, pubkey, role)
	if err != nil || !changed {
		return err
	}
	return tx.BumpACL(ctx, pubkey)
}

// Admit is like Put, and also adds a newcomer or a promoted guest to the default channels. Imports and key
// replacements use Put, because they bring their own channels.
func Admit(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey, role policy.Role) error {
	before, err := tx.StoredRole(ctx, pubkey)
	if err != nil {
		return err
	}
	if err := Put(ctx, tx, pubkey, role); err != nil || before != "" && before != policy.RoleGuest ||
		role == policy.RoleGuest {
		return err
	}
	return channel.JoinDefaults(ctx, tx, pubkey)
}

// Upsert is like Put but does not bump the ACL version, for use in a community that was just
// created. It reports whether anything changed.
func Upsert(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey, role policy.Role) (bool, error) {
	if err := tx.RejectBots(ctx, "a bot has access without a role in the community", pubkey); err != nil {
		return false, err
	}
	row, err := sqlPutMember(tx.Community, pubkey, role).One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("store member: %w", err)
	}
	if row.Added {
		// The key may not know who claimed it, and must not inherit that user's bans.
		err := tx.Run(ctx, "end provisional attestation", sqlDeleteProvisionalAgent(tx.Community, pubkey))
		if err != nil {
			return false, err
		}
	}
	if sponsor := tx.Actor; !sponsor.IsZero() && sponsor != pubkey {
		if err := tx.Run(ctx, "record admission", sqlRecordAdmission(tx.Community, sponsor, pubkey)); err != nil {
			return false, err
		}
	}
	// Clients that do not read the whole list learn of a new role from this event too.
	emitAdded(tx, pubkey, role)
	if !row.Added && !role.Moderates() {
		if err := deleteInvitesBy(ctx, tx, pubkey); err != nil {
			return false, err
		}
	}
	if role == policy.RoleGuest {
		tx.Effects.Access.Guests = append(tx.Effects.Access.Guests, pubkey[:])
		if err := dismissAgents(ctx, tx, pubkey); err != nil {
			return false, err
		}
	}
	return true, updateList(ctx, tx, row.Changed)
}

// dismissAgents removes the agents that depend on a new guest from their channels, and revokes
// their connections.
func dismissAgents(ctx context.Context, tx *txn.Tx, guest nostr.PubKey) error {
	_, dependent, err := agentsOf(ctx, tx, guest)
	if err != nil || len(dependent) == 0 {
		return err
	}
	if err := tx.Revoke(ctx, dependent...); err != nil {
		return err
	}
	return channel.DismissAgents(ctx, tx, dependent)
}

// Remove removes a user from the community and its channels, and revokes the user's delegations, such
// as API tokens and webhooks. Agents that depend on the user for access lose their channels and
// delegations too. In a closed community, the others are locked out until the user returns. Remove
// revokes the agents' connections but not the user's, so a user who leaves still receives the response.
func Remove(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey) error {
	agents, dependent, err := agentsOf(ctx, tx, pubkey)
	if err != nil {
		return err
	}
	inChannels, err := channel.RemoveFromAll(ctx, tx, append(dependent, pubkey))
	if err != nil {
		return err
	}
	if err := delegation.Revoke(ctx, tx, append(dependent, pubkey)...); err != nil {
		return err
	}
	for _, agent := range agents {
		tx.RecheckSessions(agent)
	}
	if err := tx.Run(ctx, "remember role", sqlRememberRole(tx.Community, pubkey)); err != nil {
		return err
	}
	var changed []byte
	err = sqlRemoveMember(tx.Community, pubkey).Scan(ctx, tx.Conn, &changed)
	wasMember := err == nil
	if !wasMember && !errors.Is(err, pgx.ErrNoRows) {
		return fmt.Errorf("remove member: %w", err)
	}
	if wasMember {
		if err := tx.Run(ctx, "record departure", sqlRecordDeparture(tx.Community, pubkey)); err != nil {
			return err
		}
		emitRemoved(tx, pubkey)
		if err := updateList(ctx, tx, changed); err != nil {
			return err
		}
	}
	if !wasMember && !inChannels {
		return nil
	}
	return tx.BumpACL(ctx, pubkey)
}

// RevokeWithAgents calls tx.Revoke for a user and for the user's agents.
func RevokeWithAgents(ctx context.Context, tx *txn.Tx, user nostr.PubKey) error {
	agents, _, err := agentsOf(ctx, tx, user)
	if err != nil {
		return err
	}
	return tx.Revoke(ctx, append(agents, user)...)
}

// RevokeDelegations revokes the delegations of a user and of all of the user's agents. Unlike Remove, it
// includes the agents that are members in their own right, because those share the user's ban.
func RevokeDelegations(ctx context.Context, tx *txn.Tx, user nostr.PubKey) error {
	agents, _, err := agentsOf(ctx, tx, user)
	if err != nil {
		return err
	}
	// These attestations end, so another member could attest the keys and bring them back into their channels.
	provisional, err := sqlProvisionalAgents(tx.Community, user).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read provisional agents: %w", err)
	}
	if err := channel.DismissAgents(ctx, tx, provisional); err != nil {
		return err
	}
	return delegation.Revoke(ctx, tx, append(agents, user)...)
}

// Kick calls Remove and, in a closed community, revokes the user's connections. If the user is an
// agent that still has access to a closed community through its owner, Kick returns that owner.
func Kick(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey) (admittedBy *nostr.PubKey, err error) {
	if err := Remove(ctx, tx, pubkey); err != nil || !tx.CommunityState().Closed {
		return nil, err
	}
	tx.RecheckSessions(pubkey) // Remove has raised the version, unless the key had nothing to lose
	var owner []byte
	switch err := sqlAdmittedBy(tx.Community, pubkey).Scan(ctx, tx.Conn, &owner); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("check access through owner: %w", err)
	}
	return new(nostr.PubKey(owner)), nil
}

// KickResponse returns the OK response for a result of Kick. An owner in the response tells the
// moderator that the agent keeps its access until it is banned or its owner is removed.
func KickResponse(admittedBy *nostr.PubKey) policy.Verdict {
	if admittedBy == nil {
		return policy.Verdict{}
	}
	return policy.Response(map[string]any{"admitted_by": admittedBy.String()})
}
