package agents

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"strconv"
	"time"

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
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// maxTurnTime is the age at which a credential ends, however often its turn is renewed.
	maxTurnTime = 4 * time.Hour
	// maxReplyBytes is the size at which a reply is cut.
	maxReplyBytes = 64 << 10

	// isShared is true if others than its owner may prompt the hosted agent a.
	isShared = `(a.anyone OR a.prompters <> '{}')`
	// personOfTurn is the key by which the limits count the turn t.
	personOfTurn = `coalesce(t.person, t.asker)`
)

// selectTurns starts a query for the turns t of community $1, with their channels ch. A condition must follow.
var selectTurns = `
SELECT t.community_id AS community, t.agent, t.prompt AS id, t.channel_id AS channel, t.thread, t.asker, t.template,
    t.chain, t.callers, t.origin, t.state, t.notice, coalesce(t.id, '') AS credential, t.attempts, t.corrects,
    ` + personOfTurn + ` AS person, t.worked_seconds,
    t.progress, t.earlier_progress AS earlier, ` + isLeased("t.id") + ` AS leased, ` + isWaiting + ` AS waiting,
    ` + access.OwnerOf("$1", "t.agent") + ` AS owner, coalesce(ch.h, '') AS h,
    coalesce(ch.type = 'forum', false) AS forum, coalesce(ch.type = 'dm', false) AS direct,
    coalesce(ch.previous_required, false) AS previous_required,
    greatest(0, (SELECT e.created_at FROM ingest.events_by_id(t.community_id, t.prompt) AS e),
        (SELECT last_message_at FROM ingest.credentials WHERE community_id = t.community_id AND id = t.id))
        AS last_message_at,
    EXISTS (SELECT FROM ingest.events_by_id(t.community_id, t.prompt) AS e
        WHERE ` + access.Live("t.community_id", "e", access.DatabaseTime) + `) AS stored,
    (SELECT ` + isOnline + ` FROM ingest.hosted_agents a
        WHERE a.community_id = t.community_id AND a.pubkey = t.agent) AS online
FROM ingest.turns t
LEFT JOIN ingest.channels_by_id(t.community_id, t.channel_id) AS ch ON true
WHERE t.community_id = $1 AND `

var sqlTurn = stmt.Query2[tenant.ID, string, *turn](
	selectTurns+`t.id = $2`,
	stmt.Uses("turn_approvals_turn"))

// sqlNextTurn returns a turn of agent $2 in a conversation where it has none running, unless it is working on
// maxRunning turns. Those that wait for an approval count only toward four times that limit, of which one person can
// have half. A shared agent works on at most $3 turns for one person. A person has more once their waits end, but
// those are queued in the harness and do not count. The result is the oldest turn of the person who has the fewest
// running, and then of the person who has gone longest without a start (P13).
var sqlNextTurn = stmt.Query3[tenant.ID, nostr.PubKey, int, *turn](`
WITH running AS MATERIALIZED (
    SELECT channel_id, thread, `+personOfTurn+` AS person, `+isWaiting+` AS waiting FROM ingest.turns t
    WHERE community_id = $1 AND agent = $2 AND state = 'open' AND `+isLeased("t.id")+`)`+selectTurns+`
    t.agent = $2 AND t.state = 'open'
    AND NOT EXISTS (SELECT FROM running r WHERE r.channel_id = t.channel_id AND (r.thread = t.thread OR ch.type = 'dm'))
    AND (SELECT count(*) < `+strconv.Itoa(4*maxRunning)+` FROM running)
    AND (SELECT coalesce(sum(working), 0) < `+strconv.Itoa(maxRunning)+`
        FROM (SELECT least(count(*), $3) AS working FROM running WHERE NOT waiting GROUP BY person) AS people)
    AND (SELECT count(*) < `+strconv.Itoa(2*maxRunning)+` AND count(*) FILTER (WHERE NOT waiting) < (
        SELECT CASE WHEN `+isShared+` THEN $3 ELSE `+strconv.Itoa(maxRunning)+` END FROM ingest.hosted_agents a
        WHERE a.community_id = $1 AND a.pubkey = $2) FROM running r WHERE r.person = `+personOfTurn+`)
ORDER BY (SELECT count(*) FROM running r WHERE r.person = `+personOfTurn+`),
    (SELECT max(p.started_at) FROM ingest.turns p WHERE p.person = `+personOfTurn+` AND p.community_id = $1
        AND p.created_at > t.created_at - interval '1 hour' AND p.agent = $2) NULLS FIRST,
    t.created_at
LIMIT 1`, stmt.Uses("turns_pkey", "turns_unfinished", "turns_person", "turn_approvals_turn"))

