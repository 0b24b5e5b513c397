// Package agents hosts agents (ADR 114). It holds their keys, finds their prompts, leases each prompt to a
// harness as a turn, and decides what a turn may write (ADR 115). Package credential decides what it may read.
//
// Every event that a harness or a model has chosen goes through write.go. Changes of a turn's state hold
// the community lock, and a turn ends in the transaction that stores its reply.
package agents

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// farewellTimeout limits how long the notices of a revoked agent delay its revocation.
const farewellTimeout = 5 * time.Second

type settingsArgs struct {
	api.AgentSettings
	Community tenant.ID
	Agent     nostr.PubKey
	Now       int64
}

type insertAgentArgs struct {
	settingsArgs
	SealedKey []byte
}

// A new cursor starts at the end of the log.
var sqlInsertAgent = stmt.Exec[insertAgentArgs](`
WITH cursor AS (
    INSERT INTO ingest.prompt_cursors SELECT community_id, seq FROM commitlog.heads WHERE community_id = @community
    ON CONFLICT (community_id) DO UPDATE SET seq = excluded.seq
    WHERE NOT EXISTS (SELECT FROM ingest.hosted_agents WHERE community_id = @community))
INSERT INTO ingest.hosted_agents
    (community_id, pubkey, name, anyone, prompters, daily_tokens, profile_at, instructions, sealed_key)
VALUES (@community, @agent, @name, @anyone, coalesce(@prompters::bytea[], '{}'),
    @daily_tokens, @now, @instructions, @sealed_key)`,
	stmt.Uses("hosted_agents_pkey"))

var sqlUpdateAgent = stmt.Exec[settingsArgs](`
UPDATE ingest.hosted_agents SET name = @name, anyone = @anyone, prompters = coalesce(@prompters::bytea[], '{}'),
    daily_tokens = @daily_tokens, instructions = @instructions,
    profile_at = greatest(@now, profile_at + 1), profile_due = true
WHERE community_id = @community AND pubkey = @agent`)

// sqlReplacePrompter removes user $2 from the lists of prompters, or puts $3 in their place.
var sqlReplacePrompter = stmt.Exec3[tenant.ID, nostr.PubKey, *nostr.PubKey](`
UPDATE ingest.hosted_agents SET prompters = array_remove(array_replace(prompters, $2, $3), NULL),
    profile_at = profile_at + 1, profile_due = true
WHERE community_id = $1 AND $2 = ANY (prompters)`,
	stmt.Uses("hosted_agents_pkey"))

// sqlForgetUser deletes the turns that user $2 or their agents asked for, and the user's agents. An
// erased user can itself be a hosted agent.
var sqlForgetUser = stmt.Exec2[tenant.ID, nostr.PubKey](`
WITH asked AS (DELETE FROM ingest.turns WHERE asker = $2 AND community_id = $1), delegated AS (
    DELETE FROM ingest.turns WHERE person = $2 AND community_id = $1 AND asker IS DISTINCT FROM $2
), owned AS (
    DELETE FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = ANY (ARRAY(
        SELECT pubkey FROM ingest.agents WHERE owner = $2 AND community_id = $1) || $2::bytea)
    RETURNING pubkey)
DELETE FROM ingest.credentials WHERE community_id = $1 AND issuer = ANY (ARRAY(SELECT pubkey FROM owned))`,
	stmt.Uses("agents_owner", "credentials_issuer", "turns_asker", "turns_person"), stmt.ScansCommunity("hosted_agents"))

var sqlOwner = stmt.Query2[tenant.ID, nostr.PubKey, nostr.PubKey](`
SELECT ` + access.OwnerOf("$1", "$2") + ` FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = $2`)

type admission struct {
	Admitted bool
	Timeout  *time.Time
}

var sqlAdmitted = stmt.Query2[tenant.ID, nostr.PubKey, admission](`
SELECT ` + access.Admitted("$1", "$2") + ` AS admitted, ` + access.TimedOutUntil("$1", "$2") + ` AS timeout`)

