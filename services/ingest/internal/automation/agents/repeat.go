package agents

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type promptersRow struct {
	Anyone    bool
	Prompters []nostr.PubKey
}

var sqlPrompters = stmt.Query2[tenant.ID, nostr.PubKey, promptersRow](`
SELECT anyone, prompters FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = $2`)

// sqlUnprompt removes the key $3 from the prompters of agent $2. Without a key, it keeps only the prompters.
var sqlUnprompt = stmt.Exec3[tenant.ID, nostr.PubKey, *nostr.PubKey](`
UPDATE ingest.hosted_agents SET prompters = array_remove(prompters, $3), anyone = anyone AND $3::bytea IS NOT NULL,
    profile_at = profile_at + 1, profile_due = true
WHERE community_id = $1 AND pubkey = $2`)

// journalPrompters records who can no longer prompt an agent under its new settings, and who can again.
func journalPrompters(ctx context.Context, tx *txn.Tx, agent nostr.PubKey, in api.AgentSettings) error {
	before, err := sqlPrompters(tx.Community, agent).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read prompters: %w", err)
	}
	allowed := map[string]bool{}
	if before.Anyone || in.Anyone {
		allowed[journal.Anyone] = in.Anyone
	}
	for _, key := range before.Prompters {
		allowed[key.String()] = false
	}
	for _, key := range in.Prompters {
		allowed[key.String()] = true
	}
	acts := []journal.Act{}
	for target, reversed := range allowed {
		acts = append(acts, journal.Act{Kind: journal.Unprompt, Target: target, Scope: agent.String(), Reversed: reversed})
	}
	return tx.Journal(ctx, acts...)
}

// RepeatUnprompting repeats a journal.Unprompt that a restored database has lost. It requires the community lock.
func RepeatUnprompting(ctx context.Context, tx *txn.Tx, a journal.Act) error {
	agent, err := nostr.ParsePubKey(a.Scope)
	if err != nil {
		return fmt.Errorf("read agent: %w", err)
	}
	var prompter *nostr.PubKey
	if key, err := nostr.ParsePubKey(a.Target); err == nil {
		prompter = &key
	}
	return tx.Run(ctx, "remove prompter", sqlUnprompt(tx.Community, agent, prompter))
}
