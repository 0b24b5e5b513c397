// Package sweep deletes rows of the workflow schema in batches, for pruning and purges.
package sweep

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// BatchSize is the number of rows that one statement deletes.
const BatchSize = 1000

// Rule is a statement with the text of [Delete].
type Rule = stmt.Rows[bool]

// Delete returns a statement that deletes one batch, and returns whether rows may be left. The condition
// can refer to the table as t. A row that is updated concurrently changes its ctid, and is left for the
// next batch.
func Delete(table, condition string) string {
	return fmt.Sprintf(`
WITH batch AS (SELECT ctid FROM workflow.%[1]s t WHERE %[2]s LIMIT %[3]d),
deleted AS (DELETE FROM workflow.%[1]s WHERE ctid = ANY (ARRAY(SELECT ctid FROM batch)) RETURNING 1)
SELECT count(*) = %[3]d OR count(*) > (SELECT count(*) FROM deleted) FROM batch`, table, condition, BatchSize)
}

// Prune applies rules in order, and returns with more set at the first one that may have rows left. It
// continues after a failure, because a community that is moving can block a table for long.
func Prune(ctx context.Context, db stmt.DB, rules ...Rule) (more bool, err error) {
	for _, r := range rules {
		more, ruleErr := r.One(ctx, db)
		err = errors.Join(err, ruleErr)
		if more {
			return true, err
		}
	}
	return false, err
}

// Purge applies each rule once the earlier ones have no rows left, and reports whether none has any.
func Purge(ctx context.Context, db stmt.DB, rules ...Rule) (done bool, err error) {
	for _, r := range rules {
		if more, err := r.One(ctx, db); more || err != nil {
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