// askersShare returns the number of turns that a harness works on for one person, so that a colleague finds a slot.
func askersShare(host api.AgentHost) int {
	if host.MaxTurns <= 0 { // the harness does not say
		return maxRunning
	}
	return max(min(host.MaxTurns, maxRunning)-1, 1)
}

var sqlSeen = stmt.Query3[tenant.ID, nostr.PubKey, api.AgentHost, string](`
UPDATE ingest.hosted_agents SET seen_at = now(), host = $3 WHERE community_id = $1 AND pubkey = $2 RETURNING name`)

type startTurnArgs struct {
	attempt
	Branch string
	// Progress is the JSON of the earlier attempts' steps.
	Progress string
}

var sqlStartTurn = stmt.Exec[startTurnArgs](`
UPDATE ingest.turns SET id = @turn, attempts = attempts + 1, tokens = 0, branch = @branch,
    progress = @progress::text::json, earlier_progress = @progress::text::json, repositories = NULL,
    fingerprint = NULL, started_at = clock_timestamp(),
    channel_ids = (SELECT channel_ids FROM ingest.credentials WHERE community_id = @community AND id = @turn)
WHERE community_id = @community AND agent = @agent AND prompt = @prompt`)

type extendLeaseArgs struct {
	attempt
	Lease, MaxAge time.Duration
}

var sqlExtendLease = stmt.Exec[extendLeaseArgs](`
UPDATE ingest.credentials SET expires_at = least(now() + @lease::interval, created_at + @max_age::interval)
WHERE community_id = @community AND id = @turn AND expires_at > now()`)

var sqlRecordWork = stmt.Exec3[tenant.ID, string, int32](`
UPDATE ingest.turns SET worked_seconds = $3 WHERE community_id = $1 AND id = $2 AND worked_seconds < $3`)

type endTurnArgs struct {
	attempt
	From, To string
	Notice   notice
}

// sqlEndTurn moves a turn from state @from to @to, and deletes its credential @turn.
var sqlEndTurn = stmt.Query[endTurnArgs, bool](`
WITH ended AS (
    UPDATE ingest.turns SET state = @to, notice = @notice, template = '', earlier_progress = '{}',
        progress = CASE @to WHEN 'ended' THEN '{}' ELSE progress END
    WHERE community_id = @community AND agent = @agent AND prompt = @prompt AND state = @from
        AND coalesce(id, '') = @turn
    RETURNING id
), revoked AS (DELETE FROM ingest.credentials WHERE community_id = @community AND id = (SELECT id FROM ended))
SELECT EXISTS (SELECT FROM ended)`, stmt.Uses("turns_unfinished"))

var sqlDetachApprovals = stmt.Exec2[tenant.ID, string](`
UPDATE ingest.turn_approvals SET detached = true
WHERE community_id = $1 AND turn = $2 AND status = 'pending' AND event IS NOT NULL`,
	stmt.Uses("turn_approvals_pending"))

// States of a turn. The schema describes them at ingest.turns.
const (
	stateOpen   = "open"
	stateEnding = "ending"
	stateEnded  = "ended"
)

var (
	errNoTurn    = fault.New(fault.NotFound, "turn not found")
	errNotRunner = fault.New(fault.Restricted, "this operation requires an agent's runner credential").
			WithCode(errcode.ScopeRequired)
	// errMoved rolls back a transaction that has lost a race for a turn or an approval.
	errMoved = errors.New("the turn has changed")
)

// turn is a row of selectTurns.
type turn struct {
	prompt
	Community tenant.ID
	State     string
	Notice    notice
	// Credential is the ID of the latest attempt, and Leased is true while it is valid.
	Credential string
	Attempts   int
	Leased     bool
	Owner      nostr.PubKey
	// WorkedSeconds covers all attempts.
	WorkedSeconds int32
	// H is empty if the channel was deleted.
	H                       string
	Forum, PreviousRequired bool
	// LastMessageAt is the latest created_at among the prompt and the messages of the turn's tools.
	LastMessageAt int64
	// Stored is false if the prompt was deleted.
	Stored bool
	// Direct is true in a direct message channel, and Corrects if the prompt arrived during the asker's previous turn.
	Direct, Corrects bool
	// Progress covers all attempts, and Earlier those before the latest.
	Progress, Earlier api.TurnProgress
	// Waiting is true while an approval is pending, and Online while the agent's harness is connected.
	Waiting, Online bool
}

// attempt identifies one start of a turn.
type attempt struct {
	Community tenant.ID
	Agent     nostr.PubKey
	Prompt    nostr.ID
	Turn      string
}

func (t *turn) attempt() attempt {
	return attempt{Community: t.Community, Agent: t.Agent, Prompt: t.ID, Turn: t.Credential}
}

