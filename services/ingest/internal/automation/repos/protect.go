package repos

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// journalRules records the patterns whose protection an announcement changes.
func journalRules(ctx context.Context, tx *txn.Tx, before gitrepo.Rules, a gitrepo.Announcement) error {
	acts := []journal.Act{}
	for _, changed := range slices.Concat(before, a.Rules) {
		rule := a.Rules.Of(changed.Pattern)
		value, _ := json.Marshal(rule) // it has only strings and Booleans
		act := journal.Act{
			Kind: journal.Protect, Target: a.Name, Scope: rule.Pattern, Value: string(value),
			Reversed: rule == gitrepo.Rule{Pattern: rule.Pattern},
		}
		if rule != before.Of(rule.Pattern) && !slices.Contains(acts, act) {
			acts = append(acts, act)
		}
	}
	return tx.Journal(ctx, acts...)
}

var sqlAddRule = stmt.Exec3[tenant.ID, string, string](`
UPDATE media.repositories SET rules = rules || jsonb_build_array($3::text::jsonb)
WHERE community_id = $1 AND name = $2`)

// RepeatProtection repeats a journal.Protect that a restored database has lost. Only the owner can sign an
// announcement, so that lacks the rule, and the next one replaces it. It requires the community lock.
func RepeatProtection(ctx context.Context, tx *txn.Tx, a journal.Act) error {
	return tx.Run(ctx, "protect refs", sqlAddRule(tx.Community, a.Target, a.Value))
}
