package agents

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/origin"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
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
	overHops     notice = "hop_limit"
	overChain    notice = "chain_budget"
	tooMany      notice = "too_many_prompts"
	stopped      notice = "stopped"
	abandoned    notice = "abandoned"
	undelivered  notice = "reply_rejected"
	outOfChannel notice = "left_channel"
	corrected    notice = "corrected"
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
	overHops:     fmt.Sprintf("I stopped, because this request has reached the limit of %d handoffs.", maxHandoffs),
	overChain:    "I stopped, because this request has used up the token budget for handoffs.",
	tooMany:      "You have sent me too many prompts. Try again later.",
	corrected:    "Interrupted by your next message.",
	revoked:      "I cannot answer, because I am being removed from this workspace.",
	stopped:      "Stopped.",
	abandoned:    fmt.Sprintf("I gave up after %d attempts. Ask my owner to check on me.", maxAttempts),
	undelivered:  "The relay rejected my reply.",
	outOfChannel: "I stopped, because access to a channel changed while I was working. Ask me again.",
}

// isLeased is true while the turn credential with the given ID is valid. Index: credentials_pkey.
func isLeased(id string) string {
	return `EXISTS (SELECT FROM ingest.credentials lease
    WHERE lease.community_id = t.community_id AND lease.id = ` + id + ` AND lease.expires_at > now() OFFSET 0)`
}

var (
	// Returns the standing with agent $2 of person $3 in channel $5, of the agents $6 that have handed the work
	// on, and of chain $4. A person who has left the channel no longer limits what the turn reads, but could
	// return for the reply. An agent's owner can choose what it says, and so must be allowed too.
	// Indexes: hosted_agents_pkey, channels_pkey, agents_pkey, turns_chain.
	sqlStanding = `
SELECT ` + access.MayPrompt("$1", "a", "$3") + ` AND NOT EXISTS (SELECT FROM ingest.channels ch
        WHERE ch.community_id = $1 AND ch.id = $5 AND NOT ` + access.SeesChannel("$1", "ch", "$3") + ` OFFSET 0),
    NOT EXISTS (SELECT FROM unnest($6::bytea[]) AS caller (pubkey)
        CROSS JOIN LATERAL (SELECT ` + access.OwnerOf("$1", "caller.pubkey") + ` AS owner OFFSET 0) AS own
        WHERE caller.pubkey <> ALL (a.prompters) AND ` + access.MayPrompt("$1", "a", "own.owner") + ` IS NOT TRUE),
    a.daily_tokens > 0 AND ` + tokensToday + ` >= a.daily_tokens, chain.handoffs, chain.tokens
FROM ingest.hosted_agents a, (
    SELECT count(*) FILTER (WHERE prompt <> chain) AS handoffs, coalesce(sum(all_tokens), 0)::bigint AS tokens
    FROM ingest.turns WHERE chain = $4 AND community_id = $1) AS chain
WHERE a.community_id = $1 AND a.pubkey = $2`

	// Counts the recent prompts of person $3 to agent $2. Also returns the notices that thread $4 has had, and
	// whether a handoff in chain $5 is waiting. Index: turns_asker.
	sqlRecent = `
SELECT count(*), count(*) FILTER (WHERE state = 'open'),
    count(*) FILTER (WHERE attempts = 0 AND notice <> '' AND created_at > now() - interval '1 minute'),
    coalesce(array_agg(DISTINCT notice) FILTER (WHERE thread = $4 AND created_at > now() - interval '10 minutes'
        AND (chain = prompt OR chain = $5)), '{}'),
    count(*) FILTER (WHERE chain = $5 AND state = 'open' AND attempts = 0) > 0
FROM ingest.turns WHERE asker = $3 AND community_id = $1 AND agent = $2 AND created_at > now() - interval '1 hour'`
)

const sqlInsertTurn = `
INSERT INTO ingest.turns
    (community_id, agent, prompt, channel_id, thread, asker, template, chain, callers, notice, corrects, origin, state)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, CASE $10 WHEN '' THEN 'open' ELSE 'ending' END)
ON CONFLICT DO NOTHING`

