package engine

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
	"github.com/apiary-relay/apiary/services/workflow/internal/chain"
)

const selectWorkflows = `
SELECT key, id, community_id AS community, channel_id, h AS channel, version, trigger_type AS on, owner_role,
    next_fire_at, created_at, suspended, workflow.person(community_id, owner)
FROM workflow.live_definitions WHERE `

var sqlByWebhook = stmt.Query3[tenant.ID, uuid.UUID, []byte, *liveWorkflow](
	selectWorkflows+`community_id = $1 AND id = $2 AND secret_hash = $3`, stmt.Uses("definitions_id"))

var sqlStillDue = stmt.Query2[[]uuid.UUID, time.Time, *liveWorkflow](
	selectWorkflows+`key = ANY ($1) AND next_fire_at <= $2 ORDER BY array_position($1, key)`,
	stmt.WallClock("resetSchedules undoes an early run"), stmt.CrossesCommunities("definitions"))

var sqlByTrigger = stmt.Query3[[]int64, []int64, []string, *liveWorkflow](`
SELECT w.* FROM (SELECT DISTINCT * FROM unnest($1::bigint[], $2::bigint[], $3::text[]) AS q (community, channel, type))
    AS q
CROSS JOIN LATERAL (`+selectWorkflows+`
    community_id = q.community AND channel_id = q.channel AND trigger_type = q.type OFFSET 0) AS w`,
	stmt.Uses("definitions_channel"))

type insertRunArgs struct {
	liveWorkflow
	Run         uuid.UUID
	Trigger     *workflow.Trigger
	Author      string
	PayloadHash []byte
	Timestamp   int64
	Chain       *uuid.UUID
	Weight      int
}

var sqlInsertRun = stmt.Exec[insertRunArgs](`
INSERT INTO workflow.runs (
    id, community_id, definition, version, trigger, author, payload_hash, triggered_at, chain, person, weight)
SELECT @run, @community, @key, @version, @trigger, decode(nullif(@author, ''), 'hex'), @payload_hash,
    to_timestamp(@timestamp::bigint), @chain, @person, @weight
WHERE NOT workflow.backlog_full(@key)
ON CONFLICT DO NOTHING`)

// backlog is the weight of a person's runs that wait for a slot, and of all their unfinished runs.
type backlog struct{ Pending, Stored int }

var sqlBacklog = stmt.Query2[tenant.ID, []byte, *backlog](`
SELECT coalesce(sum(weight), 0) AS pending, workflow.stored_weight($1, $2) AS stored
FROM workflow.runs WHERE community_id = $1 AND person = $2 AND status = 'pending'`, stmt.Uses("runs_pending"))

// refusal returns the limit that b has reached, or nil.
func (b *backlog) refusal() *failure {
	switch {
	case b.Pending >= maxPendingPerPerson:
		return errBacklogFull
	case b.Stored >= workflow.MaxStoredWeight:
		return errStorageFull
	}
	return nil
}

// sqlDue returns up to $2 workflows that are due at $1, and up to $3 of each person. The order is
// round-robin by community, and then by person.
var sqlDue = stmt.Query3[time.Time, int, int, uuid.UUID](`
SELECT key FROM (
    SELECT key, community_id, next_fire_at, row_number() OVER (
        PARTITION BY community_id, workflow.person(community_id, owner) ORDER BY next_fire_at) AS round
    FROM workflow.live_definitions WHERE public.by_deadline(next_fire_at) AND next_fire_at <= $1
) AS due WHERE round <= $3
ORDER BY row_number() OVER (PARTITION BY community_id ORDER BY round, next_fire_at), next_fire_at LIMIT $2`,
	stmt.Uses("definitions_due"), stmt.WallClock("resetSchedules undoes an early run"),
	stmt.CrossesCommunities("definitions"))

type recordSkipArgs struct {
	Workflow  uuid.UUID
	Reason    string
	Count     int64
	Message   []byte
	MessageID string
}

