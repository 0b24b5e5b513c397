package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type attestationStateArgs struct {
	Community tenant.ID
	Agent     nostr.PubKey
	Owner     nostr.PubKey
	Until     *time.Time
	Limit     int
}

type attestationStateRow struct {
	ACLVersion    int64
	Closed        bool
	AdmitsAgents  bool
	LockedOut     bool
	Role          access.Role
	Owner         []byte
	Covered       *bool
	Nested        bool
	Agents        int
	Provisional   bool
	Revoked       bool
	AgentIsMember bool
	Suspended     bool
	HasAccount    bool
}

// sqlAttestationState returns the attestationState for agent @agent, owner @owner and expiration @until.
// Counts the owner's unrevoked agents up to @limit.
var sqlAttestationState = stmt.Query[attestationStateArgs, attestationStateRow](`
SELECT c.acl_version, c.access = 'closed' AS closed, c.agents = 'admit' AS admits_agents,
    `+access.LockedOut("c.id", "@agent")+` AND NOT coalesce(known.suspended AND known.owner = @owner, false)
        OR `+access.LockedOut("c.id", "@owner")+` AS locked_out,
    `+access.StoredRole("c.id", "@owner")+` AS role,
    known.owner, known.owner = @owner AND (known.until IS NULL OR coalesce(known.until >= @until, false)) AS covered,
    EXISTS (SELECT FROM ingest.agents a WHERE a.community_id = c.id AND a.pubkey = @owner)
        OR EXISTS (SELECT FROM ingest.agents a WHERE a.owner = @agent AND a.community_id = c.id) AS nested,
    (SELECT count(*) FROM (SELECT FROM ingest.agents a
        WHERE a.owner = @owner AND a.community_id = c.id AND NOT EXISTS (SELECT FROM ingest.revoked_agents r
            WHERE r.community_id = c.id AND r.owner = @owner AND r.pubkey = a.pubkey)
        LIMIT @limit) AS counted) AS agents,
    coalesce(known.provisional, false) AS provisional,
    EXISTS (SELECT FROM ingest.revoked_agents r
        WHERE r.community_id = c.id AND r.owner = @owner AND r.pubkey = @agent) AS revoked,
    `+access.StoredRole("c.id", "@agent")+` <> '' AS agent_is_member,
    coalesce(known.suspended, false) AS suspended,
    EXISTS (SELECT FROM ingest.people p WHERE p.community_id = c.id AND p.pubkey = @agent) AS has_account
FROM ingest.communities c
LEFT JOIN ingest.agents known ON known.community_id = c.id AND known.pubkey = @agent
WHERE c.id = @community AND c.archived_at IS NULL`, stmt.Uses("agents_owner", "revoked_agents_pkey"))

// sqlHasMoved reports whether key $2 was replaced by key $3, because its account has moved there.
var sqlHasMoved = stmt.Query3[tenant.ID, nostr.PubKey, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM ingest.people WHERE community_id = $1 AND pubkey = $2 AND moved_to = $3)
    AND ` + access.CurrentKey("$1", "$2") + ` = $3`)

type attestArgs struct {
	Community   tenant.ID
	Agent       nostr.PubKey
	Owner       nostr.PubKey
	Until       *time.Time
	Provisional bool
}

// sqlAttest keeps the later expiration, because the agent could present that attestation again. Another
// owner replaces a provisional one.
var sqlAttest = stmt.Exec[attestArgs](`
INSERT INTO ingest.agents (community_id, pubkey, owner, until, provisional) VALUES (@community, @agent, @owner, @until,
    @provisional)
