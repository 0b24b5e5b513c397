package agents

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Limits of the queue.
const (
	// maxHandoffs and maxChainTokens limit all that follows from one prompt by a person.
	maxHandoffs    = 8
	maxChainTokens = 2_000_000
	// maxWaiting and maxHourly limit one person's prompts to one agent. The second also ends a loop through
	// workflows or other bots, which is not one chain.
	maxWaiting = 20
	maxHourly  = 300
	// maxRefusals is how many refusals per minute one person gets from one agent.
	maxRefusals = 5
	// maxRunning limits an agent's concurrent turns, except those that wait for an approval.
	maxRunning  = 16
	maxAttempts = 3
)

// A notice is a reason to end a turn without the agent's reply. It is a value of the metrics' outcome label.
type notice string

const (
	notAllowed   notice = "not_allowed"
	badHandoff   notice = "handoff_not_allowed"
	overBudget   notice = "over_budget"
	overShare    notice = "over_share"
	overHops     notice = "hop_limit"
	overChain    notice = "chain_budget"
	tooMany      notice = "too_many_prompts"
	stopped      notice = "stopped"
	abandoned    notice = "abandoned"
	undelivered  notice = "reply_rejected"
	outOfChannel notice = "left_channel"
	corrected    notice = "corrected"
	edited       notice = "edited"
	revoked      notice = "revoked"
	// failed has no text, because the harness reports the error with its reply.
	failed notice = "failed"
)

// state returns the last api.TurnStatus.State of a turn that ends with n. A turn with no notice is done.
func (n notice) state() string {
	switch {
	case n == "":
		return api.TurnDone
	case slices.Contains([]notice{failed, abandoned, undelivered}, n):
		return api.TurnFailed
	}
	return api.TurnStopped
}

var noticeTexts = map[notice]string{
	notAllowed:   "You are not allowed to prompt me. Ask my owner to add you.",
	badHandoff:   "I take handoffs only from agents whose owners may prompt me.",
	overBudget:   "I have used up my token budget for today. My owner can raise it.",
	overShare:    "You have used up your share of my token budget for today. My owner can raise the budget.",
	overHops:     fmt.Sprintf("I stopped, because this request has reached the limit of %d handoffs.", maxHandoffs),
	overChain:    "I stopped, because this request has used up the token budget for handoffs.",
	tooMany:      "You have sent me too many prompts. Try again later.",
	corrected:    "I stopped here to read your next message.",
	edited:       "I stopped, because this request was edited while it waited. Ask me again in a new message.",
	revoked:      "I cannot answer, because I am being removed from this workspace.",
	stopped:      "Stopped.",
	abandoned:    fmt.Sprintf("I gave up after %d attempts. Ask my owner to check on me.", maxAttempts),
	undelivered:  "The relay rejected my reply.",
	outOfChannel: "I stopped, because access to a channel changed while I was working. Ask me again.",
}

// isLeased is true while the turn credential with the given ID is valid.
func isLeased(id string) string {
	return `EXISTS (SELECT FROM ingest.credentials_by_id(t.community_id, ` + id + `) AS lease
    WHERE lease.expires_at > now())`
}

type promptArgs struct {
	Community tenant.ID
	prompt
}

type rights struct {
	Allowed, CallersAllowed, Spent, ShareSpent bool
	Handoffs, Tokens                           int64
}

// sqlRights returns the rights with @agent of @asker in @channel, of the agents @callers that have handed the
// work on, and of @person and @chain. An agent's owner can choose what it says, and so must be allowed too.
var sqlRights = stmt.Query[promptArgs, rights](`
SELECT `+credential.MayAsk("@community", "a", "@channel", "@asker")+` AS allowed,
    NOT EXISTS (SELECT FROM unnest(@callers::bytea[]) AS caller (pubkey)
        CROSS JOIN LATERAL (SELECT `+access.OwnerOf("@community", "caller.pubkey")+` AS owner OFFSET 0) AS own
        WHERE caller.pubkey <> ALL (a.prompters) AND `+access.MayPrompt("@community", "a", "own.owner")+` IS NOT TRUE)
        AS callers_allowed,
    `+isBudgetSpent+` AS spent, `+isShareSpent("@person::bytea")+` AS share_spent, chain.handoffs, chain.tokens
FROM ingest.hosted_agents a, (
    SELECT count(*) FILTER (WHERE prompt <> chain) AS handoffs, coalesce(sum(all_tokens), 0)::bigint AS tokens
    FROM ingest.turns WHERE chain = @chain AND community_id = @community) AS chain
WHERE a.community_id = @community AND a.pubkey = @agent`,
	stmt.Uses("turns_chain"))

// sqlPerson returns the key by which the limits count the prompts of $2. A provisional attestation counts too,
// because it can be all that admits the key.
var sqlPerson = stmt.Query2[tenant.ID, nostr.PubKey, nostr.PubKey](`
SELECT coalesce((SELECT owner FROM ingest.agents WHERE community_id = $1 AND pubkey = $2), $2)`)

type recentPrompts struct {
	Hourly, Waiting, Refusals int
	Told                      []string
	Queued                    bool
}

