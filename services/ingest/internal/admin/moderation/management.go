package moderation

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlAllowKind = stmt.Exec2[tenant.ID, int32](`
INSERT INTO ingest.allowed_kinds (community_id, kind) VALUES ($1, $2) ON CONFLICT DO NOTHING`)

var sqlDisallowKind = stmt.Exec2[tenant.ID, int32](`
DELETE FROM ingest.allowed_kinds WHERE community_id = $1 AND kind = $2`)

var sqlCountNetworks = stmt.Query2[tenant.ID, netip.Prefix, int](`
SELECT count(*) FROM ingest.blocked_networks WHERE community_id = $1 AND network <> $2`,
	stmt.ScansCommunity("blocked_networks"))

var sqlNamesOwners = stmt.Query1[tenant.ID, bool](`
SELECT EXISTS (SELECT FROM ingest.identity_providers
    WHERE community_id = $1 AND cardinality(owner_groups) + cardinality(owner_emails) > 0)`)

type blockNetworkArgs struct {
	Community tenant.ID
	Network   netip.Prefix
	Reason    string
	Actor     nostr.PubKey
}

var sqlBlockNetwork = stmt.Exec[blockNetworkArgs](`
INSERT INTO ingest.blocked_networks (community_id, network, reason, decided_by) VALUES (@community, @network, @reason,
    @actor)
ON CONFLICT DO NOTHING`)

var sqlUnblockNetwork = stmt.Exec2[tenant.ID, netip.Prefix](`
DELETE FROM ingest.blocked_networks WHERE community_id = $1 AND network = $2`,
	stmt.ScansCommunity("blocked_networks"))

// MaxNetworks is the maximum number of blocked networks per community. Every gateway keeps them in
// memory.
const MaxNetworks = 1024

// ErrTooManyNetworks means that the community already blocks MaxNetworks networks.
var ErrTooManyNetworks = fault.New(fault.Restricted, fmt.Sprintf("at most %d networks can be blocked", MaxNetworks)).
	WithCode(errcode.LimitReached)

// errWideNetwork keeps a moderator from blocking every address from which a declared owner could sign in.
var errWideNetwork = fault.New(fault.Restricted,
	"a community with declared owners can block networks of up to /16, or /32 in IPv6; block a wider one at your proxy").
	WithCode(errcode.NetworkInvalid)

func isWide(network netip.Prefix) bool {
	if network.Addr().Is4() {
		return network.Bits() < 16
	}
	return network.Bits() < 32
}

// OwnerBanned rejects allowing an agent that would remain banned through its owner.
var OwnerBanned = policy.Invalid("target's owner is banned: lift that ban first").WithCode(errcode.TargetOwnerBanned)

// Request identifies the caller of a NIP-86 method.
type Request struct {
	Community tenant.ID
	Actor     nostr.PubKey
	// Reason is optional. It appears in the moderation log and in ban lists.
	Reason string
}

// Result is the outcome of a NIP-86 method.
type Result struct {
	// ACLVersion is the community's ACL version after the change.
	ACLVersion uint64
	// AdmittedBy is the owner through whom a removed agent still has access, if any.
	AdmittedBy *nostr.PubKey
}

// Change is a NIP-86 method with its arguments. Every Change is idempotent.
type Change struct {
	entry  modlog.Entry
	action audit.Action
	object audit.Object
	// exemption lets an old session make the change.
	exemption stepup.Exemption
	apply     func(ctx context.Context, tx *changeTx) error
}

// changeTx is the transaction in which a Change is applied.
type changeTx struct {
	*txn.Tx
	reason string
	result *Result
	// channel is where the change took place, for its audit record. The change sets it if it has one.
	channel string
}

// Moderate applies c and records it in the moderation and audit logs. It can return
// membership.ErrNotModerator, ErrTooManyNetworks, txn.ErrNoCommunity and a *txn.RejectedError.
func (s *Store) Moderate(ctx context.Context, req Request, c Change) (result Result, err error) {
	c.entry.Reason = req.Reason
	apply := func(tx *txn.Tx) error {
		change := &changeTx{Tx: tx, reason: req.Reason, result: &result}
		if err := c.apply(ctx, change); err != nil {
			return err
		}
		tx.Audit(c.action, c.object.In(change.channel))
		return modlog.Append(ctx, tx, c.entry)
	}
	result.ACLVersion, err = membership.AsModerator(ctx, s.db, req.Community, req.Actor, c.exemption, apply)
	return result, err
}

// asError converts a rejection to a *txn.RejectedError.
func asError(v policy.Verdict, err error) error {
	if err == nil && !v.Accepted() {
		return &txn.RejectedError{Verdict: v}
	}
	return err
}

// BanPubKey permanently bans a user.
func BanPubKey(pubkey nostr.PubKey) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Ban, PubKey: pubkey[:]},
		action: audit.UserBanned, object: audit.User(pubkey),
		apply: func(ctx context.Context, tx *changeTx) error {
			target, err := tx.CurrentKey(ctx, pubkey)
			if err != nil {
				return err
			}
			if err := asError(authorizeWithAgents(ctx, tx.Tx, target, stepup.None)); err != nil {
				return err
			}
			return ban(ctx, tx.Tx, &Sanction{Target: target, Reason: tx.reason})
		},
	}
}

