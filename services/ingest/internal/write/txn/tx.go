package txn

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/authstate"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var sqlStoredRole = stmt.Query2[tenant.ID, nostr.PubKey, policy.Role](`SELECT ` + access.StoredRole("$1", "$2"))

var sqlRank = stmt.Query2[tenant.ID, nostr.PubKey, policy.Role](`SELECT ` + access.Rank("$1", "$2"))

var sqlActiveRole = stmt.Query2[tenant.ID, nostr.PubKey, policy.Role](`SELECT ` + access.ActiveRole("$1", "$2"))

var sqlIsBarred = stmt.Query2[tenant.ID, nostr.PubKey, bool](`SELECT ` + access.Barred("$1", "$2"))

var sqlCurrentKey = stmt.Query2[tenant.ID, nostr.PubKey, []byte](`SELECT ` + access.CurrentKey("$1", "$2"))

// Reader queries one community on behalf of an actor. On its own, as in Store.Precheck, it holds
// no locks: its results can be stale and it must not be used to write.
type Reader struct {
	Conn      *pgx.Conn
	Community tenant.ID
	// Actor is the command's author or the RPC's caller. It is zero for background jobs and for
	// operator calls made without a key.
	Actor nostr.PubKey
}

// Rank returns the role that protects a user from moderators. See access.Rank.
func (r Reader) Rank(ctx context.Context, pubkey nostr.PubKey) (policy.Role, error) {
	rank, err := sqlRank(r.Community, pubkey).One(ctx, r.Conn)
	if err != nil {
		return "", fmt.Errorf("read rank: %w", err)
	}
	return rank, nil
}

// StoredRole returns a user's role in the community, or "" for a non-member. It outlasts a ban, so use
// ActiveRole to decide what the user may do.
func (r Reader) StoredRole(ctx context.Context, pubkey nostr.PubKey) (policy.Role, error) {
	var role policy.Role
	if err := sqlStoredRole(r.Community, pubkey).Scan(ctx, r.Conn, &role); err != nil {
		return "", fmt.Errorf("read role: %w", err)
	}
	return role, nil
}

// ActiveRole is like StoredRole, but returns "" for a user who is barred. To let an owner or admin change
// something, use Tx.ActorRole.
func (r Reader) ActiveRole(ctx context.Context, pubkey nostr.PubKey) (policy.Role, error) {
	role, err := sqlActiveRole(r.Community, pubkey).One(ctx, r.Conn)
	if err != nil {
		return "", fmt.Errorf("read role: %w", err)
	}
	return role, nil
}

// IsBarred reports whether access.Barred is true for a user. A user who only needs to sign in is not
// barred, so the result does not decide whether the user has access.
func (r Reader) IsBarred(ctx context.Context, pubkey nostr.PubKey) (barred bool, err error) {
	if err := sqlIsBarred(r.Community, pubkey).Scan(ctx, r.Conn, &barred); err != nil {
		return false, fmt.Errorf("check ban: %w", err)
	}
	return barred, nil
}

// CurrentKey returns the key that has replaced pubkey, or else pubkey itself.
func (r Reader) CurrentKey(ctx context.Context, pubkey nostr.PubKey) (nostr.PubKey, error) {
	var current []byte
	if err := sqlCurrentKey(r.Community, pubkey).Scan(ctx, r.Conn, &current); err != nil {
		return nostr.PubKey{}, fmt.Errorf("read current key: %w", err)
	}
	return nostr.PubKey(current), nil
}

// Tx is one command's or RPC's view of an open transaction. The commands of a batch each get their
// own Tx but share the database transaction. Package events creates a Tx and applies its Effects. A
// Tx is not safe for concurrent use.
type Tx struct {
	Reader
	// Event is the command being executed and Channel is its channel's h value, if it has one. Both
	// are zero in RPCs and background jobs.
	Event   *nostr.Event
	Channel string
	// Origin says who caused the command or request. It is empty if no credential did.
	Origin origin.Origin
	// SelfSigned is as in policy.Submission, for a command or a deletion.
	SelfSigned bool
	// Key is the relay's signing key, or nil if none is configured.
	Key *nostr.SecretKey
	// Now is the transaction's start time in Unix seconds, by the database clock.
	Now int64
	// State is shared by the whole batch. Envelope headers take their ACL versions from it.
	State *policy.State
	// Effects is filled by Emit, Erase, Hide, Show, Audit and the Revoke and Recheck methods.
	Effects Effects
}

