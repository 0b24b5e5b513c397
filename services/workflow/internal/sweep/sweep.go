// Package sweep deletes rows of the workflow schema in batches, for pruning and purges.
package sweep

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// BatchSize is the number of rows that one statement deletes.
const BatchSize = 1000

// Batch is what one statement has deleted.
type Batch struct {
	Table   string
	Deleted int
	// More is true if rows may be left.
	More bool
}

// Rule is a statement with the text of [Delete].
type Rule = *stmt.Rows[Batch]

// Delete returns a statement that deletes one batch, and returns a [Batch]. The condition
// can refer to the table as t. A row that is updated concurrently changes its ctid, and is left for the
// next batch.
func Delete(table, condition string) string {
	return fmt.Sprintf(`
WITH batch AS (SELECT ctid FROM workflow.%[1]s t WHERE %[2]s LIMIT %[3]d),
deleted AS (DELETE FROM workflow.%[1]s WHERE ctid = ANY (ARRAY(SELECT ctid FROM batch)) RETURNING 1)
SELECT '%[1]s' AS table, (SELECT count(*) FROM deleted) AS deleted,
    count(*) = %[3]d OR count(*) > (SELECT count(*) FROM deleted) AS more
FROM batch`, table, condition, BatchSize)
}

// Prune applies rules in order and logs what they delete. It returns with more set at the first one that may
// have rows left. It continues after a failure, because a community that is moving can block a table for long.
func Prune(ctx context.Context, db stmt.DB, log *slog.Logger, level slog.Level, rules ...Rule) (more bool, err error) {
	for _, r := range rules {
		batch, ruleErr := r.One(ctx, db)
		err = errors.Join(err, ruleErr)
		clock.LogSweep(ctx, log, level, "workflow."+batch.Table, batch.Deleted)
		if batch.More {
			return true, err
		}
	}
	return false, err
}

// Purge applies each rule once the earlier ones have no rows left, and reports whether none has any.
func Purge(ctx context.Context, db stmt.DB, rules ...Rule) (done bool, err error) {
	for _, r := range rules {
		if batch, err := r.One(ctx, db); batch.More || err != nil {
			return false, err
		}
	}
	return true, nil
}

// Scope holds the parameters of a condition for a purge.
type Scope struct {
	Community tenant.ID
	// User is nil for the whole community.
	User *nostr.PubKey
	// Before is the time before which the user's rows were created.
	Before time.Time
}

// ScopeOf returns the scope of p.
func ScopeOf(p commitlog.Purge) Scope {
	return Scope{Community: p.Community, User: p.PubKey, Before: time.Unix(p.Until+1, 0)}
}