ON CONFLICT (community_id, pubkey) WHERE pubkey IS NOT NULL DO UPDATE
SET owner = excluded.owner, provisional = agents.provisional AND excluded.provisional, suspended = false,
    until = CASE WHEN agents.owner <> excluded.owner THEN excluded.until
    WHEN agents.until IS NULL OR excluded.until IS NULL THEN NULL
    ELSE greatest(agents.until, excluded.until) END`)

type agentsOfRow struct {
	PubKey nostr.PubKey
	Member bool
}

// sqlAgentsOf returns an owner's agents and whether each one is a member in its own right.
var sqlAgentsOf = stmt.Query2[tenant.ID, nostr.PubKey, agentsOfRow](`
SELECT a.pubkey, EXISTS (SELECT FROM ingest.community_members_by_pubkey($1, a.pubkey)) AS member
FROM ingest.agents a WHERE a.owner = $2 AND a.community_id = $1
ORDER BY a.pubkey`, stmt.Uses("agents_owner"))

// sqlAgentRole relies on "owner" sorting after "admin".
var sqlAgentRole = stmt.Query2[tenant.ID, nostr.PubKey, policy.Role](`
SELECT coalesce(max(m.role), '') FROM ingest.agents a
JOIN ingest.community_members_by_pubkey(a.community_id, a.pubkey) AS m ON `+access.ModeratorRole("m.role")+`
WHERE a.owner = $2 AND a.community_id = $1`, stmt.Uses("agents_owner"))

type expiredAttestationsRow struct {
	Communities []tenant.ID
	LeaseDue    bool
}

// Also reports whether a lease has run out or is due for renewal, which saves polling for that.
var sqlExpiredAttestations = stmt.Query1[int, expiredAttestationsRow](`
SELECT ARRAY(SELECT community_id FROM ingest.agents WHERE until > '-infinity' AND until <= now()
        GROUP BY community_id ORDER BY min(until) LIMIT $1) AS communities,
    coalesce(least((SELECT min(renew_at) FROM ingest.people),
        (SELECT min(until) FROM ingest.leases WHERE until > '-infinity')) <= now(), false) AS lease_due`,
	stmt.Uses("agents_until", "leases_until", "people_renewal"), stmt.WallClock("an agent can attest again"),
	stmt.CrossesCommunities("agents", "leases", "people"))

// sqlExpireAttestations marks expired attestations as handled by setting until to -infinity.
var sqlExpireAttestations = stmt.Query2[tenant.ID, int, nostr.PubKey](`
UPDATE ingest.agents a SET until = '-infinity'
WHERE a.ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.agents
    WHERE until > '-infinity' AND until <= now() AND community_id = $1 ORDER BY until LIMIT $2))