type listArgs struct {
	Community tenant.ID
	User      nostr.PubKey
	Agent     *nostr.PubKey
	All       bool
}

// sqlList describes to @user the @agent or, if that is NULL, the agents that the user may prompt, or all if @all.
var sqlList = stmt.Query[listArgs, api.Agent](`
SELECT a.pubkey, own.owner, a.name, a.anyone, a.prompters, a.daily_tokens, `+tokensToday+` AS tokens_today,
    a.total_tokens AS tokens_total,
    CASE WHEN load.working > 0 THEN '`+api.AgentWorking+`' WHEN load.running > 0 THEN '`+api.AgentWaiting+`'
        WHEN NOT `+isOnline+` THEN '`+api.AgentOffline+`'
        WHEN a.failed THEN '`+api.AgentFailed+`' ELSE '`+api.AgentIdle+`' END AS status,
    load.waiting, a.host, CASE WHEN own.prompts THEN a.instructions ELSE '' END AS instructions,
    coalesce(joined.channels, '{}') AS channels, joined.fingerprints
FROM ingest.hosted_agents a
CROSS JOIN LATERAL (
    SELECT array_agg(ch.h ORDER BY ch.h) AS channels,
        array_agg(`+access.Fingerprint("ch")+` ORDER BY ch.h) AS fingerprints
    FROM ingest.channel_members m
    CROSS JOIN ingest.channels_by_id(@community, m.channel_id) AS ch
    WHERE m.community_id = @community AND m.pubkey = a.pubkey AND ch.type <> 'dm'
        AND `+access.Listed("@community", "a.pubkey")+`
        AND `+access.SeesChannel("@community", "ch", "@user")+`) AS joined
CROSS JOIN LATERAL (SELECT `+access.OwnerOf("@community", "a.pubkey")+` AS owner,
    `+access.MayPrompt("@community", "a", "@user")+` AS prompts OFFSET 0) AS own
CROSS JOIN LATERAL (
    SELECT count(*) FILTER (WHERE `+isLeased("t.id")+`) AS running,
        count(*) FILTER (WHERE `+isLeased("t.id")+` AND NOT `+isWaiting+`) AS working,
        count(*) FILTER (WHERE NOT `+isLeased("t.id")+`) AS waiting
    FROM ingest.turns t WHERE t.community_id = @community AND t.agent = a.pubkey AND t.state = 'open') AS load
WHERE a.community_id = @community AND coalesce(a.pubkey = @agent, @all OR own.prompts)
ORDER BY a.created_at, a.pubkey`,
	stmt.Uses("turns_pkey", "hosted_agents_pkey", "channel_members_pubkey", "turns_unfinished",
		"turn_approvals_turn"), stmt.ScansCommunity("hosted_agents"))

var (
	errNoAgent     = fault.New(fault.NotFound, "agent not found")
	errNotAdmitted = fault.New(fault.Restricted,
		"this community does not admit agents; an owner can set agents to admit").WithCode(errcode.AgentsDisabled)
	errNotModerator = fault.New(fault.Restricted, "only owners and admins may list every agent").
			WithCode(errcode.ModeratorRequired)
	errOwnersAgent = fault.New(fault.Restricted,
		"only an owner of the community can revoke an owner's agent; ban it instead").WithCode(errcode.OwnerRequired)
)

// Config holds the dependencies of a Server. All but Draining are required.
type Config struct {
	DB          *events.Store
	Credentials *credential.Server
	Keys        *account.Store
	Signer      *signer.Signer
	// MaxAgents is the maximum number of agents per owner.
	MaxAgents int
	// Draining is closed to end the requests that wait.
	Draining <-chan struct{}
	// Turns counts ended turns, Approvals settled approvals, and ModelTokens the reported tokens.
	Turns, Approvals, ModelTokens metric.Int64Counter
}