// findTurn returns the turn whose latest attempt has the given ID, or errNoTurn.
func findTurn(ctx context.Context, r txn.Reader, id string) (*turn, error) {
	if _, err := hex.DecodeString(id); err != nil {
		return nil, errNoTurn
	}
	list, err := sqlTurn(r.Community, id).All(ctx, r.Conn)
	if err != nil || len(list) == 0 {
		return nil, cmp.Or(err, error(errNoTurn))
	}
	return list[0], nil
}

// runnersTurn is like findTurn for the turns of the agent whose runner credential made a request.
func runnersTurn(ctx context.Context, r txn.Reader, c httpapi.Caller, id string) (*turn, error) {
	if !c.Grant.IsRunner() {
		return nil, errNotRunner
	}
	t, err := findTurn(ctx, r, id)
	if err == nil && t.Agent != c.PubKey {
		return nil, errNoTurn
	}
	return t, err
}

func (t *turn) isRunning() bool { return t.State == stateOpen && t.Leased }

func (t *turn) object() audit.Object {
	return audit.Event(t.ID).In(t.H).With("agent", t.Agent.String()).With("asker", t.Asker.String()).
		With("turn", t.Credential)
}

// end moves t to a later state and ends its credential. It returns errMoved if t's state is out of date.
func (s *Server) end(ctx context.Context, tx *txn.Tx, t *turn, state string, reason notice) error {
	args := endTurnArgs{attempt: t.attempt(), From: t.State, To: state, Notice: reason}
	moved, err := sqlEndTurn(args).One(ctx, tx.Conn)
	if err != nil || !moved {
		return cmp.Or(err, errMoved)
	}
	s.notify(tx, t.Agent)
	if state == stateEnded {
		outcome := cmp.Or(string(reason), "replied")
		tx.Audit(audit.TurnEnded, t.object().With("outcome", outcome))
		tx.Effects.Committed = append(tx.Effects.Committed, func() {
			s.Turns.Add(ctx, 1, metric.WithAttributes(attribute.String("outcome", outcome)))
		})
	}
	return nil
}

func (s *Server) claim(ctx context.Context, c httpapi.Caller, host api.AgentHost) (out api.TurnClaim, err error) {
	if !c.Grant.IsRunner() {
		return out, errNotRunner
	}
	community := c.Community
	out.Agent = c.PubKey
	err = s.DB.Precheck(ctx, community, c.PubKey, func(r txn.Reader) error {
		return sqlSeen(community, c.PubKey, host).Scan(ctx, r.Conn, &out.Name)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return out, errNoAgent
	}
	if err != nil {
		return out, err
	}
	err = s.await(ctx, c.PubKey, nil, func() (bool, error) {
		var next []*turn
		err := s.DB.Precheck(ctx, community, c.PubKey, func(r txn.Reader) (err error) {
			next, err = sqlNextTurn(r.Community, c.PubKey, askersShare(host)).All(ctx, r.Conn)
			return err
		})
		if err != nil || len(next) == 0 {
			return false, err
		}
		_, err = s.DB.ModifyActive(ctx, community, c.PubKey, func(tx *txn.Tx) (err error) {
			out.Turn, err = s.start(ctx, tx, c.Credential, askersShare(host))
			return err
		})
		return out.Turn != nil, err
	})
	return out, err
}

// start leases the next turn of agent tx.Actor to a runner. If that turn must not run, it ends it instead.
func (s *Server) start(ctx context.Context, tx *txn.Tx, runner string, share int) (*api.Turn, error) {
	next, err := sqlNextTurn(tx.Community, tx.Actor, share).All(ctx, tx.Conn)
	if err != nil || len(next) == 0 {
		return nil, err
	}
	t := next[0]
	reason, err := t.withdrawal(ctx, tx.Reader)
	if err == nil && reason == "" {
		reason, err = t.refusal(ctx, tx.Reader, false)
	}
	switch {
	case err != nil:
		return nil, err
	case !t.Stored:
		return nil, s.end(ctx, tx, t, stateEnded, stopped)
	case t.Attempts >= maxAttempts:
		return nil, s.end(ctx, tx, t, stateEnding, abandoned)
	case reason != "":
		return nil, s.end(ctx, tx, t, stateEnding, reason)
	}
	if err := t.withholdLostSteps(ctx, tx.Reader); err != nil {
		return nil, err
	}
	token, err := credential.StartTurn(ctx, tx, t.Agent, runner, t.Channel)
	if err != nil {
		return nil, err
	}
	if token.ID == "" {
		return nil, s.end(ctx, tx, t, stateEnded, outOfChannel)
	}
	t.Credential = token.ID
	tx.Audit(audit.TurnStarted, t.object())
	return t.begin(ctx, tx, token)
}

func (s *Server) renew(ctx context.Context, c httpapi.Caller, in api.TurnRenewal) (out api.TurnOrder, err error) {
	var t *turn
	var reason notice
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		if t, err = runnersTurn(ctx, r, c, in.Turn); err != nil {
			return err
		}
		if err := s.charge(ctx, r, t, in.Tokens); err != nil || !t.isRunning() {
			return err
		}
		if _, err := sqlRecordWork(r.Community, t.Credential, in.WorkedSeconds).Exec(ctx, r.Conn); err != nil {
			return err
		}
		lease := extendLeaseArgs{attempt: t.attempt(), Lease: api.TurnLease, MaxAge: maxTurnTime}
		if _, err := sqlExtendLease(lease).Exec(ctx, r.Conn); err != nil {
			return err
		}
		if reason, err = t.refusal(ctx, r, false); err != nil || reason != "" {
			return err
		}
		if _, err := credential.TurnChannels(ctx, r, t.Credential); err != nil {
			return err
		}
		if t.Waiting { // the approver judges the request by the prompt that the thread shows
			if reason, err = t.withdrawal(ctx, r); err != nil || reason != "" {
				return err
			}
		}
		out.Waiting = t.Waiting
		if out.Yield, err = t.mustYield(ctx, r); err != nil {
			return err
		}
		return t.saveProgress(ctx, r, in.TurnProgress)
	})
	switch {
	case errors.Is(err, credential.ErrLostChannel):
		return api.TurnOrder{Stop: true}, s.interrupt(ctx, c, t, outOfChannel)
	case errors.Is(err, errNoTurn), isEnded(err): // another attempt has begun, or this one is over
		return api.TurnOrder{Stop: true}, nil
	case err != nil:
		return out, err
	case !t.isRunning():
		return api.TurnOrder{Stop: true}, nil
	case reason != "":
		return api.TurnOrder{Stop: true}, s.interrupt(ctx, c, t, reason)
	case c.OverQuota:
		return out, nil
	}
	if v := s.showProgress(ctx, t, t.openState()); v.Code == errcode.ChannelMembershipRequired {
		return api.TurnOrder{Stop: true}, s.interrupt(ctx, c, t, outOfChannel)
	}
	return out, nil
}

