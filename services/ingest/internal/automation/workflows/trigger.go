package workflows

import (
	"context"
	"errors"
	"fmt"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type visibleRow struct {
	Key         uuid.UUID
	H           string
	Enabled     bool
	NeedsAdmin  bool
	OwnerRole   string
	BacklogFull bool
	// StoredWeight is that of the owner's unfinished runs.
	StoredWeight int64
}

// sqlVisible finds a workflow that user $3 can see, preferring the user's own.
var sqlVisible = stmt.Query3[tenant.ID, uuid.UUID, nostr.PubKey, visibleRow](`
SELECT d.key, d.h, d.enabled AND NOT d.suspended AS enabled, d.needs_admin,
    CASE WHEN d.owner = $3 OR `+access.Bot("$1", "d.owner")+`
        AND workflow.channel_role($1, d.channel_id, $3, true) IN ('owner', 'admin')
        THEN d.owner_role ELSE '' END AS owner_role, workflow.backlog_full(d.key) AS backlog_full,
    workflow.stored_weight($1, workflow.person($1, d.owner)) AS stored_weight
FROM workflow.live_definitions d
WHERE d.community_id = $1 AND d.id = $2 AND workflow.channel_role($1, d.channel_id, $3, false) IS NOT NULL
ORDER BY d.owner <> $3 LIMIT 1`, stmt.Uses("definitions_id"))

type insertRunArgs struct {
	Run, Key uuid.UUID
	Trigger  workflow.Trigger
	Weight   int
}

var sqlInsertRun = stmt.Exec[insertRunArgs](`
INSERT INTO workflow.runs (id, community_id, definition, version, trigger, author, person, weight)
SELECT @run, community_id, key, version, @trigger, owner, workflow.person(community_id, owner), @weight
FROM workflow.definitions WHERE key = @key
ON CONFLICT DO NOTHING`, stmt.CrossesCommunities("definitions"))

// trigger is the payload of kind 46020.
type trigger struct {
	workflow, run uuid.UUID
	inputs        map[string]string

	channel string // set during execution
}

var triggerHandler = command.Handler[*trigger]{
	Kind:    nostr.KindTriggerWorkflow,
	Rules:   rules,
	Parse:   parseTrigger,
	Execute: triggerWorkflow,
	Replay:  func(_ context.Context, _ *txn.Tx, t *trigger) (policy.Verdict, error) { return t.response(), nil },
	Action:  audit.WorkflowTriggered,
	Object: func(_ *txn.Tx, t *trigger) audit.Object {
		return audit.Object{Type: "workflow", ID: t.workflow.String()}.In(t.channel).With("run_id", t.run.String())
	},
}

func (t *trigger) response() policy.Verdict {
	return policy.Response(map[string]any{"run_id": t.run.String()})
}

func parseTrigger(ve *policy.ValidatedEvent) (*trigger, policy.Verdict) {
	id, v := parseID(ve.Event.DTag())
	if !v.Accepted() {
		return nil, v
	}
	inputs, err := workflow.ParseInputs([]byte(ve.Event.Content))
	if err != nil {
		return nil, policy.Invalid(err.Error())
	}
	run := uuids.NewV5(id, fmt.Appendf(nil, "%d:%s", ve.Community, ve.Event.ID))
	return &trigger{workflow: id, run: run, inputs: inputs}, policy.Verdict{}
}

// triggerWorkflow accepts only the workflow's owner, because the run has the owner's permissions.
// The channel's admins stand for a bot.
// It must not parse the definition: that is slow and would delay the commits of all communities.
func triggerWorkflow(ctx context.Context, tx *txn.Tx, t *trigger) (policy.Verdict, error) {
	row, err := sqlVisible(tx.Community, t.workflow, tx.Actor).One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return policy.Invalid("workflow not found"), nil
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read workflow: %w", err)
	case row.OwnerRole == "", row.NeedsAdmin && !workflow.IsAdmin(row.OwnerRole):
		return policy.Restricted("not authorized to trigger this workflow"), nil
	case !row.Enabled:
		return policy.Restricted("workflow is disabled").WithCode(errcode.WorkflowDisabled), nil
	case row.BacklogFull:
		return policy.Verdict{Reason: fault.RateLimited, Message: "too many unfinished runs (maximum 10,000)"}, nil
	case row.StoredWeight >= workflow.MaxStoredWeight: // can last for months, so clients must not retry
		return policy.Restricted(workflow.StorageFull).WithCode(errcode.LimitReached), nil
	}
	t.channel = row.H
	cause := workflow.Trigger{
		Type: workflow.OnManual, Channel: row.H, Timestamp: tx.Now, Author: tx.Actor.String(), Inputs: t.inputs,
		Origin: origin.Of(tx.Event, tx.Origin),
	}
	args := insertRunArgs{Run: t.run, Key: row.Key, Trigger: cause, Weight: cause.Weight()}
	return t.response(), tx.Run(ctx, "insert run", sqlInsertRun(args))
}