var sqlRecordSkip = stmt.Exec[recordSkipArgs](`
INSERT INTO workflow.skips AS s (definition, reason, count, message, message_id) VALUES (@workflow, @reason, @count,
    @message, @message_id)
ON CONFLICT (definition, reason) DO UPDATE SET count = s.count + @count, message = @message, message_id = @message_id,
    last_at = now()`)

const (
	// maxPendingPerPerson limits the weight of the runs of one person's workflows that wait for a slot.
	maxPendingPerPerson = 10_000
	// maxFiredPerPerson limits the schedules of one person that fire in a tick. The others fire late.
	maxFiredPerPerson = 200
	// After minFired schedules and fireTime, a tick leaves the rest to the next one. Runs start only at its
	// end, so a long tick would delay the people who were served first.
	minFired = 20
	fireTime = TickInterval / 2
)

// liveWorkflow is a row of selectWorkflows.
type liveWorkflow struct {
	Key, ID    uuid.UUID
	Community  tenant.ID
	ChannelID  int64
	Channel    string
	Version    []byte
	On         workflow.TriggerType
	OwnerRole  string
	NextFireAt *time.Time
	CreatedAt  time.Time
	Suspended  bool
	Person     []byte
}

func (w *liveWorkflow) quotaOwner() limit.QuotaOwner { return budget.QuotaOwner(w.Community, w.Person) }

func (w *liveWorkflow) runID(dedupKey string) uuid.UUID { return uuids.NewV5(w.Key, []byte(dedupKey)) }

func (e *Engine) findWorkflows(ctx context.Context, query *stmt.Rows[*liveWorkflow]) ([]*liveWorkflow, error) {
	list, err := query.All(ctx, e.db)
	if err != nil {
		return nil, fmt.Errorf("find workflows: %w", err)
	}
	return list, nil
}

// Reasons for skipping a trigger.
var (
	errBacklogFull = &failure{Code: "backlog_full", Message: "too many runs are waiting (maximum 10,000)"}
	errChainFull   = &failure{Code: "chain_full", Message: "the original trigger has already caused too many runs"}
	errDisabled    = &failure{Code: "disabled", Message: "the workflow is disabled"}
	errLoop        = &failure{Code: "loop", Message: "the trigger came from this workflow or from a chain of 3 runs"}
	errMissed      = &failure{Code: "missed_schedule", Message: "instants missed in an outage were merged into one run"}
	errNoMatch     = &failure{Code: "filter_false", Message: "the event did not match the trigger's filter or emoji"}
	errSlowFilters = &failure{Code: "slow_filters", Message: "the filters of the owner's workflows take too long"}
	errStorageFull = &failure{Code: "backlog_full", Message: workflow.StorageFull}
	errTooOld      = &failure{Code: "stale", Message: "the event was committed more than 7 days ago"}
)

// starter starts runs for a batch of triggers. It defers the start of pending runs and skip records to flush, so
// that they cost one write per batch.
type starter struct {
	*Engine
	tx          pgx.Tx             // of the cursor move, if the triggers are events
	eventTime   time.Time          // the community's event clock, if the triggers are events
	communities map[tenant.ID]bool // have new pending runs
	skips       map[skipKey]api.Skip
	backlogs    map[limit.QuotaOwner]*backlog // once they have been read
}

type skipKey struct {
	workflow uuid.UUID
	reason   string
}

func (e *Engine) newStarter() *starter {
	return &starter{
		Engine: e, communities: map[tenant.ID]bool{}, skips: map[skipKey]api.Skip{},
		backlogs: map[limit.QuotaOwner]*backlog{},
	}
}

// conn returns the starter's transaction, or else the pool.
func (s *starter) conn() stmt.DB {
	if s.tx != nil {
		return s.tx
	}
	return s.db
}

func (s *starter) skip(w *liveWorkflow, t *workflow.Trigger, reason *failure) *failure {
	key := skipKey{w.Key, reason.Code}
	s.skips[key] = api.Skip{Count: s.skips[key].Count + 1, Message: reason.Message, MessageID: t.MessageID}
	return reason
}

