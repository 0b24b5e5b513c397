// Package genericplan makes Postgres reuse the plans of ingest's lookups. By default, Postgres
// plans a statement with short array parameters on every execution. That takes longer than running
// it.
//
// A cached plan must be good whatever the table statistics were. This package therefore forces
// nested loops over indexes, and the statements must fix their join order with OFFSET 0.
package genericplan

import "github.com/jackc/pgx/v5"

// Settings is the select list of Enable, for a statement that has other work to do as well.
const Settings = `set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
    set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true)`

// Enable switches to generic plans until Reset or the end of the transaction.
const Enable = `SELECT ` + Settings

// Reset undoes Enable.
const Reset = `
SELECT set_config('plan_cache_mode', NULL, true), set_config('enable_seqscan', NULL, true),
    set_config('enable_hashjoin', NULL, true), set_config('enable_mergejoin', NULL, true)`

// Queue is like b.Queue but surrounds the statement with Enable and Reset.
func Queue(b *pgx.Batch, query string, args ...any) *pgx.QueuedQuery {
	b.Queue(Enable)
	defer b.Queue(Reset)
	return b.Queue(query, args...)
}
