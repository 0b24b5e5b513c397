package credential

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxAttested limits the agents that a user's sessions remember. A revocation must be able to void all of them in
// one transaction.
const maxAttested = 100

// usesDelegations lists the indexes behind the view ingest.delegations.
var usesDelegations = stmt.Uses(
	"credentials_issuer", "invites_maker", "channel_invites_maker", "definitions_maker", "webhooks_maker")

// fromDelegations selects the delegations d that @person may list and keep. A device that a session has approved is
// not one, because it must end with that session. Those in a channel that the person cannot see have no effect.
var fromDelegations = `
FROM ingest.delegations d
LEFT JOIN ingest.credentials_by_id(@community, d.made_by) AS maker ON true
LEFT JOIN ingest.channels_by_id(@community, d.channel_id) AS ch ON true
WHERE d.community_id = @community AND d.person = @person AND d.type NOT IN ('session', 'turn')
    AND (d.channel_id IS NULL OR ch.id IS NOT NULL AND ` + access.SeesChannel("@community", "ch", "@person") + `)`

type listArgs struct {
	Community tenant.ID
	Person    nostr.PubKey
	Limit     int
}

var sqlDelegations = stmt.Query[listArgs, api.Delegation](`
SELECT d.type, d.id, d.name, coalesce(ch.h, '') AS channel, coalesce(ch.name, '') AS channel_name, d.made_by,
    coalesce(maker.name, '') AS device, maker.id IS NULL AS suspended`+fromDelegations+`
ORDER BY suspended DESC, d.made_by, d.type, d.id LIMIT @limit`,
	usesDelegations)

type keepArgs struct {
	api.DelegationRef
	Community tenant.ID
	Person    nostr.PubKey
	Session   string
}

// sqlKeep gives a delegation to another session, and returns the ID of its channel. It only takes an agent from its
// former sessions, because RecordAgent must count it.
var sqlKeep = stmt.Query[keepArgs, string](`
WITH kept AS MATERIALIZED (
    SELECT d.type, coalesce(ch.h, '') AS channel`+fromDelegations+` AND d.type = @type AND d.id = @id LIMIT 1
), token AS (
    UPDATE ingest.credentials SET parent = nullif(@session, '')
    WHERE (SELECT type FROM kept) IN ('token', 'assistant') AND community_id = @community AND id = @id
), agent AS (
    UPDATE ingest.credentials SET agents = ARRAY(SELECT a FROM unnest(agents) AS a WHERE encode(a, 'hex') <> @id)
    WHERE (SELECT type FROM kept) = 'agent' AND community_id = @community AND issuer = @person AND agents <> '{}'
), invite AS (
    UPDATE ingest.invites SET made_by = nullif(@session, '')
    WHERE (SELECT type FROM kept) = 'invite' AND community_id = @community AND created_by = @person
        AND made_by IS NOT NULL AND encode(substring(code_hash FOR 8), 'hex') IS NOT DISTINCT FROM @id
), channel_invite AS (
    UPDATE ingest.channel_invites SET made_by = nullif(@session, '')
    WHERE (SELECT type FROM kept) = 'channel_invite' AND community_id = @community AND created_by = @person
        AND made_by IS NOT NULL AND encode(substring(sha256(int8send(channel_id) || code_hash) FOR 8),
            'hex') IS NOT DISTINCT FROM @id
), definition AS (
    UPDATE workflow.definitions SET made_by = nullif(@session, '')
    WHERE (SELECT type FROM kept) = 'workflow' AND community_id = @community AND owner = @person
        AND made_by IS NOT NULL AND id::text = @id
), webhook AS (
    UPDATE workflow.webhooks SET made_by = nullif(@session, '')
    WHERE (SELECT type FROM kept) = 'webhook' AND community_id = @community AND creator = @person
        AND made_by IS NOT NULL AND id::text = @id
), email AS (
    UPDATE workflow.email_addresses SET made_by = nullif(@session, '')
    WHERE (SELECT type FROM kept) = 'email' AND community_id = @community AND pubkey = @person
)
SELECT channel FROM kept`,
	usesDelegations)

type agentArgs struct {
	Community    tenant.ID
	Session      string
	Owner, Agent nostr.PubKey
	Max          int
}

var sqlRecordAgent = stmt.Exec[agentArgs](`
UPDATE ingest.credentials SET agents = array_remove(agents, @agent) || @agent::bytea
WHERE community_id = @community AND id = @session AND (
    SELECT sum(cardinality(array_remove(own.agents, @agent))) FROM ingest.credentials own
    WHERE own.community_id = @community AND own.issuer = @owner) < @max`,
	stmt.Uses("credentials_issuer"))

type recentHolderArgs struct {
	Community    tenant.ID
	Owner, Agent nostr.PubKey
	MaxAge       time.Duration
}

var sqlHasRecentHolder = stmt.Query[recentHolderArgs, bool](`
SELECT EXISTS (SELECT FROM ingest.credentials t WHERE t.community_id = @community AND t.issuer = @owner
    AND @agent::bytea = ANY (t.agents) AND `+SignedInAt+` > now() - @max_age::interval)`,
	stmt.Uses("credentials_issuer"))

