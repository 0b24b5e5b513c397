package engine

import (
	"context"
	"fmt"
	"slices"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// sqlSecretIssuers returns who issued the secrets of the webhooks and workflows with the IDs in $2.
var sqlSecretIssuers = stmt.Query2[tenant.ID, []uuid.UUID, string](`
SELECT encode(found.issuer, 'hex') FROM unnest($2::uuid[]) AS q (id) CROSS JOIN LATERAL (
    SELECT issued_by FROM workflow.webhooks WHERE id = q.id AND community_id = $1
    UNION ALL
    SELECT coalesce(issued_by, owner) FROM workflow.definitions
    WHERE id = q.id AND community_id = $1 AND secret_hash IS NOT NULL OFFSET 0
) AS found (issuer) WHERE found.issuer IS NOT NULL`, stmt.Uses("definitions_id"))

// initiators returns the hex keys of those who may not approve r if its step has prevent_self_approval: everyone in
// the chain that caused it, and whoever issued a secret in that chain. The origin names the issuer of a bot's token.
func (e *Engine) initiators(ctx context.Context, r *run) ([]string, error) {
	var ids []uuid.UUID
	if r.trigger.Type == workflow.OnWebhook {
		ids = append(ids, r.workflowID)
	}
	for _, step := range r.trigger.Origin.Filter(origin.Webhook, origin.Workflow) {
		if id, err := uuid.Parse(step.Credential); err == nil {
			ids = append(ids, id)
		}
	}
	issuers, err := sqlSecretIssuers(r.community, ids).All(ctx, e.db)
	if err != nil {
		return nil, fmt.Errorf("find the issuers of secrets: %w", err)
	}
	keys := append(r.trigger.Initiators(), issuers...)
	slices.Sort(keys)
	return slices.Compact(keys), nil
}