var sqlPayloadHash = stmt.Query1[uuid.UUID, []byte](`SELECT payload_hash FROM workflow.runs WHERE id = $1`,
	stmt.CrossesCommunities("runs"))

// start inserts a pending run with the given ID, unless it exists. If the trigger is skipped, start
// records and returns the reason. payloadHash is nil except for webhooks.
func (s *starter) start(
	ctx context.Context, w *liveWorkflow, t *workflow.Trigger, id uuid.UUID, payloadHash []byte,
) (skipped *failure, err error) {
	d, err := s.definition(ctx, w.Key, w.Version)
	if err != nil {
		return nil, err
	}
	if reason := s.skipReason(w, d, t); reason != nil {
		return s.skip(w, t, reason), nil
	}
	backlog, err := s.backlog(ctx, w)
	if err != nil {
		return nil, err
	}
	inserted := false
	refusal := backlog.refusal()
	if refusal == nil {
		s.communities[w.Community] = true
		inserted, err = s.insertRun(ctx, w, t, id, payloadHash)
	} else if payloadHash == nil { // only a webhook's retry needs to find its run
		return s.skip(w, t, refusal), nil
	}
	if inserted {
		backlog.Pending += t.Weight()
		backlog.Stored += t.Weight()
	}
	storedHash := payloadHash
	if err == nil && !inserted {
		err = sqlPayloadHash(id).Scan(ctx, s.conn(), &storedHash)
	}
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return s.skip(w, t, cmp.Or(refusal, errBacklogFull)), nil
	case err != nil:
		return nil, fmt.Errorf("insert run: %w", err)
	case !bytes.Equal(storedHash, payloadHash):
		return nil, fault.New(fault.Exists, "the idempotency key was already used with a different body").
			WithCode(errcode.Conflict)
	}
	return nil, nil
}

// backlog returns the backlog of w's person, which the caller keeps up to date.
func (s *starter) backlog(ctx context.Context, w *liveWorkflow) (*backlog, error) {
	if b, known := s.backlogs[w.quotaOwner()]; known {
		return b, nil
	}
	b, err := sqlBacklog(w.Community, w.Person).One(ctx, s.conn())
	if err != nil {
		return nil, fmt.Errorf("weigh unfinished runs: %w", err)
	}
	s.backlogs[w.quotaOwner()] = b
	return b, nil
}

// insertRun inserts a run unless it exists or the backlog is full. It audits webhook triggers,
// because they are the only client requests that start a run without passing through ingest.
func (s *starter) insertRun(
	ctx context.Context, w *liveWorkflow, t *workflow.Trigger, id uuid.UUID, payloadHash []byte,
) (inserted bool, err error) {
	insert := sqlInsertRun(insertRunArgs{
		liveWorkflow: *w, Run: id, Trigger: t, Author: cmp.Or(t.TokenOwner, t.Author), PayloadHash: payloadHash,
		Timestamp: t.Timestamp, Chain: t.Chain, Weight: t.Weight(),
	})
	if t.Type != workflow.OnWebhook {
		tag, err := insert.Exec(ctx, s.conn())
		return tag.RowsAffected() > 0, err
	}
	err = postgres.InTx(ctx, s.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		tag, err := insert.Exec(ctx, tx)
		inserted = tag.RowsAffected() > 0
		if err != nil || !inserted {
			return err
		}
		return commitlog.AppendAudit(ctx, tx, &busv1.AuditRecord{
			Community: int64(w.Community), Action: string(audit.WorkflowTriggered), Channel: w.Channel,
			ObjectType: "workflow", ObjectId: w.ID.String(),
			Details: map[string]string{"run_id": id.String(), "trigger": string(t.Type)},
		})
	})
	return inserted, err
}