// sqlForgetAgents forgets the agents that user $2 has revoked since.
var sqlForgetAgents = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.credentials t SET agents = ARRAY(
    SELECT a FROM unnest(t.agents) AS a WHERE NOT EXISTS (SELECT FROM ingest.revoked_agents_by_key($1, $2, a)))
WHERE community_id = $1 AND issuer = $2 AND agents <> '{}'`,
	stmt.Uses("credentials_issuer"))

var (
	errNoDelegation  = fault.New(fault.NotFound, "none of your sessions has made this")
	errTooManyAgents = fault.New(fault.Restricted,
		fmt.Sprintf("too many agents (maximum %d); revoke one first", maxAttested)).WithCode(errcode.LimitReached)
)

// RecordAgent makes the revocation of a session of tx.Actor revoke an agent too. It does nothing if session is "".
//
// It returns stepup.ErrRequired if an old session asks for an agent that a recent one has recorded. A thief could
// otherwise claim an agent that its owner has just kept, and the owner would destroy it by revoking the thief.
func RecordAgent(ctx context.Context, tx *txn.Tx, session string, agent nostr.PubKey) error {
	if session == "" {
		return nil
	}
	holder := recentHolderArgs{Community: tx.Community, Owner: tx.Actor, Agent: agent, MaxAge: stepup.MaxAge}
	switch held, err := sqlHasRecentHolder(holder).One(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("read the agent's sessions: %w", err)
	case held:
		if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
			return err
		}
	}
	if err := tx.Run(ctx, "forget revoked agents", sqlForgetAgents(tx.Community, tx.Actor)); err != nil {
		return err
	}
	args := agentArgs{Community: tx.Community, Session: session, Owner: tx.Actor, Agent: agent, Max: maxAttested}
	tag, err := sqlRecordAgent(args).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("record agent: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return errTooManyAgents
	}
	return nil
}

func (s *Server) listDelegations(
	ctx context.Context, c httpapi.Caller, _ api.Empty,
) (list api.DelegationList, err error) {
	args := listArgs{Community: c.Community, Person: c.PubKey, Limit: api.MaxListedDelegations}
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		list.Delegations, err = sqlDelegations(args).All(ctx, r.Conn)
		return err
	})
	return list, err
}

func (s *Server) keepDelegation(ctx context.Context, c httpapi.Caller, in api.DelegationRef) (api.Empty, error) {
	if api.CheckTokenName(in.Type+" "+in.ID) != nil { // Postgres would reject the text
		return api.Empty{}, errNoDelegation
	}
	args := keepArgs{DelegationRef: in, Community: c.Community, Person: c.PubKey, Session: c.Session}
	if id, err := uuid.Parse(in.ID); err == nil && in.Type == "invite" {
		args.ID = hex.EncodeToString(id[:8]) // the list of invites has a longer ID than the list of delegations
	}
	err := s.Modify(ctx, c, func(tx *txn.Tx) error {
		channel, err := sqlKeep(args).One(ctx, tx.Conn)
		if errors.Is(err, pgx.ErrNoRows) {
			return errNoDelegation
		}
		if err != nil {
			return fmt.Errorf("keep delegation: %w", err)
		}
		if err := checkKept(ctx, tx, in); err != nil {
			return err
		}
		tx.Audit(audit.DelegationKept, audit.Object{Type: in.Type, ID: in.ID}.In(channel))
		if agent, err := nostr.ParsePubKey(in.ID); err == nil {
			return keepAgent(ctx, tx, c.Session, agent)
		}
		return nil
	})
	if err == nil && s.Kept != nil {
		s.Kept.Add(ctx, 1, metric.WithAttributes(attribute.String("type", in.Type)))
	}
	return api.Empty{}, err
}

// checkKept keeps an old session from reviving what it could not make. No other delegation draws on a role in the
// community: a channel's invites, webhooks and workflows need a role in that channel. Keeping an agent erases its
// instructions.
func checkKept(ctx context.Context, tx *txn.Tx, kept api.DelegationRef) error {
	if kept.Type == "invite" || kept.Type == "agent" {
		return tx.CheckSignIn(ctx, stepup.None)
	}
	t, err := Usable(ctx, tx.Reader, kept.ID)
	switch {
	case errors.Is(err, ErrEnded): // it is not a credential
		return nil
	case err != nil:
		return err
	}
	return checkScopes(ctx, tx, t)
}

var sqlResetAgent = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
UPDATE ingest.hosted_agents SET anyone = false, prompters = '{}', instructions = '',
    profile_at = profile_at + 1, profile_due = true
WHERE community_id = $1 AND pubkey = $2 AND ` + access.OwnerOf("$1", "$2") + ` IS NOT DISTINCT FROM $3`)

// keepAgent gives an agent to a session. A hosted agent keeps its key, name and channels. It loses its runner
// credential, prompters and instructions, because a thief can have changed those without changing what the person
// recognizes. A session can attest any key, so only the agent's real owner resets it.
func keepAgent(ctx context.Context, tx *txn.Tx, session string, agent nostr.PubKey) error {
	if err := RecordAgent(ctx, tx, session, agent); err != nil {
		return err
	}
	tag, err := sqlResetAgent(tx.Community, agent, tx.Actor).Exec(ctx, tx.Conn)
	if err != nil || tag.RowsAffected() == 0 {
		return err
	}
	return Revoke(ctx, tx, agent, Selection{})
}
