package engine

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/riverqueue/river"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
)

type loadRunRow struct {
	Revision      int
	Status        api.RunStatus
	State         state
	Trigger       workflow.Trigger
	StepStartedAt *time.Time
	Outbox        []draft
	CommunityID   tenant.ID
	Version       []byte
	Key           uuid.UUID
	ID            uuid.UUID
	ChannelID     int64
	Owner         []byte
	SigningKey    []byte
	OwnerRole     *string
	HasChannel    bool
	Suspended     bool
	Restoring     bool
	Chain         uuid.UUID
	MayCall       bool
	Person        []byte
	Quotas        map[string]int64
}

// hasChannel is true if the channel of definition d accepts status events.
const hasChannel = `EXISTS (SELECT FROM workflow.writable_channels c
    WHERE c.community_id = d.community_id AND c.id = d.channel_id OFFSET 0)`

// A person who keeps a workflow sees only its current version, so a run of an earlier one depends on that version's
// own session. What a previous owner wrote must not run with the new owner's permissions.
var sqlLoadRun = stmt.Query1[uuid.UUID, loadRunRow](`
SELECT r.revision, r.status, r.state, r.trigger, r.step_started_at, r.outbox, r.community_id, r.version,
    d.key, d.id, d.channel_id, d.owner, d.signing_key,
    (SELECT owner_role FROM workflow.live_definitions WHERE key = r.definition) AS owner_role,
    `+hasChannel+` AS has_channel,
    d.suspended OR NOT d.enabled OR workflow.is_revoked(d.community_id, d.made_by)
        OR r.version <> d.version AND (
            SELECT workflow.is_revoked(d.community_id, v.made_by) OR (v.created_at < d.taken_over_at) IS TRUE
            FROM workflow.versions v WHERE v.definition = r.definition AND v.version = r.version)
        AS suspended,
    workflow.is_restoring(r.community_id) AS restoring,
    coalesce(r.chain, r.id) AS chain,
    EXISTS (SELECT FROM workflow.communities c WHERE c.id = r.community_id AND c.outgoing_webhooks) AS may_call,
    r.person, (SELECT overrides FROM workflow.quotas WHERE community_id = r.community_id) AS quotas
FROM workflow.runs r
CROSS JOIN workflow.definitions_by_key(r.definition) AS d
WHERE r.id = $1`, stmt.CrossesCommunities("definitions", "runs"))

type saveRunArgs struct {
	ID            uuid.UUID
	Revision      int
	Status        api.RunStatus
	State         state
	Outbox        []draft
	StepStartedAt *time.Time
	FinalTrigger  *workflow.Trigger
	TriggerWeight int
}

// @final_trigger is NULL unless the run has ended. The state adds to the weight, because it holds the steps' outputs.
var sqlSaveRun = stmt.Exec[saveRunArgs](`
UPDATE workflow.runs SET revision = revision + 1, status = @status, state = @state, outbox = @outbox,
    step_started_at = @step_started_at, trigger = coalesce(@final_trigger, trigger),
    weight = @trigger_weight::integer + octet_length(@state::json::text) / `+strconv.Itoa(workflow.BytesPerWeight)+`,
    completed_at = CASE WHEN @final_trigger IS NOT NULL THEN now() END
WHERE id = @id AND revision = @revision`, stmt.CrossesCommunities("runs"))

// sqlLockSlots serializes a community's starts of runs. Take it before locking any run. The two-key form
// cannot collide with ingest's locks.
var sqlLockSlots = stmt.Exec1[tenant.ID](`SELECT pg_advisory_xact_lock(hashtext('workflow.slots'), hashint8($1))`)

// sqlStartPending fills the free slots of $2, giving each to the person who has the fewest, up to $3 per
// person. It skips from person to person in the index, so the size of a backlog does not matter.
var sqlStartPending = stmt.Query3[tenant.ID, int, int, advanceArgs](`
WITH RECURSIVE waiting (person) AS (
    (SELECT person FROM workflow.runs WHERE community_id = $1 AND status = 'pending' ORDER BY person LIMIT 1)
    UNION ALL
    SELECT next.person FROM waiting CROSS JOIN LATERAL (
        SELECT person FROM workflow.runs WHERE community_id = $1 AND status = 'pending' AND person > waiting.person
        ORDER BY person LIMIT 1
    ) AS next
), running AS (
    SELECT person, count(*) AS runs FROM workflow.runs WHERE community_id = $1 AND status = 'running' GROUP BY person
), free (slots) AS (
    SELECT greatest($2::bigint - coalesce(sum(runs), 0)::bigint, 0) FROM running
)
UPDATE workflow.runs SET status = 'running', revision = revision + 1,
    started_at = coalesce(started_at, now()), step_started_at = coalesce(step_started_at, now())
WHERE id = ANY (ARRAY(
    SELECT oldest.id FROM waiting LEFT JOIN running USING (person) CROSS JOIN LATERAL (
        SELECT id, created_at FROM workflow.runs
        WHERE community_id = $1 AND status = 'pending' AND person = waiting.person ORDER BY created_at
        LIMIT least((SELECT slots FROM free), greatest($3::bigint - coalesce(running.runs, 0), 0))
    ) AS oldest
    ORDER BY coalesce(running.runs, 0) + row_number() OVER (PARTITION BY waiting.person ORDER BY oldest.created_at),
        oldest.created_at
    LIMIT (SELECT slots FROM free)))
RETURNING id AS run, revision`, stmt.Uses("runs_pending", "runs_running"), stmt.CrossesCommunities("runs"))