// sqlRecent counts the recent prompts of @person to @agent. Also returns the notices that @thread has had, and
// whether a handoff in @chain is waiting.
var sqlRecent = stmt.Query[promptArgs, recentPrompts](`
SELECT count(*) AS hourly, count(*) FILTER (WHERE state = 'open') AS waiting,
    count(*) FILTER (WHERE attempts = 0 AND notice <> '' AND created_at > now() - interval '1 minute') AS refusals,
    coalesce(array_agg(DISTINCT notice) FILTER (WHERE thread = @thread AND created_at > now() - interval '10 minutes'
        AND (chain = prompt OR chain = @chain)), '{}') AS told,
    count(*) FILTER (WHERE chain = @chain AND state = 'open' AND attempts = 0) > 0 AS queued
FROM ingest.turns
WHERE person = @person AND community_id = @community AND agent = @agent AND created_at > now() - interval '1 hour'`,
	stmt.Uses("turns_pkey", "turns_person"))

type insertTurnArgs struct {
	promptArgs
	Notice   notice
	Corrects bool
}

var sqlInsertTurn = stmt.Exec[insertTurnArgs](`
INSERT INTO ingest.turns
    (community_id, agent, prompt, channel_id, thread, asker, person, template, chain, callers, origin, notice, corrects,
    state)
VALUES (@community, @agent, @id, @channel, @thread, @asker, @person, @template, @chain,
    coalesce(@callers::bytea[], '{}'), @origin, @notice, @corrects, CASE @notice WHEN '' THEN 'open' ELSE 'ending' END)
ON CONFLICT DO NOTHING`)

// prompt is a message that addresses an agent.
type prompt struct {
	ID, Thread, Chain nostr.ID
	Channel           int64
	Agent, Asker      nostr.PubKey
	Callers           []nostr.PubKey
	Template          string
	// Person is as in api.Turn. enqueue sets it.
	Person nostr.PubKey
	// Origin is that of the message.
	Origin origin.Origin
	// implicit is set if the message only follows the agent's. A refusal is then not told.
	implicit bool
}

// refusal returns the reason why p's agent must not work on it now, or "". isNew is true if p has no turn.
func (p *prompt) refusal(ctx context.Context, r txn.Reader, isNew bool) (notice, error) {
	found, err := sqlRights(promptArgs{Community: r.Community, prompt: *p}).One(ctx, r.Conn)
	isHandoff := p.ID != p.Chain
	switch {
	case err != nil:
		return "", fmt.Errorf("check prompt: %w", err)
	case !found.Allowed:
		return notAllowed, nil
	case !found.CallersAllowed:
		return badHandoff, nil
	case found.Spent:
		return overBudget, nil
	case found.ShareSpent:
		return overShare, nil
	case isHandoff && isNew && found.Handoffs >= maxHandoffs:
		return overHops, nil
	case isHandoff && found.Tokens >= maxChainTokens:
		return overChain, nil
	}
	return "", nil
}

// enqueue adds a turn for p, or one that only tells why there is none.
func (s *Server) enqueue(ctx context.Context, tx *txn.Tx, p prompt) error {
	if err := sqlPerson(tx.Community, p.Asker).Scan(ctx, tx.Conn, &p.Person); err != nil {
		return fmt.Errorf("read the asker's owner: %w", err)
	}
	reason, err := p.refusal(ctx, tx.Reader, true)
	if errors.Is(err, pgx.ErrNoRows) { // the agent was revoked
		return nil
	}
	if err != nil {
		return err
	}
	args := promptArgs{Community: tx.Community, prompt: p}
	recent, err := sqlRecent(args).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("count prompts: %w", err)
	}
	if reason == "" && (recent.Hourly >= maxHourly || recent.Waiting >= maxWaiting) {
		reason = tooMany
	}
	silent := p.implicit && reason == notAllowed || recent.Refusals >= maxRefusals ||
		slices.Contains(recent.Told, string(reason))
	if recent.Queued || reason != "" && silent {
		return nil
	}
	var corrects bool
	if reason == "" {
		if corrects, err = p.isCorrection(ctx, tx.Reader); err != nil {
			return err
		}
	}
	s.notify(tx, p.Agent)
	return tx.Run(ctx, "queue turn", sqlInsertTurn(insertTurnArgs{promptArgs: args, Notice: reason, Corrects: corrects}))
}

// promptOf returns t's message ev as a prompt that has no agent yet.
func (t *turn) promptOf(ev *nostr.Event) prompt {
	p := prompt{ID: ev.ID, Thread: t.Thread, Chain: t.Chain, Channel: t.Channel, Asker: t.Asker}
	if policy.ReplyOf(ev) == nil { // the top level of a direct message channel
		p.Thread = ev.ID
	}
	return p
}

// handOff prompts the hosted agents among named, whom t's message mentions. If that is the reply and it hands
// nothing on, it prompts the agent that waits for it. Each prompt has the authority of t's asker.
func (s *Server) handOff(
	ctx context.Context, tx *txn.Tx, t *turn, ev *nostr.Event, named []nostr.PubKey, isReply bool,
) error {
	var caller nostr.PubKey
	if n := len(t.Callers); n > 0 {
		caller = t.Callers[n-1]
	}
	next := t.promptOf(ev)
	next.Origin = tx.Origin
	targets, err := keepHosted(ctx, tx.Reader, next.to(named))
	if err != nil {
		return fmt.Errorf("find mentioned agents: %w", err)
	}
	targets = slices.DeleteFunc(targets, func(p prompt) bool { return p.Agent == t.Agent })
	if isReply && len(targets) == 0 && !caller.IsZero() {
		targets = next.to([]nostr.PubKey{caller})
	}
	for _, p := range targets {
		p.Callers = append(slices.Clone(t.Callers), t.Agent)
		if p.Agent == caller {
			p.Callers = t.Callers[:len(t.Callers)-1]
		}
		if err := s.enqueue(ctx, tx, p); err != nil {
			return err
		}
	}
	return nil
}
