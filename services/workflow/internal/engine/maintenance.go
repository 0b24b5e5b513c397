package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/workflow/internal/sweep"
)

const (
	// TickInterval is the delay between calls to Tick.
	TickInterval = 5 * time.Second
	// batchSize limits the schedules that fire in a tick.
	batchSize = 1000
)

// River elects one of the running replicas for its own maintenance.
const sqlIsLeader = `SELECT EXISTS (SELECT FROM workflow.river_leader WHERE leader_id = $1)`

// Conditions for sweep.Where.
const (
	whereRunOfDeleted = `definition IN (SELECT key FROM workflow.definitions t WHERE ` + whereDeleted + `)`
	whereDeleted      = `NOT EXISTS (SELECT FROM workflow.live_definitions l WHERE l.key = t.key)`

	whereUnusedVersion = `created_at < $1
AND NOT EXISTS (SELECT FROM workflow.definitions d WHERE d.key = t.definition AND d.version = t.version)
AND NOT EXISTS (SELECT FROM workflow.runs r WHERE r.definition = t.definition AND r.version = t.version)`

	// Matches all of community $1 if $2 is NULL, or else what user $2 created before $3.
	wherePurgedDefinition = `community_id = $1 AND ($2::bytea IS NULL OR owner = $2 AND created_at < $3)`

	wherePurgedRun = `definition IN (SELECT key FROM workflow.definitions WHERE community_id = $1) AND (
    definition IN (SELECT key FROM workflow.definitions WHERE ` + wherePurgedDefinition + `)
    OR author = $2 AND triggered_at < $3
    OR EXISTS (SELECT FROM workflow.approvals a WHERE a.run_id = t.id AND a.decided_by = $2 AND a.created_at < $3))`
)

// Tick calls tick on one replica, so that the limits on schedules do not grow with their number.
func (e *Engine) Tick(ctx context.Context) error {
	var isLeader bool
	if err := e.db.QueryRow(ctx, sqlIsLeader, e.id).Scan(&isLeader); err != nil {
		return fmt.Errorf("find the leader: %w", err)
	}
	if !isLeader {
		return nil
	}
	return e.tick(ctx, time.Now())
}

// tick fires due schedules. It also admits pending runs, in case a replica crashed just after
// inserting one or a purge freed a slot.
func (e *Engine) tick(ctx context.Context, now time.Time) error {
	errs := []error{e.fireSchedules(ctx, now)}
	rows, _ := e.db.Query(ctx, `SELECT DISTINCT community_id FROM workflow.runs WHERE status = 'pending'`)
	communities, err := pgx.CollectRows(rows, pgx.RowTo[tenant.ID])
	for _, community := range communities {
		errs = append(errs, e.admit(ctx, community))
	}
	return errors.Join(append(errs, err)...)
}

// Prune deletes a batch of expired runs, unused versions and rows of deleted workflows. It is a
// lifecycle.Step.
func (e *Engine) Prune(ctx context.Context) (more bool, err error) { return e.prune(ctx, time.Now()) }

func (e *Engine) prune(ctx context.Context, now time.Time) (more bool, err error) {
	cutoff := now.Add(-e.cfg.RunRetention)
	return sweep.Prune(ctx, e.db,
		sweep.Where("runs", `completed_at < $1`, cutoff),
		sweep.Where("runs", whereRunOfDeleted),
		sweep.Where("definitions", whereDeleted),
		sweep.Where("versions", whereUnusedVersion, cutoff),
	)
}

// Purge deletes a batch of a community's workflows. For a user, it deletes their own and the runs that
// they triggered or decided. It implements commitlog.Consumer.Purge.
func (e *Engine) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	args := sweep.PurgeArgs(p)
	return sweep.Purge(ctx, e.db,
		sweep.Where("runs", wherePurgedRun, args...),
		sweep.Where("definitions", wherePurgedDefinition, args...),
	)
}