// errStale means that another transaction has advanced or deleted the run.
var errStale = errors.New("run changed concurrently")

var errRestoring = errors.New("the community is repeating erasures and revocations after a restore")

func (e *Engine) load(ctx context.Context, id uuid.UUID) (*run, error) {
	slot, err := e.connections.Acquire(ctx, limit.QuotaOwner{}, 1) // the run's community is not known yet
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	r := &run{id: id}
	var row loadRunRow
	err = sqlLoadRun(id).Scan(ctx, e.db, &row)
	if row.Restoring {
		return nil, errRestoring
	}
	r.revision = row.Revision
	r.status = row.Status
	r.state = row.State
	r.trigger = row.Trigger
	r.stepStartedAt = row.StepStartedAt
	r.outbox = row.Outbox
	r.community = row.CommunityID
	r.key = row.Key
	r.workflowID = row.ID
	r.channelID = row.ChannelID
	r.owner = row.Owner
	r.signingKey = row.SigningKey
	r.suspended = row.Suspended
	r.hasChannel = row.HasChannel
	r.chain = row.Chain
	r.mayCall = row.MayCall
	r.account.Quotas = row.Quotas
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, errStale
	} else if err != nil {
		return nil, fmt.Errorf("read run: %w", err)
	}
	r.account.QuotaOwner = budget.QuotaOwner(r.community, row.Person)
	r.deleted = row.OwnerRole == nil
	if !r.deleted {
		r.ownerRole = *row.OwnerRole
	}
	r.loadedStatus = r.status
	r.definition, err = e.definition(ctx, r.key, row.Version)
	return r, err
}

// save commits a transition and inserts the jobs that follow from it. It returns errStale if the
// run has changed since it was loaded.
func (e *Engine) save(ctx context.Context, r *run) error {
	slot, err := e.connections.Acquire(ctx, r.account.QuotaOwner, 1)
	if err != nil {
		return err
	}
	defer slot.Release()
	err = postgres.InTx(ctx, e.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		var b pgx.Batch
		var jobs []river.InsertManyParams
		if r.status != api.StatusPending {
			jobs = append(jobs, river.InsertManyParams{Args: advanceArgs{r.id, r.revision + 1}})
		}
		if r.status == r.loadedStatus { // still running, so it keeps its slot
			queueSave(&b, r)
		} else {
			sqlLockSlots(r.community).Queue(&b)
			queueSave(&b, r)
			queueApprovalChanges(&b, r)
			e.queueStartPending(&b, r.community, &jobs)
		}
		if len(r.audit) > 0 {
			if err := commitlog.AppendAudit(ctx, tx, r.audit...); err != nil {
				return err
			}
		}
		if err := tx.SendBatch(ctx, &b).Close(); err != nil {
			return err
		}
		return e.insertJobs(ctx, tx, jobs)
	})
	if err != nil {
		return fmt.Errorf("save run: %w", err)
	}
	if r.status.Ended() {
		e.metrics.runs.Add(ctx, 1, label("trigger", r.trigger.Type), label("status", r.status))
	}
	return nil
}

func queueSave(b *pgx.Batch, r *run) {
	var finalTrigger *workflow.Trigger
	if r.status.Ended() { // do not retain message text or inputs
		finalTrigger = &workflow.Trigger{Type: r.trigger.Type, Channel: r.trigger.Channel, MessageID: r.trigger.MessageID}
	}
	update := sqlSaveRun(saveRunArgs{
		ID: r.id, Revision: r.revision, Status: r.status, State: r.state, Outbox: r.outbox,
		StepStartedAt: r.stepStartedAt, FinalTrigger: finalTrigger, TriggerWeight: r.trigger.Weight(),
	}).Queue(b)
	update.Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() == 0 {
			return errStale
		}
		return nil
	})
}

// startPending starts a community's pending runs, up to its concurrency limit.
func (e *Engine) startPending(ctx context.Context, community tenant.ID) error {
	return postgres.InTx(ctx, e.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		return e.startPendingIn(ctx, tx, community)
	})
}

func (e *Engine) startPendingIn(ctx context.Context, tx pgx.Tx, community tenant.ID) error {
	var b pgx.Batch
	var jobs []river.InsertManyParams
	sqlLockSlots(community).Queue(&b)
	e.queueStartPending(&b, community, &jobs)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("start pending runs: %w", err)
	}
	return e.insertJobs(ctx, tx, jobs)
}

// queueStartPending queues sqlStartPending. Sending the batch appends one job per started run to jobs.
func (e *Engine) queueStartPending(b *pgx.Batch, community tenant.ID, jobs *[]river.InsertManyParams) {
	perPerson := max(e.cfg.MaxConcurrentRuns/4, 2)
	sqlStartPending(community, e.cfg.MaxConcurrentRuns, perPerson).QueueEach(b, func(args advanceArgs) error {
		*jobs = append(*jobs, river.InsertManyParams{Args: args})
		return nil
	})
}

func (e *Engine) insertJobs(ctx context.Context, tx pgx.Tx, jobs []river.InsertManyParams) error {
	if len(jobs) == 0 {
		return nil
	}
	if _, err := e.jobs.InsertManyTx(ctx, tx, jobs); err != nil {
		return fmt.Errorf("insert jobs: %w", err)
	}
	return nil
}