RETURNING a.pubkey`, stmt.Uses("agents_until"))

// Errors returned by Attest.
var (
	ErrNotMember     = errors.New("owner is not a member")
	ErrGuestOwner    = errors.New("a guest cannot own agents")
	ErrOtherOwner    = errors.New("agent has another owner")
	ErrPersonAgent   = errors.New("a person's key cannot be an agent")
	ErrNestedAgent   = errors.New("an agent cannot own agents")
	ErrRevokedAgent  = errors.New("owner has revoked the agent")
	ErrTooManyAgents = errors.New("too many agents")
)

// Attestation is an owner's verified statement that a key belongs to one of their agents (NIP-OA).
type Attestation struct {
	Community tenant.ID
	// Agent and Owner must differ.
	Agent, Owner nostr.PubKey
	// Until is the expiration, or the zero Time for none.
	Until time.Time
	// Provisional is set if the agent did not sign the attestation tag. Such an attestation only admits
	// a non-member to a closed community. It gives the owner no power over the key, and ends when the
	// key becomes a member or signs an attestation.
	Provisional bool
}

// attestationState holds the facts needed to accept or reject an attestation.
type attestationState struct {
	version              uint64        // the community's ACL version
	closed, admitsAgents bool          // community settings
	lockedOut            bool          // the agent or the owner is locked out
	role                 access.Role   // the owner's role
	nested               bool          // the owner is an agent, or the agent owns agents
	owner                *nostr.PubKey // the agent's recorded owner, if any
	covered              bool          // recording the attestation would change nothing
	agents               int           // the owner's agent count, capped at the limit
	provisional          bool          // the recorded attestation is provisional
	revoked              bool          // the owner has revoked the agent
	agentIsMember        bool          // in its own right
	suspended            bool          // the owner's key was replaced since the last attestation
	hasAccount           bool          // the agent's key belongs to a company account
}

func readAttestationState(ctx context.Context, conn *pgx.Conn, a Attestation, maxAgents int) (attestationState, error) {
	var st attestationState
	args := attestationStateArgs{
		Community: a.Community, Agent: a.Agent, Owner: a.Owner, Until: nullTime(a.Until), Limit: maxAgents,
	}
	row, err := sqlAttestationState(args).One(ctx, conn)
	st.closed = row.Closed
	st.admitsAgents = row.AdmitsAgents
	st.lockedOut = row.LockedOut
	st.role = row.Role
	st.nested = row.Nested
	st.agents = row.Agents
	st.provisional = row.Provisional
	st.revoked = row.Revoked
	st.agentIsMember = row.AgentIsMember
	st.suspended = row.Suspended
	st.hasAccount = row.HasAccount
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return st, txn.ErrNoCommunity
	case err != nil:
		return st, fmt.Errorf("read attestation state: %w", err)
	}
	st.version = uint64(row.ACLVersion)
	st.covered = row.Covered != nil && *row.Covered && !st.suspended && (a.Provisional || !st.provisional)
	if a.Provisional && (!st.closed || !st.admitsAgents || st.agentIsMember) {
		st.covered = true // it would grant nothing
	}
	if row.Owner != nil {
		st.owner = new(nostr.PubKey(row.Owner))
	}
	return st, nil
}

// check returns the reason to reject a, or nil.
func (st *attestationState) check(a Attestation, maxAgents int) error {
	switch {
	case st.lockedOut, st.suspended && a.Provisional:
		return ErrBanned
	case st.closed && st.role == "":
		return ErrNotMember
	case st.role == access.RoleGuest:
		return ErrGuestOwner
	case st.hasAccount:
		return ErrPersonAgent
	case st.revoked:
		return ErrRevokedAgent
	case st.owner != nil && *st.owner != a.Owner && !st.provisional:
		return ErrOtherOwner
	case st.nested:
		return ErrNestedAgent
	case (st.owner == nil || *st.owner != a.Owner) && st.agents >= maxAgents:
		return ErrTooManyAgents
	}
	return nil
}

// Attest records an attestation and returns the ACL version from which it applies. maxAgents is the
// limit per owner. It can return txn.ErrNoCommunity, ErrBanned, ErrNotMember, ErrGuestOwner,
// ErrOtherOwner, ErrRevokedAgent, ErrPersonAgent, ErrNestedAgent and ErrTooManyAgents.
//
// Agents attest on every connection, so repeated and rejected attestations are handled without the
// community lock.
func (s *Store) Attest(ctx context.Context, a Attestation, maxAgents int) (uint64, error) {
	epoch, err := s.db.Epoch(ctx)
	if err != nil {
		return 0, err
	}
	var st attestationState
	err = s.db.Retry(ctx, func(conn *pgx.Conn) (err error) {
		if st, err = readAttestationState(ctx, conn, a, maxAgents); err != nil || !st.lockedOut || st.owner == nil {
			return err
		}
		// The agents of a merged key still present its attestations. It attests no others.
		if merged, err := sqlHasMoved(a.Community, a.Owner, *st.owner).One(ctx, conn); err != nil || !merged {
			return err
		}
		a.Owner = *st.owner
		st, err = readAttestationState(ctx, conn, a, maxAgents)
		return err
	})
	if err == nil {
		err = st.check(a, maxAgents)
	}
	if err != nil {
		return st.version, err
	}
	if st.covered {
		return st.version, postgres.AwaitReplication(ctx, s.db.Pool, epoch)
	}
	return s.db.ModifyActive(ctx, a.Community, a.Agent, func(tx *txn.Tx) error { return attest(ctx, tx, a, maxAgents) })
}

// AttestHosted makes tx.Actor the owner of a key that the relay holds. Its errors are for the client.
func AttestHosted(ctx context.Context, tx *txn.Tx, agent nostr.PubKey, maxAgents int) error {
	err := attest(ctx, tx, Attestation{Community: tx.Community, Agent: agent, Owner: tx.Actor}, maxAgents)
	return (&AgentServer{MaxAgents: maxAgents}).rpcError(err)
}

func attest(ctx context.Context, tx *txn.Tx, a Attestation, maxAgents int) error {
	st, err := readAttestationState(ctx, tx.Conn, a, maxAgents)
	if err == nil {
		err = st.check(a, maxAgents)
	}
	if err != nil || st.covered {
		return err
	}
	args := attestArgs{
		Community: a.Community, Agent: a.Agent, Owner: a.Owner, Until: nullTime(a.Until),
		Provisional: a.Provisional,
	}
	err = tx.Run(ctx, "store attestation", sqlAttest(args))
	if err != nil {
		return err
	}
	if st.suspended { // the suspension may have concealed a ban
		if barred, err := tx.IsBarred(ctx, a.Agent); err != nil || barred {
			return cmp.Or(err, ErrBanned)
		}
	}
	if err := channel.AdoptAgent(ctx, tx, a.Agent, a.Owner); err != nil {
		return err
	}
	object := audit.User(a.Agent).With("owner", a.Owner.String()).Until(a.Until.Unix())
	if a.Provisional {
		object = object.With("provisional", "true")
	}
	tx.Audit(audit.AgentAttested, object)
	if !st.suspended && (!st.closed || !st.admitsAgents) {
		return nil // the attestation grants no access
	}
	return tx.BumpACL(ctx, a.Agent)
}

// nullTime maps the zero Time to SQL NULL.
func nullTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// agentsOf returns an owner's agents, and the subset that are not members in their own right.
// Attest bounds their number.
func agentsOf(ctx context.Context, tx *txn.Tx, owner nostr.PubKey) (all, dependent []nostr.PubKey, err error) {
	if err := sqlAgentsOf(tx.Community, owner).Each(ctx, tx.Conn, func(row agentsOfRow) error {
		all = append(all, row.PubKey)
		if !row.Member {
			dependent = append(dependent, row.PubKey)
		}
		return nil
	}); err != nil {
		return nil, nil, fmt.Errorf("read agents: %w", err)
	}
	return all, dependent, nil
}

// AgentRole returns the highest moderator role among an owner's agents, or "". Whoever takes the owner's access takes
// theirs too.
func AgentRole(ctx context.Context, r txn.Reader, owner nostr.PubKey) (policy.Role, error) {
	role, err := sqlAgentRole(r.Community, owner).One(ctx, r.Conn)
	if err != nil {
		return "", fmt.Errorf("read agent roles: %w", err)
	}
	return role, nil
}

// ExpireAttestations processes up to limit expired attestations in each of up to limit communities,
// and returns the number of communities. In a closed community it revokes the agents' connections
// and bumps the ACL version to invalidate cached access.
func (s *Store) ExpireAttestations(ctx context.Context, limit int) (int, error) {
	var row expiredAttestationsRow
	if err := sqlExpiredAttestations(limit).Scan(ctx, s.db.Pool, &row); err != nil {
		return 0, fmt.Errorf("find expired attestations: %w", err)
	}
	if row.LeaseDue && s.OnLeaseDue != nil {
		s.OnLeaseDue()
	}
	var failures error // a community that is moving must not delay the others
	for _, community := range row.Communities {
		if _, err := s.db.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
			expired, err := sqlExpireAttestations(community, limit).All(ctx, tx.Conn)
			if err != nil || len(expired) == 0 || !tx.CommunityState().Closed {
				return err
			}
			return tx.Revoke(ctx, expired...)
		}); err != nil && !errors.Is(err, txn.ErrNoCommunity) {
			failures = errors.Join(failures, fmt.Errorf("expire attestations: %w", err))
		}
	}
	return len(row.Communities), failures
}
