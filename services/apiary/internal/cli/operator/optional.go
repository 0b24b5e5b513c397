package operator

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

const sqlDisableService = `DELETE FROM commitlog.consumers WHERE name = $1`

// sqlEnableService registers a service as the baseline does, with its cursors at the end of each community's log.
const sqlEnableService = `
WITH added AS (
    INSERT INTO commitlog.consumers (name, wants_envelopes, wants_audit) VALUES ($1, $1 <> 'media', $1 = 'audit')
    ON CONFLICT DO NOTHING RETURNING name, wants_envelopes)
INSERT INTO commitlog.cursors (community_id, consumer, seq)
SELECT h.community_id, a.name, h.seq FROM added a, commitlog.heads h WHERE a.wants_envelopes`

// SetServiceEnabled records whether the relay waits for an optional service: audit, workflow or media. A service
// that is merely absent may be down, and must later get what it has missed.
func SetServiceEnabled(ctx context.Context, url, service string, enabled bool, env command.Env) error {
	conn, err := postgres.Session{Name: "apiary-migrate"}.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx) //nolint:errcheck // the transaction has ended
	statement := sqlDisableService
	state := "disabled"
	if enabled {
		statement = sqlEnableService
		state = "enabled"
	}
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		// The creation of a community reads this table for its cursors, so it either has finished or waits.
		if _, err := tx.Exec(ctx, `SET LOCAL lock_timeout = '5s'; LOCK commitlog.consumers`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, statement, pgx.QueryExecModeExec, service)
		return err
	})
	if err != nil {
		return fmt.Errorf("record that %s is %s: %w", service, state, err)
	}
	return env.Print(command.Fields{"service": service, "state": state}, "%s is %s", service, state)
}
