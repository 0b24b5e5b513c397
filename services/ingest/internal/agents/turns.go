package agents

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// maxReportedTokens keeps a harness's figures from overflowing the sums.
	maxReportedTokens = 1 << 32
	// maxTurnTime is the age at which a credential ends, however often its turn is renewed.
	maxTurnTime = 4 * time.Hour
	// maxReplyBytes is the size at which a reply is cut.
	maxReplyBytes = 64 << 10
)

// selectTurns reads turns t of community $1 for scanTurn. Indexes: channels_pkey, agents_pkey, events_id,
// replies_pkey.
var selectTurns = `
SELECT t.agent, t.prompt, t.channel_id, t.thread, t.asker, t.template, t.chain, t.callers, t.state, t.notice,
    t.origin, coalesce(t.id, ''), t.attempts, ` + isLeased("t.id") + `, ` + access.OwnerOf("$1", "t.agent") + `,
    coalesce(ch.h, ''), coalesce(ch.type = 'forum', false), coalesce(ch.previous_required, false),
    coalesce((SELECT depth FROM ingest.replies WHERE community_id = $1 AND id = t.prompt), 0),
    EXISTS (SELECT FROM ingest.events e WHERE e.community_id = $1 AND e.id = t.prompt OFFSET 0),
    coalesce(ch.type = 'dm', false), t.corrects, t.progress, t.earlier_progress, ` + isWaiting + `,
    (SELECT ` + isOnline + ` FROM ingest.hosted_agents a WHERE a.community_id = $1 AND a.pubkey = t.agent)
FROM ingest.turns t LEFT JOIN ingest.channels ch ON ch.community_id = $1 AND ch.id = t.channel_id
WHERE t.community_id = $1 AND `

var (
	// Index: turns_id.
	sqlTurn = selectTurns + `t.id = $2`

	// Returns the oldest turn of agent $2 in a conversation where it has none running, unless it is working on $3
	// turns. Those that wait for an approval count only toward four times that limit.
	// Index: turns_unfinished.
	sqlNextTurn = `
WITH running AS MATERIALIZED (
    SELECT channel_id, thread, ` + isWaiting + ` AS waiting FROM ingest.turns t
    WHERE community_id = $1 AND agent = $2 AND state = 'open' AND ` + isLeased("t.id") + `)` + selectTurns + `
    t.agent = $2 AND t.state = 'open'
    AND NOT EXISTS (SELECT FROM running r WHERE r.channel_id = t.channel_id AND (r.thread = t.thread OR ch.type = 'dm'))
    AND (SELECT count(*) FILTER (WHERE NOT waiting) < $3 AND count(*) < 4 * $3 FROM running)
ORDER BY t.created_at LIMIT 1`
)

const (
	// Index: hosted_agents_pkey.
	sqlSeen = `
UPDATE ingest.hosted_agents SET seen_at = now(), host = $3 WHERE community_id = $1 AND pubkey = $2 RETURNING name`

	// Index: turns_pkey.
	sqlStartTurn = `
UPDATE ingest.turns SET id = $4, attempts = attempts + 1, tokens = 0, branch = $5, earlier_progress = progress
WHERE community_id = $1 AND agent = $2 AND prompt = $3`

	// Index: credentials_pkey.
	sqlExtendLease = `
UPDATE ingest.credentials SET expires_at = least(now() + $3::interval, created_at + $4::interval)
WHERE community_id = $1 AND id = $2 AND expires_at > now()`

	// Raises the tokens of turn $2 to $3, and returns the increase. Indexes: turns_id, hosted_agents_pkey.
	sqlCharge = `
WITH charged AS (
    UPDATE ingest.turns t SET tokens = $3, all_tokens = t.all_tokens + $3 - t.tokens
    FROM (SELECT tokens FROM ingest.turns WHERE community_id = $1 AND id = $2 FOR NO KEY UPDATE) AS old
    WHERE t.community_id = $1 AND t.id = $2 AND old.tokens < $3
    RETURNING t.agent, $3 - old.tokens AS added
), total AS (
    UPDATE ingest.hosted_agents a SET day_tokens = ` + tokensToday + ` + charged.added, day = ` + today + `,
        total_tokens = a.total_tokens + charged.added
    FROM charged WHERE a.community_id = $1 AND a.pubkey = charged.agent)
SELECT coalesce((SELECT added FROM charged), 0)`

	// Moves a turn from state $4 to $5, and deletes its credential $7. Indexes: turns_pkey, credentials_pkey.
	sqlEndTurn = `
WITH ended AS (
    UPDATE ingest.turns SET state = $5, notice = $6, template = '', earlier_progress = '{}',
        progress = CASE $5 WHEN 'ended' THEN '{}' ELSE progress END
    WHERE community_id = $1 AND agent = $2 AND prompt = $3 AND state = $4 AND coalesce(id, '') = $7
    RETURNING id
), revoked AS (DELETE FROM ingest.credentials WHERE community_id = $1 AND id = (SELECT id FROM ended))
SELECT EXISTS (SELECT FROM ended)`

	// Index: turn_approvals_pending.
	sqlDetachApprovals = `
UPDATE ingest.turn_approvals SET detached = true
WHERE community_id = $1 AND turn = $2 AND status = 'pending' AND event IS NOT NULL`
)