// Server serves the operations on hosted agents. It is safe for concurrent use.
type Server struct {
	Config
	// Due fires when Work has something to do.
	Due lifecycle.Trigger

	hosting atomic.Pointer[map[tenant.ID]bool] // the communities that Work last found hosted agents in
	signals signals
}

// New returns a Server. The caller must run Work and WakeClaims.
func New(cfg Config) *Server {
	s := &Server{Config: cfg, Due: lifecycle.NewTrigger()}
	s.hosting.Store(&map[tenant.ID]bool{})
	return s
}

// Handle registers the operations.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.CreateAgent, s.create)
	m.Handle(api.ListAgents, s.list)
	m.Handle(api.UpdateAgent, s.update)
	m.Handle(api.ReplaceAgentToken, s.replaceToken)
	m.Handle(api.RevokeAgent, s.revoke)
	m.Handle(api.ListTurns, s.listTurns)
	m.Handle(api.GetTurnOutput, s.output)
	m.Handle(api.StopTurn, s.stop)
	m.Handle(api.ClaimTurn, s.claim)
	m.Handle(api.RenewTurn, s.renew)
	m.Handle(api.FinishTurn, s.finish)
	m.Handle(api.ReleaseTurn, s.release)
	m.Handle(api.UseRemote, s.useRemote)
	m.Handle(api.RequestPushApproval, s.requestPush)
	m.Handle(api.RequestApproval, s.requestApproval)
	m.Handle(api.AwaitApproval, s.awaitApproval)
}

// Register makes r pass on decisions, requests to vanish and key replacements.
func (s *Server) Register(r *command.Registry) {
	r.DecideTurn = s.decide
	r.OnVanish(func(ctx context.Context, tx *txn.Tx) error {
		if err := tx.Run(ctx, "delete hosted agents", sqlForgetUser(tx.Community, tx.Actor)); err != nil {
			return err
		}
		return tx.Run(ctx, "remove prompter", sqlReplacePrompter(tx.Community, tx.Actor, nil))
	})
	r.OnReplace(func(ctx context.Context, tx *txn.Tx, k command.Replacement) error {
		return tx.Run(ctx, "replace prompter", sqlReplacePrompter(tx.Community, k.Old, &k.New))
	})
}

func settingsOf(tx *txn.Tx, agent nostr.PubKey, in api.AgentSettings) settingsArgs {
	return settingsArgs{AgentSettings: in, Community: tx.Community, Agent: agent, Now: tx.Now}
}

func (s *Server) create(ctx context.Context, c httpapi.Caller, in api.AgentRequest) (api.Agent, error) {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return api.Agent{}, err
	}
	agent := key.PubKey()
	return s.change(ctx, c, agent, func(tx *txn.Tx) (string, error) {
		if err := checkName(ctx, tx.Reader, agent, in.Name); err != nil {
			return "", err
		}
		sealed, err := s.Keys.SealAgentKey(ctx, tx.Reader, key)
		if err != nil {
			return "", err
		}
		secret, err := s.authorize(ctx, tx, c, agent)
		if err != nil {
			return "", err
		}
		args := insertAgentArgs{settingsArgs: settingsOf(tx, agent, in.AgentSettings), SealedKey: sealed}
		if err := tx.Run(ctx, "store agent", sqlInsertAgent(args)); err != nil {
			return "", err
		}
		for _, h := range in.Channels {
			if err := channel.AddBot(ctx, tx, h, agent); err != nil {
				return "", err
			}
		}
		tx.Audit(audit.AgentConfigured, settingsObject(agent, in.AgentSettings))
		return secret, nil
	})
}

func settingsObject(agent nostr.PubKey, in api.AgentSettings) audit.Object {
	return audit.User(agent).With("anyone", strconv.FormatBool(in.Anyone)).
		With("prompters", strconv.Itoa(len(in.Prompters))).With("daily_tokens", strconv.FormatInt(in.DailyTokens, 10))
}

