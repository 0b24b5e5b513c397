// Package diagnose implements the Postgres and NATS checks of "apiary doctor".
package diagnose

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/postgres"
)

type findings = []*clusterstatus.Finding

// Each query returns one row per problem: whether it is an error, the problem and the remedy. The
// texts omit values that change quickly, so that the findings of all replicas can be merged.
const (
	sqlSettings = `
SELECT true, format('%s is off, so %s', name, effect),
    format('Run "ALTER SYSTEM SET %s = on" and reload Postgres.', name)
FROM (VALUES
    ('fsync', 'a power failure can lose acknowledged events'),
    ('full_page_writes', 'a power failure can corrupt the database'),
    ('autovacuum', 'the commit log grows without bound')) AS required (name, effect)
WHERE current_setting(name) = 'off'
UNION ALL
SELECT false, format('over 80%% of max_connections (%s) are in use', current_setting('max_connections')),
    'Raise max_connections, lower --postgres.max-conns, or use PgBouncer.'
FROM pg_stat_database HAVING sum(numbackends) > 0.8 * current_setting('max_connections')::int`

	sqlReplication = `
SELECT false, 'replication is asynchronous, so a failover can lose acknowledged events',
    'Set synchronous_standby_names.'
WHERE current_setting('synchronous_standby_names') = '' AND EXISTS (SELECT FROM pg_stat_replication)
UNION ALL
SELECT false, format('replication slot %s is inactive and retains WAL, which can fill the disk', slot_name),
    format('Reconnect its standby, or run "SELECT pg_drop_replication_slot(%L)".', slot_name)
FROM pg_replication_slots WHERE NOT active AND restart_lsn IS NOT NULL`

	sqlPartitions = `
SELECT false, format('partition %s is missing, so its rows go to the default partition', name),
    'Run "SELECT ingest.ensure_event_partitions(now(), 2)". If that returns 0, move the month''s rows out of the '
    || 'default partition first.'
FROM unnest(ARRAY['events', 'event_tags']) AS parent, generate_series(0, 1) AS n,
    concat('ingest.', parent, to_char(now() AT TIME ZONE 'UTC' + make_interval(months => n), '"_y"YYYY"m"MM')) AS name
WHERE to_regclass(name) IS NULL`

	sqlCommitLog = `
SELECT true, format('the %s consumer is more than 5 minutes behind', name),
    format('Check that %s is running and read its log. Add replicas if it is busy.', name)
FROM commitlog.consumers c JOIN commitlog.batches b
    ON b.id = (SELECT min(batch_id) FROM commitlog.deliveries WHERE consumer = c.name)
WHERE b.created_at < now() - interval '5 minutes'
UNION ALL
SELECT false, format('the %s consumer has dead letters', consumer),
    format('Fix the errors in commitlog.dead_letters, then run "SELECT commitlog.requeue_dead_letters(%L)".', consumer)
FROM commitlog.dead_letters GROUP BY consumer`
)

// Probes returns the probes by check name. partitions and replicas are the stream settings.
func Probes(db *pgxpool.Pool, b *bus.Bus, partitions uint32, replicas int) map[string]clusterstatus.Probe {
	return map[string]clusterstatus.Probe{
		"postgres-settings":    query(db, sqlSettings),
		"postgres-replication": query(db, sqlReplication),
		"partitions":           query(db, sqlPartitions),
		"commit-log":           query(db, sqlCommitLog),
		"migrations":           func(ctx context.Context) (findings, error) { return checkSchema(ctx, db) },
		"clock":                func(ctx context.Context) (findings, error) { return checkClock(ctx, db) },
		"nats-streams": func(ctx context.Context) (findings, error) {
			layout, err := b.StreamLayout(ctx, subject.StreamEvents)
			if err != nil {
				return nil, err
			}
			return checkStream(layout, partitions, replicas), nil
		},
	}
}

func query(db *pgxpool.Pool, sql string) clusterstatus.Probe {
	return func(ctx context.Context) (findings, error) {
		rows, _ := db.Query(ctx, sql)
		return pgx.CollectRows(rows, func(row pgx.CollectableRow) (*clusterstatus.Finding, error) {
			var isError bool
			var problem, remedy string
			err := row.Scan(&isError, &problem, &remedy)
			if isError {
				return clusterstatus.Error(problem, remedy), err
			}
			return clusterstatus.Warning(problem, remedy), err
		})
	}
}

func checkSchema(ctx context.Context, db *pgxpool.Pool) (findings, error) {
	err := postgres.CheckSchema(ctx, db)
	if errors.Is(err, postgres.ErrSchemaBehind) {
		return findings{clusterstatus.Error("the database schema is older than this release",
			`Run "apiary migrate up" as the owner of the database.`)}, nil
	}
	return nil, err
}

func checkClock(ctx context.Context, db *pgxpool.Pool) (findings, error) {
	var remote time.Time
	before := time.Now()
	if err := db.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&remote); err != nil {
		return nil, err
	}
	return clusterstatus.CheckSkew("Postgres", "ingest", clusterstatus.Skew(before, remote, time.Now())), nil
}

func checkStream(layout bus.Layout, partitions uint32, replicas int) (found findings) {
	if layout.Partitions != partitions {
		found = append(found, clusterstatus.Error(
			fmt.Sprintf("the event stream has %d partitions, but %d are configured", layout.Partitions, partitions),
			fmt.Sprintf("Set --partitions=%d on every service.", layout.Partitions)))
	}
	switch {
	case layout.Replicas < replicas:
		found = append(found, clusterstatus.Error(
			fmt.Sprintf("the event stream's replication factor is %d instead of %d", layout.Replicas, replicas),
			"Add NATS servers with enough storage, or lower --ingest.stream-replicas."))
	case layout.Clustered && layout.Replicas < 3:
		found = append(found, clusterstatus.Warning(
			fmt.Sprintf("the event stream's replication factor is %d, so losing one NATS server can stop live delivery",
				layout.Replicas),
			"Run at least three NATS servers and set --ingest.stream-replicas=3."))
	}
	for _, server := range layout.Offline {
		found = append(found, clusterstatus.Warning("the event stream's replica on "+server+" is offline",
			"Restart that NATS server before another one fails."))
	}
	return found
}