// States of a turn. The migration describes them.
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
	community tenant.ID
	state     string
	notice    notice
	// credential is the ID of the latest attempt, and leased is true while it is valid.
	credential string
	attempts   int
	leased     bool
	owner      nostr.PubKey
	// h is empty if the channel was deleted.
	h                       string
	forum, previousRequired bool
	// depth is that of the prompt in its thread, and stored is false if the prompt was deleted.
	depth  int
	stored bool
	// direct is true in a direct message channel, and corrects if the prompt interrupted another turn.
	direct, corrects bool
	// progress covers all attempts, and earlier those before the latest.
	progress, earlier api.TurnProgress
	// waiting is true while an approval is pending, and online while the agent's harness is connected.
	waiting, online bool
}

func queryTurns(ctx context.Context, r txn.Reader, query string, args ...any) ([]*turn, error) {
	rows, _ := r.Conn.Query(ctx, query, append([]any{r.Community}, args...)...) // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (*turn, error) {
		t := &turn{community: r.Community}
		var agent, id, thread, asker, chain, owner []byte
		var callers [][]byte
		err := row.Scan(&agent, &id, &t.channel, &thread, &asker, &t.template, &chain, &callers, &t.state, &t.notice,
			&t.origin, &t.credential, &t.attempts, &t.leased, &owner, &t.h, &t.forum, &t.previousRequired, &t.depth, &t.stored,
			&t.direct, &t.corrects, &t.progress, &t.earlier, &t.waiting, &t.online)
		copy(t.agent[:], agent)
		copy(t.id[:], id)
		copy(t.thread[:], thread)
		copy(t.asker[:], asker)
		copy(t.chain[:], chain)
		copy(t.owner[:], owner)
		t.callers = keysOf(callers)
		return t, err
	})
}

// findTurn returns the turn whose latest attempt has the given ID, or errNoTurn.
func findTurn(ctx context.Context, r txn.Reader, id string) (*turn, error) {
	if _, err := hex.DecodeString(id); err != nil {
		return nil, errNoTurn
	}
	list, err := queryTurns(ctx, r, sqlTurn, id)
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
	if err == nil && t.agent != c.PubKey {
		return nil, errNoTurn
	}
	return t, err
}

func (t *turn) isRunning() bool { return t.state == stateOpen && t.leased }

func (t *turn) object() audit.Object {
	return audit.Event(t.id).In(t.h).With("agent", t.agent.String()).With("asker", t.asker.String()).
		With("turn", t.credential)
}