// interrupt ends t, unless it has ended, and posts the reason.
func (s *Server) interrupt(ctx context.Context, c httpapi.Caller, t *turn, reason notice) error {
	if t.State != stateOpen {
		return nil
	}
	_, err := s.DB.ModifyActive(ctx, t.Community, c.PubKey, func(tx *txn.Tx) error {
		if reason == stopped {
			tx.Audit(audit.TurnStopped, t.object())
		}
		return s.end(ctx, tx, t, stateEnding, reason)
	})
	if err != nil {
		return ignoreMoved(err)
	}
	t.State = stateEnding
	t.Notice = reason
	return s.postNotice(ctx, t)
}

// isEnded reports whether err says that a turn's credential has ended.
func isEnded(err error) bool {
	e, ok := errors.AsType[*fault.Error](err)
	return ok && e.Code == errcode.CredentialEnded
}

func ignoreMoved(err error) error {
	if errors.Is(err, errMoved) {
		return nil
	}
	return err
}

func (s *Server) stop(ctx context.Context, c httpapi.Caller, in api.TurnRef) (api.Empty, error) {
	var t *turn
	err := s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		t, err = findTurn(ctx, r, in.Turn)
		return err
	})
	if err != nil {
		return api.Empty{}, err
	}
	if c.PubKey != t.Asker && c.PubKey != t.Owner {
		return api.Empty{}, errNoTurn
	}
	if t.isRunning() && t.Progress.Reply != "" {
		// No reply may keep a turn from stopping, not even a duplicate. If t has ended, interrupt does nothing.
		_ = s.stopWithReply(ctx, c, t)
	}
	return api.Empty{}, s.interrupt(ctx, c, t, stopped)
}

// sqlEndLease deletes the credential $2 of a turn.
var sqlEndLease = stmt.Exec2[tenant.ID, string](`DELETE FROM ingest.credentials WHERE community_id = $1 AND id = $2`)

func (s *Server) release(ctx context.Context, c httpapi.Caller, in api.TurnRef) (api.Empty, error) {
	var t *turn
	_, err := s.DB.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) (err error) {
		if t, err = runnersTurn(ctx, tx.Reader, c, in.Turn); err != nil {
			return err
		}
		s.notify(tx, t.Agent)
		return tx.Run(ctx, "release turn", sqlEndLease(tx.Community, t.Credential))
	})
	if err == nil {
		s.showQueued(ctx, t.Community, t.prompt)
	}
	return api.Empty{}, err
}
