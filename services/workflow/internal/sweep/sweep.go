// Package sweep deletes rows of the workflow schema in batches, for pruning and purges.
package sweep

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/postgres"
)

// BatchSize is the number of rows that one statement deletes.
const BatchSize = 1000

// Rule selects rows to delete.
type Rule struct {
	table, condition string
	args             []any
}

// Where returns a rule. table and condition must be constants. The condition can refer to the table as t.
func Where(table, condition string, args ...any) Rule { return Rule{table, condition, args} }

// Prune applies rules in order, and returns with more set at the first one that may have rows left. It
// continues after a failure, because a community that is moving can block a table for long.
func Prune(ctx context.Context, db postgres.Querier, rules ...Rule) (more bool, err error) {
	for _, r := range rules {
		more, ruleErr := r.apply(ctx, db)
		err = errors.Join(err, ruleErr)
		if more {
			return true, err
		}
	}
	return false, err
}

// Purge applies each rule once the earlier ones have no rows left, and reports whether none has any.
func Purge(ctx context.Context, db postgres.Querier, rules ...Rule) (done bool, err error) {
	for _, r := range rules {
		if more, err := r.apply(ctx, db); more || err != nil {
			return false, err
		}
	}
	return true, nil
}

// apply deletes one batch.
func (r Rule) apply(ctx context.Context, db postgres.Querier) (more bool, err error) {
	// A row that is updated concurrently changes its ctid, and is left for the next batch.
	query := fmt.Sprintf(`
WITH batch AS (SELECT ctid FROM workflow.%[1]s t WHERE %[2]s LIMIT %[3]d),
deleted AS (DELETE FROM workflow.%[1]s WHERE ctid = ANY (ARRAY(SELECT ctid FROM batch)) RETURNING 1)
SELECT count(*) = %[3]d OR count(*) > (SELECT count(*) FROM deleted) FROM batch`, r.table, r.condition, BatchSize)
	if err := db.QueryRow(ctx, query, r.args...).Scan(&more); err != nil {
		return false, fmt.Errorf("delete %s: %w", r.table, err)
	}
	return more, nil
}

// PurgeArgs returns the arguments of a condition for p: the community, the user's key or NULL for the
// whole community, and the time before which the user's rows were created.
func PurgeArgs(p commitlog.Purge) []any {
	var user []byte
	if p.PubKey != nil {
		user = p.PubKey[:]
	}
	return []any{int64(p.Community), user, time.Unix(p.Until+1, 0)}
}
