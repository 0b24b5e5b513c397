package agents

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// branchDigits is the number of a conversation's hex digits in the name of its branch.
const branchDigits = 12

type backgroundArgs struct {
	Community tenant.ID
	Agent     nostr.PubKey
	Channel   int64
	Thread    nostr.ID
	Direct    bool
	// Pruned is the Unix time before which turns are no longer stored.
	Pruned int64
}

type background struct {
	Instructions string
	Shared       bool
	Continues    bool
	Fingerprint  string
	MayClone     bool
	Guests       []nostr.PubKey
}

// sqlBackground finds the agent's earlier work in a conversation by its turns or, once those are pruned, by
// its latest messages.
var sqlBackground = stmt.Query[backgroundArgs, background](`
SELECT a.instructions, `+isShared+` AS shared, ARRAY(`+credential.Guests("@community", "@channel")+`) AS guests,
    coalesce((SELECT `+access.Fingerprint("ch")+`
        FROM ingest.channels_by_id(@community, @channel) AS ch WHERE NOT @direct), '') AS fingerprint,
    media.readers_may_clone(@community, @channel, @channel) IS TRUE AS may_clone,
    EXISTS (SELECT FROM ingest.turns t
        WHERE t.channel_id = @channel AND t.community_id = @community AND t.agent = @agent AND t.attempts > 0
            AND (@direct OR t.thread = @thread))
    OR EXISTS (SELECT FROM (
        (SELECT pubkey, created_at FROM ingest.replies WHERE community_id = @community AND root_id = @thread
            ORDER BY created_at DESC LIMIT 100)
        UNION ALL
        (SELECT pubkey, created_at FROM ingest.events
            WHERE @direct AND community_id = @community AND channel_id = @channel AND in_thread = (SELECT false)
            ORDER BY ord DESC LIMIT 100)) AS m
        WHERE m.pubkey = @agent AND m.created_at < @pruned) AS continues
FROM ingest.hosted_agents a WHERE a.community_id = @community AND a.pubkey = @agent`,
	stmt.Uses("channel_members_pkey", "turns_channel", "replies_newest", "events_channel"))

// isAskersTurn is true for an unfinished turn t of @agent for @asker in @thread of @channel, or anywhere in a direct
// message channel.
const isAskersTurn = `t.community_id = @community AND t.channel_id = @channel AND t.state = 'open'
    AND t.agent IS NOT DISTINCT FROM @agent AND t.asker IS NOT DISTINCT FROM @asker
    AND (t.thread = @thread OR (SELECT type = 'dm' FROM ingest.channels_by_id(@community, @channel)))`

var (
	// sqlIsWorking reports whether such a turn is running, other than for a workflow.
	sqlIsWorking = stmt.Query[promptArgs, bool](`
SELECT EXISTS (SELECT FROM ingest.turns t WHERE `+isAskersTurn+` AND t.template = '' AND `+isLeased("t.id")+`)`,
		stmt.Uses("turns_channel"))

	// sqlHasCorrection reports whether such a turn waits to start, for a correction that has not been deleted.
	sqlHasCorrection = stmt.Query[promptArgs, bool](`
SELECT EXISTS (SELECT FROM ingest.turns t WHERE `+isAskersTurn+` AND t.corrects AND t.attempts = 0
    AND EXISTS (SELECT FROM ingest.events_by_id(@community, t.prompt) AS e
        WHERE `+access.Live("@community", "e", access.DatabaseTime)+`))`,
		stmt.Uses("turns_channel"))
)

// conversation returns the value of api.Turn.Conversation. It depends on the channel's key, because the h value
// of a deleted channel can be given to another.
func (t *turn) conversation() string {
	thread := t.Thread
	if t.Direct {
		thread = nostr.ID{}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s %s", t.Channel, t.H, thread))
	return hex.EncodeToString(sum[:16])
}

func (t *turn) branch() string { return "agent/" + t.conversation()[:branchDigits] }

// root returns the thread in which t posts, or zero for the top level of a direct message channel.
func (t *turn) root() nostr.ID {
	if t.Direct && t.ID == t.Thread {
		return nostr.ID{}
	}
	return t.Thread
}

// begin records a new attempt at t with the given credential, and describes it for the harness.
func (t *turn) begin(ctx context.Context, tx *txn.Tx, token api.Token) (*api.Turn, error) {
	known, err := sqlBackground(backgroundArgs{
		Community: tx.Community, Agent: t.Agent, Channel: t.Channel, Thread: t.Thread, Direct: t.Direct,
		Pruned: time.Now().Add(-Retention).Unix(),
	}).One(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("read conversation: %w", err)
	}
	t.Progress.Reply = "" // the earlier attempt may have read channels that this one lacks
	start := sqlStartTurn(startTurnArgs{attempt: t.attempt(), Branch: t.branch(), Progress: encode(t.Progress)})
	if err := tx.Run(ctx, "start turn", start); err != nil {
		return nil, err
	}
	mayPush, err := sqlMayPush(promptArgs{Community: tx.Community, prompt: t.prompt}).One(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("check the right to push: %w", err)
	}
	repositories, err := t.grantRepositories(ctx, tx)
	claimed := &api.Turn{
		ID: token.ID, Token: token.Secret, Channel: t.H, Thread: t.Thread, Prompt: t.ID, Asker: t.Asker,
		Template: t.Template, Channels: token.Channels, Conversation: t.conversation(), Direct: t.Direct,
		Instructions: known.Instructions, Attempt: t.Attempts + 1, Continues: known.Continues, Corrects: t.Corrects,
		Branch: t.branch(), Repositories: repositories, Shared: known.Shared, Person: t.Person,
		WorkedSeconds: t.WorkedSeconds, Workflow: t.workflow(), Guests: known.Guests,
	}
	if known.MayClone {
		claimed.MayPush = mayPush
		claimed.Fingerprint = known.Fingerprint
	} else {
		claimed.WithheldFingerprint = known.Fingerprint
	}
	return claimed, err
}

// workflow returns the value of api.Turn.Workflow. The origin, unlike the template, passes through handoffs.
func (p *prompt) workflow() string {
	for _, step := range slices.Backward(p.Origin.Steps()) {
		if step.Means == origin.Workflow {
			return step.Credential
		}
	}
	return ""
}

// isCorrection reports whether p's asker has a turn running in p's conversation. Handoffs and workflows correct
// nothing.
func (p *prompt) isCorrection(ctx context.Context, r txn.Reader) (bool, error) {
	if p.ID != p.Chain || p.Template != "" {
		return false, nil
	}
	return sqlIsWorking(promptArgs{Community: r.Community, prompt: *p}).One(ctx, r.Conn)
}

// mustYield reports whether a correction is waiting for t. A workflow's owner cannot correct its turns.
func (t *turn) mustYield(ctx context.Context, r txn.Reader) (bool, error) {
	if t.Template != "" {
		return false, nil
	}
	return sqlHasCorrection(promptArgs{Community: r.Community, prompt: t.prompt}).One(ctx, r.Conn)
}