// Effects is the work that a Tx leaves for package events. It is discarded on rollback.
type Effects struct {
	Drafts        []Draft
	Erased        []*nostr.Event
	Hidden, Shown []*nostr.Event
	Audit         []*busv1.AuditRecord
	Revocations   []Revocation
	Access        AccessChange
	// RevokedAgents holds the agents to revoke as if their owners had asked.
	RevokedAgents []Agent
	// Rosters holds the huddle rosters to announce after the commit.
	Rosters []*busv1.HuddleRoster
	// Committed holds functions to call after the commit. They must not block.
	Committed []func()
}

// Agent is an agent's key with that of its owner.
type Agent struct{ Key, Owner nostr.PubKey }

// Enter takes a community's lock, binds tx to the community and loads its state.
// It returns ErrNoCommunity if the community is being deleted, so that no rows are added
// during the purge. A nonexistent community is not an error: it has no members, so authorization
// fails instead.
func (tx *Tx) Enter(ctx context.Context, community tenant.ID) error {
	tx.Community = community
	b := &pgx.Batch{}
	QueueLock(b, community)
	authstate.QueueCommunity(b, tx.State, community)
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("read community: %w", err)
	}
	if tx.CommunityState().Deleting {
		return ErrNoCommunity
	}
	return nil
}

// CommunityState returns the community's settings as first read by the transaction, and its current
// ACL version.
func (tx *Tx) CommunityState() policy.Community { return tx.State.Communities[tx.Community] }

// Run runs a statement and discards its result. op describes the operation in errors.
func (tx *Tx) Run(ctx context.Context, op string, statement stmt.Command) error {
	if _, err := statement.Exec(ctx, tx.Conn); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// Audit writes an audit record, attributed to tx.Actor and tx.Origin, in this transaction.
func (tx *Tx) Audit(action audit.Action, object audit.Object) {
	record := audit.NewRecord(tx.Community, tx.Actor, tx.Event, action, object)
	tx.Effects.Audit = append(tx.Effects.Audit, commitlog.Attribute(record, tx.Origin))
}

// Erase deletes a stored event and its dependent rows after the handler returns. It does not
// prevent resubmission.
func (tx *Tx) Erase(ev *nostr.Event) { tx.Effects.Erased = append(tx.Effects.Erased, ev) }

// Hide makes a stored event, its edits and its attachments unreadable after the handler returns. The caller must
// record the removal where package trash finds it, or nothing would erase the event.
func (tx *Tx) Hide(ev *nostr.Event) { tx.Effects.Hidden = append(tx.Effects.Hidden, ev) }

// Show undoes Hide, unless the event is still banned, or depends on another hidden event.
func (tx *Tx) Show(ev *nostr.Event) { tx.Effects.Shown = append(tx.Effects.Shown, ev) }

// Revocation tells gateways which connections to revalidate after a commit. Exactly one of PubKey,
// Network, All and Reconnect is set.
type Revocation struct {
	Community tenant.ID
	// PubKey selects one user's connections.
	PubKey *nostr.PubKey
	// Network selects connections from a blocked network.
	Network netip.Prefix
	// All selects every connection to the community.
	All bool
	// Reconnect closes every connection to the community, and invites its client to connect again.
	Reconnect bool
	// ACLVersion is the community's ACL version after the commit.
	ACLVersion uint64
}

// Revoke announces that keys may have lost access. It raises the ACL version as BumpACL does, and makes
// gateways revalidate the keys' connections after the commit. Without keys, it does nothing.
func (tx *Tx) Revoke(ctx context.Context, keys ...nostr.PubKey) error {
	if len(keys) == 0 {
		return nil
	}
	for _, key := range keys {
		tx.revoke(Revocation{PubKey: &key})
	}
	return tx.BumpACL(ctx, keys...)
}

// RevokeAll is like Revoke for every key and connection of the community.
func (tx *Tx) RevokeAll(ctx context.Context) error {
	tx.revoke(Revocation{All: true})
	return tx.BumpACL(ctx)
}

// RecheckSessions makes gateways revalidate a user's connections after the commit, for example because
// a session has ended. It leaves the ACL version, so use Revoke to take access from the key itself.
func (tx *Tx) RecheckSessions(pubkey nostr.PubKey) { tx.revoke(Revocation{PubKey: &pubkey}) }

// RecheckNetwork makes gateways revalidate connections from a network after the commit. No key loses
// access, so the ACL version stays.
func (tx *Tx) RecheckNetwork(network netip.Prefix) { tx.revoke(Revocation{Network: network}) }

func (tx *Tx) revoke(r Revocation) {
	r.Community = tx.Community
	tx.Effects.Access.Community = true
	tx.Effects.Revocations = append(tx.Effects.Revocations, r)
}
