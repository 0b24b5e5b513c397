package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// pinCommits raises synchronous_commit from "off" to "on". Any other value already flushes commits
// to the local disk and is left to the operator. Setting the value for the session also protects it
// from a later configuration reload.
const pinCommits = `
	SELECT set_config('synchronous_commit', CASE current_setting('synchronous_commit')
		WHEN 'off' THEN 'on' ELSE current_setting('synchronous_commit') END, false)`

// requireDurableCommits returns an AfterConnect hook that runs pinCommits. A transaction can opt
// out with SET LOCAL.
func requireDurableCommits(timeout time.Duration) func(context.Context, *pgx.Conn) error {
	return func(ctx context.Context, conn *pgx.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if _, err := conn.PgConn().Exec(ctx, pinCommits).ReadAll(); err != nil {
			return fmt.Errorf("set synchronous_commit: %w", err)
		}
		return nil
	}
}

// UnsafeSettings returns which of fsync and full_page_writes are off. With either off, a power
// failure can lose committed transactions, and a session cannot override them.
func UnsafeSettings(ctx context.Context, q Querier) ([]string, error) {
	var names []string
	err := q.QueryRow(ctx, `
SELECT coalesce(array_agg(name ORDER BY name), '{}') FROM pg_settings
WHERE name IN ('fsync', 'full_page_writes') AND setting = 'off'`).Scan(&names)
	if err != nil {
		return nil, fmt.Errorf("read durability settings: %w", err)
	}
	return names, nil
}