// authorize attests an agent for tx.Actor, and returns its new runner credential.
func (s *Server) authorize(ctx context.Context, tx *txn.Tx, c httpapi.Caller, agent nostr.PubKey) (string, error) {
	if err := membership.AttestHosted(ctx, tx, agent, s.MaxAgents); err != nil {
		return "", err
	}
	found, err := sqlAdmitted(tx.Community, agent).One(ctx, tx.Conn)
	switch {
	case err != nil:
		return "", err
	case !found.Admitted:
		return "", errNotAdmitted
	case found.Timeout != nil:
		return "", policy.TimedOut(found.Timeout.Unix()).Fault(nil)
	}
	return credential.ReplaceRunner(ctx, tx, agent, c.Session)
}

// change calls fn, which may return a runner credential, and describes the agent afterward.
func (s *Server) change(
	ctx context.Context, c httpapi.Caller, agent nostr.PubKey, fn func(*txn.Tx) (string, error),
) (out api.Agent, err error) {
	err = s.Credentials.Modify(ctx, c, func(tx *txn.Tx) error {
		secret, err := fn(tx)
		if err != nil {
			return err
		}
		list, err := describe(ctx, tx.Reader, &agent, false)
		if err != nil {
			return err
		}
		out = list[0]
		out.Token = secret
		return nil
	})
	if err == nil {
		_ = s.publishProfiles(ctx, c.Community) // Work tries again, and the secret must not be lost
		s.Due.Fire()
	}
	return out, err
}

func describe(ctx context.Context, r txn.Reader, agent *nostr.PubKey, all bool) ([]api.Agent, error) {
	list, err := sqlList(listArgs{Community: r.Community, User: r.Actor, Agent: agent, All: all}).All(ctx, r.Conn)
	for i := range list {
		a := &list[i]
		if !all && a.Owner != r.Actor { // these count the work in channels that a prompter cannot see
			a.Waiting = 0
			a.TokensToday = 0
			a.TokensTotal = 0
		}
	}
	return list, err
}

func (s *Server) list(ctx context.Context, c httpapi.Caller, in api.AgentQuery) (out api.AgentList, err error) {
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		role, err := r.ActiveRole(ctx, r.Actor)
		if err != nil {
			return err
		}
		if in.All && !role.Moderates() {
			return errNotModerator
		}
		out.Agents, err = describe(ctx, r, nil, in.All)
		return err
	})
	return out, err
}

// ownerOf returns the owner of a hosted agent, or errNoAgent.
func ownerOf(ctx context.Context, r txn.Reader, agent nostr.PubKey) (owner nostr.PubKey, err error) {
	owner, err = sqlOwner(r.Community, agent).One(ctx, r.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return owner, errNoAgent
	}
	return owner, err
}

func checkOwner(ctx context.Context, r txn.Reader, agent nostr.PubKey) error {
	owner, err := ownerOf(ctx, r, agent)
	if err == nil && owner != r.Actor {
		return errNoAgent
	}
	return err
}

func (s *Server) update(ctx context.Context, c httpapi.Caller, in api.AgentUpdate) (api.Agent, error) {
	return s.change(ctx, c, in.Agent, func(tx *txn.Tx) (string, error) {
		if err := checkOwner(ctx, tx.Reader, in.Agent); err != nil {
			return "", err
		}
		if err := checkReach(ctx, tx, in.Agent); err != nil {
			return "", err
		}
		if err := checkName(ctx, tx.Reader, in.Agent, in.Name); err != nil {
			return "", err
		}
		// The settings decide who may prompt the agent, so they must not outlast a stolen session.
		if err := credential.RecordAgent(ctx, tx, c.Session, in.Agent); err != nil {
			return "", err
		}
		if err := journalPrompters(ctx, tx, in.Agent, in.AgentSettings); err != nil {
			return "", err
		}
		tx.Audit(audit.AgentConfigured, settingsObject(in.Agent, in.AgentSettings))
		return "", tx.Run(ctx, "update agent", sqlUpdateAgent(settingsOf(tx, in.Agent, in.AgentSettings)))
	})
}