// UnbanPubKey lifts a user's ban.
func UnbanPubKey(pubkey nostr.PubKey) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Unban, PubKey: pubkey[:]},
		action: audit.UserUnbanned, object: audit.User(pubkey),
		apply: func(ctx context.Context, tx *changeTx) error {
			target, err := tx.CurrentKey(ctx, pubkey)
			if err != nil {
				return err
			}
			return asError(unbanAsModerator(ctx, tx.Tx, target))
		},
	}
}

// AllowPubKey lifts a user's ban and adds the user as a member. An existing member's role is
// unchanged. It fails with OwnerBanned for the agent of a banned owner.
func AllowPubKey(pubkey nostr.PubKey) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Allow, PubKey: pubkey[:]},
		action: audit.UserAllowed, object: audit.User(pubkey),
		apply: func(ctx context.Context, tx *changeTx) error {
			if err := asError(unbanAsModerator(ctx, tx.Tx, pubkey)); err != nil {
				return err
			}
			role, err := tx.StoredRole(ctx, pubkey)
			if err != nil || role != "" {
				return err
			}
			switch barred, err := tx.IsBarred(ctx, pubkey); {
			case err != nil:
				return err
			case barred:
				return &txn.RejectedError{Verdict: OwnerBanned}
			}
			return membership.Admit(ctx, tx.Tx, pubkey, policy.RoleMember)
		},
	}
}

// UnallowPubKey removes a user from the community and its channels.
func UnallowPubKey(pubkey nostr.PubKey) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Kick, PubKey: pubkey[:]},
		action: audit.MemberRemoved, object: audit.User(pubkey),
		apply: func(ctx context.Context, tx *changeTx) error {
			err := asError(authorizeWithAgents(ctx, tx.Tx, pubkey, stepup.None))
			if err == nil {
				tx.result.AdmittedBy, err = membership.Kick(ctx, tx.Tx, pubkey)
			}
			return err
		},
	}
}

// AssignRole adds a user with a role, or changes a member's role. It does not lift a ban.
func AssignRole(pubkey nostr.PubKey, role policy.Role) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Role, PubKey: pubkey[:], Subject: string(role)},
		action: audit.MemberRoleChanged, object: audit.User(pubkey).With("role", string(role)),
		apply: func(ctx context.Context, tx *changeTx) error {
			return asError(membership.Assign(ctx, tx.Tx, pubkey, role))
		},
	}
}

// AllowKind adds a kind to the allow-list. A non-empty list excludes all other kinds.
func AllowKind(k nostr.Kind) Change {
	return kindChange(k, modlog.AllowKind, audit.KindAllowed, sqlAllowKind)
}

// DisallowKind removes a kind from the allow-list. An empty list allows every kind.
func DisallowKind(k nostr.Kind) Change {
	return kindChange(k, modlog.DisallowKind, audit.KindDisallowed, sqlDisallowKind)
}

func kindChange(k nostr.Kind, logAction string, action audit.Action, query func(tenant.ID, int32) stmt.Command) Change {
	number := strconv.Itoa(int(k))
	return Change{
		entry:  modlog.Entry{Action: logAction, Subject: number},
		action: action, object: audit.Object{Type: "kind", ID: number},
		apply: func(ctx context.Context, tx *changeTx) error {
			return tx.Run(ctx, "update allowed kinds", query(tx.Community, int32(k)))
		},
	}
}

// BlockNetwork denies access from a network, which must be masked and not IPv4-mapped.
func BlockNetwork(network netip.Prefix) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Block, Subject: network.String()},
		action: audit.NetworkBlocked, object: audit.Network(network),
		apply: func(ctx context.Context, tx *changeTx) error {
			var others int
			if err := sqlCountNetworks(tx.Community, network).Scan(ctx, tx.Conn, &others); err != nil {
				return err
			}
			if others >= MaxNetworks {
				return ErrTooManyNetworks
			}
			namesOwners, err := sqlNamesOwners(tx.Community).One(ctx, tx.Conn)
			if err != nil {
				return err
			}
			if namesOwners && isWide(network) {
				return errWideNetwork
			}
			tx.RecheckNetwork(network)
			return tx.Run(ctx, "block network", sqlBlockNetwork(blockNetworkArgs{
				Community: tx.Community, Network: network, Reason: tx.reason, Actor: tx.Actor,
			}))
		},
	}
}

// UnblockNetwork undoes BlockNetwork.
func UnblockNetwork(network netip.Prefix) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Unblock, Subject: network.String()},
		action: audit.NetworkUnblocked, object: audit.Network(network),
		apply: func(ctx context.Context, tx *changeTx) error {
			return tx.Run(ctx, "unblock network", sqlUnblockNetwork(tx.Community, network))
		},
	}
}

// UpdateSettings changes settings that any moderator may change.
func UpdateSettings(change api.Settings) Change {
	return Change{
		entry:  modlog.Entry{Action: modlog.Describe},
		action: audit.CommunityUpdated, object: settings.Object(change),
		apply: func(ctx context.Context, tx *changeTx) error {
			return settings.Apply(ctx, tx.Tx, api.Moderator, change)
		},
	}
}