// end moves t to a later state and ends its credential. It returns errMoved if t's state is out of date.
func (s *Server) end(ctx context.Context, tx *txn.Tx, t *turn, state string, reason notice) error {
	var moved bool
	err := tx.Conn.QueryRow(ctx, sqlEndTurn,
		tx.Community, t.agent[:], t.id[:], t.state, state, string(reason), t.credential).Scan(&moved)
	if err != nil || !moved {
		return cmp.Or(err, errMoved)
	}
	s.notify(tx, t.agent)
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
		return r.Conn.QueryRow(ctx, sqlSeen, community, c.PubKey[:], host).Scan(&out.Name)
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
			next, err = queryTurns(ctx, r, sqlNextTurn, c.PubKey[:], maxRunning)
			return err
		})
		if err != nil || len(next) == 0 {
			return false, err
		}
		_, err = s.DB.ModifyActive(ctx, community, c.PubKey, func(tx *txn.Tx) (err error) {
			out.Turn, err = s.start(ctx, tx, c.Credential)
			return err
		})
		return out.Turn != nil, err
	})
	return out, err
}

// start leases the next turn of agent tx.Actor to a runner. If that turn must not run, it ends it instead.
func (s *Server) start(ctx context.Context, tx *txn.Tx, runner string) (*api.Turn, error) {
	next, err := queryTurns(ctx, tx.Reader, sqlNextTurn, tx.Actor[:], maxRunning)
	if err != nil || len(next) == 0 {
		return nil, err
	}
	t := next[0]
	reason, err := t.refusal(ctx, tx.Reader, false)
	switch {
	case err != nil:
		return nil, err
	case !t.stored:
		return nil, s.end(ctx, tx, t, stateEnded, stopped)
	case t.attempts >= maxAttempts:
		return nil, s.end(ctx, tx, t, stateEnding, abandoned)
	case reason != "":
		return nil, s.end(ctx, tx, t, stateEnding, reason)
	}
	token, err := credential.StartTurn(ctx, tx, t.agent, runner, t.channel)
	if err != nil {
		return nil, err
	}
	if token.ID == "" {
		return nil, s.end(ctx, tx, t, stateEnded, outOfChannel)
	}
	t.credential = token.ID
	tx.Audit(audit.TurnStarted, t.object())
	return t.begin(ctx, tx, token)
}

// charge records that t has used a number of the model's tokens so far.
func (s *Server) charge(ctx context.Context, r txn.Reader, t *turn, used int64) error {
	var added int64
	err := r.Conn.QueryRow(ctx, sqlCharge, r.Community, t.credential, clamp(used)).Scan(&added)
	s.ModelTokens.Add(ctx, added)
	return err
}

func clamp(used int64) int64 { return min(max(used, 0), maxReportedTokens) }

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
		_, err = r.Conn.Exec(ctx, sqlExtendLease, r.Community, t.credential, api.TurnLease, maxTurnTime)
		if err != nil {
			return err
		}
		if reason, err = t.refusal(ctx, r, false); err != nil || reason != "" {
			return err
		}
		if _, err := credential.TurnChannels(ctx, r, t.credential); err != nil {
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
	}
	if v := s.showProgress(ctx, t, t.openState()); v.Code == errcode.ChannelMembershipRequired {
		return api.TurnOrder{Stop: true}, s.interrupt(ctx, c, t, outOfChannel)
	}
	return api.TurnOrder{Waiting: t.waiting}, nil
}

// interrupt ends t, unless it has ended, and posts the reason.
func (s *Server) interrupt(ctx context.Context, c httpapi.Caller, t *turn, reason notice) error {
	if t.state != stateOpen {
		return nil
	}
	_, err := s.DB.ModifyActive(ctx, t.community, c.PubKey, func(tx *txn.Tx) error {
		if reason == stopped {
			tx.Audit(audit.TurnStopped, t.object())
		}
		return s.end(ctx, tx, t, stateEnding, reason)
	})
	if err != nil {
		return ignoreMoved(err)
	}
	t.state = stateEnding
	t.notice = reason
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
	if c.PubKey != t.asker && c.PubKey != t.owner {
		return api.Empty{}, errNoTurn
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
		s.notify(tx, t.agent)
		return tx.Run(ctx, "release turn", sqlEndLease(tx.Community, t.credential))
	})
	if err == nil {
		s.showQueued(ctx, t.community, t.prompt)
	}
	return api.Empty{}, err
}