func (s *Server) replaceToken(ctx context.Context, c httpapi.Caller, in api.AgentRef) (api.Agent, error) {
	return s.change(ctx, c, in.Agent, func(tx *txn.Tx) (string, error) {
		if err := checkOwner(ctx, tx.Reader, in.Agent); err != nil {
			return "", err
		}
		if err := checkReach(ctx, tx, in.Agent); err != nil {
			return "", err
		}
		return s.authorize(ctx, tx, c, in.Agent)
	})
}

// sqlReachesFurther is true if agent $2 is in a channel that is hidden from key $3.
var sqlReachesFurther = stmt.Query3[tenant.ID, nostr.PubKey, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM ingest.channel_members m CROSS JOIN ingest.channels_by_id($1, m.channel_id) AS ch
    WHERE m.community_id = $1 AND m.pubkey = $2 AND `+access.SeesChannel("$1", "ch", "$3")+` IS NOT TRUE OFFSET 0)`,
	stmt.Uses("channel_members_pubkey"))

// checkReach keeps an old session from gaining a private channel. Whoever runs an agent reads what its turns read, and
// whoever writes its instructions decides what its turns do with that.
func checkReach(ctx context.Context, tx *txn.Tx, agent nostr.PubKey) error {
	further, err := sqlReachesFurther(tx.Community, agent, tx.Actor).One(ctx, tx.Conn)
	if err != nil || !further {
		return err
	}
	return tx.CheckSignIn(ctx, stepup.None)
}

func (s *Server) revoke(ctx context.Context, c httpapi.Caller, in api.AgentRef) (api.Empty, error) {
	s.dismissTurns(ctx, c, in.Agent)
	return api.Empty{}, s.Credentials.Modify(ctx, c, func(tx *txn.Tx) error {
		owner, err := checkRevoker(ctx, tx.Reader, in.Agent)
		if err != nil {
			return err
		}
		tx.Effects.RevokedAgents = append(tx.Effects.RevokedAgents, txn.Agent{Key: in.Agent, Owner: owner})
		return nil
	})
}

// sqlAgentsTurns returns the newest $3 unfinished turns of agent $2.
var sqlAgentsTurns = stmt.Query3[tenant.ID, nostr.PubKey, int, *turn](
	selectTurns+`t.agent = $2 AND t.state = 'open' ORDER BY t.created_at DESC LIMIT $3`,
	stmt.Uses("turns_unfinished", "turn_approvals_turn"))

// dismissTurns answers the prompts of an agent that the caller is about to revoke, while its key still exists. It
// ignores errors, because nothing may prevent a revocation.
func (s *Server) dismissTurns(ctx context.Context, c httpapi.Caller, agent nostr.PubKey) {
	ctx, cancel := context.WithTimeout(ctx, farewellTimeout)
	defer cancel()
	var list []*turn
	_ = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		if _, err := checkRevoker(ctx, r, agent); err != nil {
			return err
		}
		list, err = sqlAgentsTurns(r.Community, agent, workPage).All(ctx, r.Conn)
		return err
	})
	for _, t := range list {
		t.Notice = revoked
		_ = s.postNotice(ctx, t)
	}
}

// checkRevoker returns the owner of an agent, or an error unless r.Actor may revoke the agent.
func checkRevoker(ctx context.Context, r txn.Reader, agent nostr.PubKey) (nostr.PubKey, error) {
	owner, err := ownerOf(ctx, r, agent)
	if err != nil {
		return owner, err
	}
	role, err := r.ActiveRole(ctx, r.Actor)
	if err != nil {
		return owner, err
	}
	if owner != r.Actor && !role.Moderates() {
		return owner, errNoAgent
	}
	theirs, err := r.Rank(ctx, owner)
	if theirs == access.RoleOwner && role != access.RoleOwner {
		return owner, errOwnersAgent
	}
	if err != nil {
		return owner, err
	}
	return owner, stepup.Check(ctx, r.Conn, r.Community, origin.From(ctx), stepup.None)
}