// prompt is a message that addresses an agent.
type prompt struct {
	id, thread, chain nostr.ID
	channel           int64
	agent, asker      nostr.PubKey
	callers           []nostr.PubKey
	template          string
	// origin is that of the message.
	origin origin.Origin
	// implicit is set if the message only follows the agent's. A refusal is then not told.
	implicit bool
}

// refusal returns the reason why p's agent must not work on it now, or "". isNew is true if p has no turn.
func (p *prompt) refusal(ctx context.Context, r txn.Reader, isNew bool) (notice, error) {
	var allowed, callersAllowed, spent bool
	var handoffs, used int64
	err := r.Conn.QueryRow(ctx, sqlStanding, r.Community, p.agent[:], p.asker[:], p.chain[:], p.channel,
		bytesOf(p.callers)).Scan(&allowed, &callersAllowed, &spent, &handoffs, &used)
	isHandoff := p.id != p.chain
	switch {
	case err != nil:
		return "", fmt.Errorf("check prompt: %w", err)
	case !allowed:
		return notAllowed, nil
	case !callersAllowed:
		return badHandoff, nil
	case spent:
		return overBudget, nil
	case isHandoff && isNew && handoffs >= maxHandoffs:
		return overHops, nil
	case isHandoff && used >= maxChainTokens:
		return overChain, nil
	}
	return "", nil
}

// enqueue adds a turn for p, or one that only tells why there is none.
func (s *Server) enqueue(ctx context.Context, tx *txn.Tx, p prompt) error {
	reason, err := p.refusal(ctx, tx.Reader, true)
	if errors.Is(err, pgx.ErrNoRows) { // the agent was revoked
		return nil
	}
	if err != nil {
		return err
	}
	var hourly, waiting, refusals int
	var told []string
	var queued bool
	err = tx.Conn.QueryRow(ctx, sqlRecent, tx.Community, p.agent[:], p.asker[:], p.thread[:], p.chain[:]).
		Scan(&hourly, &waiting, &refusals, &told, &queued)
	if err != nil {
		return fmt.Errorf("count prompts: %w", err)
	}
	if reason == "" && (hourly >= maxHourly || waiting >= maxWaiting) {
		reason = tooMany
	}
	silent := p.implicit && reason == notAllowed || refusals >= maxRefusals || slices.Contains(told, string(reason))
	if queued || reason != "" && silent {
		return nil
	}
	var corrects bool
	if reason == "" {
		if corrects, err = s.correct(ctx, tx, p); err != nil {
			return err
		}
	}
	s.notify(tx, p.agent)
	return tx.Exec(ctx, "queue turn", sqlInsertTurn, tx.Community, p.agent[:], p.id[:], p.channel, p.thread[:],
		p.asker[:], p.template, p.chain[:], bytesOf(p.callers), string(reason), corrects, p.origin)
}

// promptOf returns t's message ev as a prompt that has no agent yet.
func (t *turn) promptOf(ev *nostr.Event) prompt {
	p := prompt{id: ev.ID, thread: t.thread, chain: t.chain, channel: t.channel, asker: t.asker}
	if policy.ReplyOf(ev) == nil { // the top level of a direct message channel
		p.thread = ev.ID
	}
	return p
}

// handOff prompts the hosted agents among named, whom t's message mentions. If that is the reply and it hands
// nothing on, it prompts the agent that waits for it. Each prompt has the authority of t's asker.
func (s *Server) handOff(
	ctx context.Context, tx *txn.Tx, t *turn, ev *nostr.Event, named []nostr.PubKey, isReply bool,
) error {
	var caller nostr.PubKey
	if n := len(t.callers); n > 0 {
		caller = t.callers[n-1]
	}
	next := t.promptOf(ev)
	next.origin = tx.Origin
	targets, err := keepHosted(ctx, tx.Reader, next.to(named))
	if err != nil {
		return fmt.Errorf("find mentioned agents: %w", err)
	}
	targets = slices.DeleteFunc(targets, func(p prompt) bool { return p.agent == t.agent })
	if isReply && len(targets) == 0 && !caller.IsZero() {
		targets = next.to([]nostr.PubKey{caller})
	}
	for _, p := range targets {
		p.callers = append(slices.Clone(t.callers), t.agent)
		if p.agent == caller {
			p.callers = t.callers[:len(t.callers)-1]
		}
		if err := s.enqueue(ctx, tx, p); err != nil {
			return err
		}
	}
	return nil
}