func (s *starter) skipReason(w *liveWorkflow, d *workflow.Definition, t *workflow.Trigger) *failure {
	if !d.Enabled || w.Suspended {
		return errDisabled
	}
	if !d.AllowsOwner(w.OwnerRole) {
		return errOwnerAccess
	}
	if !s.eventTime.IsZero() {
		if s.filterTime.Charge(w.quotaOwner(), 1, s.eventTime) != nil {
			return errSlowFilters
		}
		defer func(start time.Time) {
			s.filterTime.Spend(w.quotaOwner(), int(min(time.Since(start), maxFilterCharge).Microseconds()), s.eventTime)
		}(time.Now())
	}
	switch matches, err := d.Matches(t); {
	case err != nil:
		return &failure{Code: "filter_error", Message: err.Error()}
	case !matches:
		return errNoMatch
	}
	return nil
}

func (s *starter) flush(ctx context.Context) error {
	startPending := s.startPending
	if s.tx != nil {
		startPending = func(ctx context.Context, community tenant.ID) error {
			return s.startPendingIn(ctx, s.tx, community)
		}
	}
	for community := range s.communities {
		if err := startPending(ctx, community); err != nil {
			return err
		}
	}
	for key, skip := range s.skips {
		args := recordSkipArgs{
			Workflow: key.workflow, Reason: key.reason, Count: skip.Count, Message: []byte(skip.Message),
			MessageID: skip.MessageID,
		}
		_, err := sqlRecordSkip(args).Exec(ctx, s.conn())
		if err != nil {
			return fmt.Errorf("record skipped trigger: %w", err)
		}
		s.metrics.skips.Add(ctx, skip.Count, label("reason", key.reason))
	}
	return nil
}

// Hook is an incoming webhook request.
type Hook struct {
	Community tenant.ID
	Workflow  uuid.UUID
	Secret    string
	// IdempotencyKey is optional. Requests with the same key share one run for as long as it is
	// retained.
	IdempotencyKey string
	// Chain is the workflow.ChainHeader of a request that a workflow sent, and otherwise empty.
	Chain       string
	ContentType string
	Body        []byte
}

// StartHook starts a run and returns its ID. It returns ErrNotFound for a wrong secret and for a
// workflow that is missing or cannot run, and a fault.Restricted error at a loop limit.
func (e *Engine) StartHook(ctx context.Context, hook Hook) (uuid.UUID, error) {
	// Matching the hash in SQL makes a wrong secret take the same path as a missing workflow.
	secretHash := sha256.Sum256([]byte(hook.Secret))
	payloadHash := sha256.Sum256(hook.Body)
	found, err := e.findWorkflows(ctx, sqlByWebhook(hook.Community, hook.Workflow, secretHash[:]))
	if err != nil {
		return uuid.Nil(), err
	}
	if len(found) == 0 {
		return uuid.Nil(), ErrNotFound
	}
	w := found[0]
	d, err := e.definition(ctx, w.Key, w.Version)
	if err != nil {
		return uuid.Nil(), err
	}
	inputs, err := d.ReadPayload(hook.ContentType, hook.Body)
	if err != nil {
		return uuid.Nil(), fault.New(fault.Invalid, err.Error())
	}
	s := e.newStarter()
	id := w.runID("hook:" + cmp.Or(hook.IdempotencyKey, uuid.New().String()))
	t := &workflow.Trigger{Type: workflow.OnWebhook, Channel: w.Channel, Timestamp: time.Now().Unix(), Inputs: inputs}
	skipped, err := s.joinCallerChain(ctx, w, t, hook.Chain)
	if err == nil && skipped == nil {
		skipped, err = s.start(ctx, w, t, id, payloadHash[:])
	}
	if err != nil {
		return uuid.Nil(), err
	}
	if err := s.flush(ctx); err != nil {
		return uuid.Nil(), err
	}
	switch skipped {
	case nil:
		return id, nil
	case errBacklogFull, errStorageFull:
		return uuid.Nil(), fault.New(fault.RateLimited, skipped.Message)
	case errLoop, errChainFull:
		return uuid.Nil(), fault.New(fault.Restricted, skipped.Message)
	}
	return uuid.Nil(), ErrNotFound
}

var sqlChainLength = stmt.Query1[uuid.UUID, int](`
SELECT count(*) FROM workflow.runs WHERE chain = $1`, stmt.Uses("runs_chain"), stmt.CrossesCommunities("runs"))

