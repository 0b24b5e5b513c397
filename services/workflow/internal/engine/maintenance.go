package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
)

const (
	tickInterval  = 5 * time.Second
	pruneInterval = 10 * time.Minute
	batchSize     = 1000
)

// Conditions for deleteWhere, which aliases the table as t.
const (
	whereRunOfDeleted = `definition IN (SELECT key FROM workflow.definitions t WHERE ` + whereDeleted + `)`
	whereDeleted      = `NOT EXISTS (SELECT FROM workflow.live_definitions l WHERE l.key = t.key)`

	whereChannelDeleted = `NOT EXISTS (
    SELECT FROM workflow.webhook_channels c WHERE c.community_id = t.community_id AND c.id = t.channel_id)`

	whereUnusedVersion = `created_at < $1
AND NOT EXISTS (SELECT FROM workflow.definitions d WHERE d.key = t.definition AND d.version = t.version)
AND NOT EXISTS (SELECT FROM workflow.runs r WHERE r.definition = t.definition AND r.version = t.version)`

	// A renewal can still restore an overdue lease, and nobody would notice that push had stopped.
	whereNotAdmitted = `workflow.community_role(community_id, pubkey) IS NULL
AND NOT EXISTS (SELECT FROM workflow.overdue_leases l WHERE l.community_id = t.community_id AND l.pubkey = t.pubkey)`

	// Matches all of community $1 if $2 is NULL, or else what user $2 created before $3.
	wherePurgedDefinition = `community_id = $1 AND ($2::bytea IS NULL OR owner = $2 AND created_at < $3)`

	wherePurgedWebhook = `community_id = $1 AND ($2::bytea IS NULL OR creator = $2 AND created_at < $3)`

	wherePurgedSubscriber = `community_id = $1 AND ($2::bytea IS NULL OR pubkey = $2 AND created_at < $3)`

	// A user's codes keep counting toward the limits, and are pruned within a day.
	wherePurgedCommunity = `community_id = $1 AND $2::bytea IS NULL`

	wherePurgedRun = `definition IN (SELECT key FROM workflow.definitions WHERE community_id = $1) AND (
    definition IN (SELECT key FROM workflow.definitions WHERE ` + wherePurgedDefinition + `)
    OR author = $2 AND triggered_at < $3
    OR EXISTS (SELECT FROM workflow.approvals a WHERE a.run_id = t.id AND a.decided_by = $2 AND a.created_at < $3))`
)

type (
	tickArgs  struct{}
	pruneArgs struct{}
)

func (tickArgs) Kind() string  { return "tick" }
func (pruneArgs) Kind() string { return "prune" }

// periodic registers fn as a job that one replica runs per interval. A failed job is not retried,
// because the next one does the same work.
func periodic[Args river.JobArgs](
	e *Engine, workers *river.Workers, interval time.Duration, fn func(context.Context, time.Time) error,
) *river.PeriodicJob {
	river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, job *river.Job[Args]) error {
		if err := fn(ctx, time.Now()); err != nil && !errors.Is(err, context.Canceled) {
			e.metrics.jobErrors.Add(ctx, 1)
			e.log.WarnContext(ctx, "maintenance job failed", slog.String("job", job.Kind), slog.Any("error", err))
		}
		return nil
	}))
	return river.NewPeriodicJob(river.PeriodicInterval(interval), func() (river.JobArgs, *river.InsertOpts) {
		var args Args
		return args, &river.InsertOpts{Queue: notify.Queue, MaxAttempts: 1}
	}, &river.PeriodicJobOpts{RunOnStart: true})
}

// tick fires due schedules. It also admits pending runs, in case a replica crashed just after
// inserting one or a purge freed a slot.
func (e *Engine) tick(ctx context.Context, now time.Time) error {
	errs := []error{e.fireSchedules(ctx, now)}
	rows, _ := e.db.Query(ctx, `SELECT DISTINCT community_id FROM workflow.runs WHERE status = 'pending'`)
	communities, err := pgx.CollectRows(rows, pgx.RowTo[int64])
	for _, community := range communities {
		errs = append(errs, e.admit(ctx, community))
	}
	return errors.Join(append(errs, err)...)
}

// prune deletes expired runs, unused versions, the rows of deleted workflows, and what incoming
// webhooks and notifications no longer need.
func (e *Engine) prune(ctx context.Context, now time.Time) error {
	cutoff := now.Add(-e.cfg.RunRetention)
	return errors.Join(
		e.deleteWhere(ctx, "runs", `completed_at < $1`, cutoff),
		e.deleteWhere(ctx, "runs", whereRunOfDeleted),
		e.deleteWhere(ctx, "definitions", whereDeleted),
		e.deleteWhere(ctx, "versions", whereUnusedVersion, cutoff),
		e.deleteWhere(ctx, "webhook_deliveries", `expires_at < $1`, now),
		e.deleteWhere(ctx, "webhook_threads", `expires_at < $1`, now),
		e.deleteWhere(ctx, "webhooks", whereChannelDeleted),
		e.deleteWhere(ctx, "devices", whereNotAdmitted),
		e.deleteWhere(ctx, "email_codes", `created_at < $1`, now.Add(-24*time.Hour)),
		e.deleteWhere(ctx, "digest_items", `created_at < $1`, now.Add(-7*24*time.Hour)),
	)
}

// Purge deletes a community's workflows, incoming webhooks and notification state. For a user, it
// deletes their own and the runs that they triggered or decided. It implements commitlog.Consumer.Purge.
func (e *Engine) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	var user []byte
	if p.PubKey != nil {
		user = p.PubKey[:]
	}
	args := []any{int64(p.Community), user, time.Unix(p.Until+1, 0)}
	err = errors.Join(
		e.deleteWhere(ctx, "webhooks", wherePurgedWebhook, args...),
		e.deleteWhere(ctx, "subscribers", wherePurgedSubscriber, args...),
		e.deleteWhere(ctx, "email_codes", wherePurgedCommunity, args[:2]...),
		e.deleteWhere(ctx, "notification_settings", wherePurgedCommunity, args[:2]...),
	)
	if err != nil {
		return false, err
	}
	if err = e.deleteWhere(ctx, "runs", wherePurgedRun, args...); err == nil {
		err = e.deleteWhere(ctx, "definitions", wherePurgedDefinition, args...)
	}
	return err == nil, err
}

// deleteWhere deletes rows in batches, so that progress survives a timeout. table and where must be
// constants.
func (e *Engine) deleteWhere(ctx context.Context, table, where string, args ...any) error {
	query := fmt.Sprintf(`
WITH batch AS (SELECT ctid FROM workflow.%[1]s t WHERE %[2]s LIMIT %[3]d),
deleted AS (DELETE FROM workflow.%[1]s WHERE ctid = ANY (ARRAY(SELECT ctid FROM batch)))
SELECT EXISTS (SELECT FROM batch)`, table, where, batchSize)
	for found := true; found; {
		if err := e.db.QueryRow(ctx, query, args...).Scan(&found); err != nil {
			return fmt.Errorf("delete %s: %w", table, err)
		}
	}
	return nil
}
