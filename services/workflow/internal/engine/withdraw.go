package engine

import (
	"context"
	"errors"
	"fmt"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// maxWithdrawn limits the runs that one call of withdrawApprovals cancels.
const maxWithdrawn = 100

// sqlWithdrawable returns up to $1 runs that wait for an approval, although their workflow was deleted, disabled or
// taken over. It leaves out what is usually undone: a revoked session's workflow, which its owner can keep, and
// that of an archived or deleted channel.
var sqlWithdrawable = stmt.Query1[int, uuid.UUID](`
SELECT r.id FROM (
    SELECT definition, array_agg(id) AS ids, array_agg(created_at) AS times
    FROM workflow.runs WHERE status = 'waiting_approval' GROUP BY definition
) AS w
CROSS JOIN LATERAL (
    SELECT CASE WHEN d.suspended OR NOT d.enabled
            OR NOT EXISTS (SELECT FROM workflow.live_definitions_by_key(d.key)) THEN 'infinity'
        ELSE d.taken_over_at END AS cutoff
    FROM workflow.definitions_by_key(w.definition) AS d
    WHERE `+hasChannel+` AND NOT workflow.is_restoring(d.community_id) OFFSET 0
) AS stop
CROSS JOIN unnest(w.ids, w.times) AS r (id, created_at)
WHERE r.created_at < stop.cutoff LIMIT $1`,
	stmt.Uses("runs_awaiting"), stmt.CrossesCommunities("definitions", "runs"))

// withdrawApprovals cancels the runs that no decision can continue, so that clients stop asking for one. Nothing else
// would wake such a run before its request expires. It polls, because most ways to delete an event tell this service
// nothing.
func (e *Engine) withdrawApprovals(ctx context.Context) (more bool, err error) {
	ids, err := sqlWithdrawable(maxWithdrawn).All(ctx, e.db)
	errs := []error{err}
	for _, id := range ids {
		if err := e.withdraw(ctx, id); !errors.Is(err, errStale) {
			errs = append(errs, err)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return false, fmt.Errorf("withdraw approval requests: %w", err)
	}
	return len(ids) == maxWithdrawn, nil
}

func (e *Engine) withdraw(ctx context.Context, id uuid.UUID) error {
	r, err := e.load(ctx, id)
	switch {
	case err != nil:
		return err
	case r.status != api.StatusWaitingApproval:
		return nil
	case r.deleted:
		r.end(api.StatusCanceled, errDeleted)
	case r.suspended:
		r.end(api.StatusCanceled, errSuspended)
	default:
		return nil
	}
	if err := e.save(ctx, r); err != nil {
		return err
	}
	// The run's job would publish the cancellation too, but Prune can delete the run first.
	r.revision++
	return e.flushStoredOutbox(ctx, r)
}