// joinCallerChain applies a workflow.ChainHeader to t. At a loop limit, it records and returns the
// reason. The header needs no signature: the caller knows the hook's secret, and gains nothing that
// omitting the header would not give.
func (s *starter) joinCallerChain(
	ctx context.Context, w *liveWorkflow, t *workflow.Trigger, header string,
) (skipped *failure, err error) {
	if header == "" {
		return skipped, nil
	}
	caller, err := workflow.ParseChain(header)
	if err != nil {
		return nil, fault.New(fault.Invalid, err.Error())
	}
	if t.Origin, err = chain.Origin(ctx, s.db, w.Community, caller); err != nil {
		return nil, err
	}
	t.Chain = &caller.ID
	t.Depth = caller.Depth
	t.AgentReply = caller.AgentReply
	var runs int
	err = sqlChainLength(caller.ID).Scan(ctx, s.db, &runs)
	if err != nil {
		return nil, fmt.Errorf("count chained runs: %w", err)
	}
	if skipped = loopReason(w, t, runs); skipped != nil {
		_ = s.skip(w, t, skipped)
	}
	return skipped, nil
}

// loopReason returns the loop limit that keeps t from starting w, or nil. chainRuns is the size of t's chain.
// A workflow can react to the reply of an agent that it has prompted, but not to its own message or request.
func loopReason(w *liveWorkflow, t *workflow.Trigger, chainRuns int) *failure {
	callers := t.Origin.Filter(origin.Workflow, origin.Agent)
	switch {
	case len(callers) > 0 && callers[len(callers)-1].Credential == w.ID.String(), t.Depth >= origin.MaxDepth:
		return errLoop
	case chainRuns >= maxChainRuns:
		return errChainFull
	}
	return nil
}

// fireSchedules starts a run for each schedule that is due at now. A run's ID is derived from its
// instant, so concurrent and repeated calls fire each instant once. If several instants are due,
// only the first one fires.
func (e *Engine) fireSchedules(ctx context.Context, now time.Time) error {
	keys, err := sqlDue(now, batchSize, maxFiredPerPerson).All(ctx, e.db)
	if err != nil {
		return fmt.Errorf("find due schedules: %w", err)
	}
	if len(keys) == 0 {
		return nil
	}
	due, err := e.findWorkflows(ctx, sqlStillDue(keys, now))
	s := e.newStarter()
	deadline := time.Now().Add(fireTime)
	for i, w := range due {
		if i >= minFired && time.Now().After(deadline) {
			break
		}
		err = cmp.Or(err, s.fire(ctx, w, now))
	}
	return errors.Join(err, s.flush(ctx))
}

type rescheduleArgs struct {
	Key        uuid.UUID
	Version    []byte
	NextFireAt *time.Time
	Next       time.Time
}

var sqlReschedule = stmt.Exec[rescheduleArgs](`
UPDATE workflow.definitions SET next_fire_at = @next WHERE key = @key AND version = @version
    AND next_fire_at = @next_fire_at`, stmt.CrossesCommunities("definitions"))

func (s *starter) fire(ctx context.Context, w *liveWorkflow, now time.Time) error {
	d, err := s.definition(ctx, w.Key, w.Version)
	if err != nil {
		return err
	}
	t := &workflow.Trigger{Type: workflow.OnSchedule, Channel: w.Channel, Timestamp: w.NextFireAt.Unix()}
	if _, err := s.start(ctx, w, t, w.runID(fmt.Sprint("schedule:", t.Timestamp)), nil); err != nil {
		return err
	}
	next := d.Schedule.Next(now)
	args := rescheduleArgs{Key: w.Key, Version: w.Version, NextFireAt: w.NextFireAt, Next: next}
	tag, err := sqlReschedule(args).Exec(ctx, s.db)
	if err != nil {
		return fmt.Errorf("advance schedule: %w", err)
	}
	if tag.RowsAffected() > 0 && d.Schedule.Next(*w.NextFireAt).Before(next) {
		_ = s.skip(w, t, errMissed)
	}
	return nil
}
