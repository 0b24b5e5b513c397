package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

type membersWithRoleArgs struct {
	Community tenant.ID
	ChannelID int64
	Roles     []string
	Limit     int
	Group     string
}

// sqlMembersWithRole unless it is empty, @group is a group that the members must also belong to.
var sqlMembersWithRole = stmt.Query[membersWithRoleArgs, string](`
SELECT encode(m.pubkey, 'hex') FROM workflow.channel_members m
WHERE m.community_id = @community AND m.channel_id = @channel_id AND m.role = ANY (@roles)
    AND NOT EXISTS (SELECT FROM workflow.barred_keys b
        WHERE b.community_id = @community AND b.pubkey = m.pubkey OFFSET 0)
    AND (@group::text = '' OR EXISTS (SELECT FROM workflow.group_members g
        WHERE g.community_id = @community AND g.handle = @group AND g.pubkey = m.pubkey OFFSET 0))
ORDER BY m.added_at LIMIT @limit`, stmt.Uses("channel_members_pkey"))

type insertApprovalArgs struct {
	Ref      string
	Token    uuid.UUID
	Run      uuid.UUID
	StepID   string
	Step     int
	Approver string
	WakeAt   time.Time
	Excluded []string
}

// A conflict means that the transition is stale and will be rolled back.
var sqlInsertApproval = stmt.Exec[insertApprovalArgs](`
INSERT INTO workflow.approvals (ref, token, run_id, step_id, step_index, approver, expires_at, excluded)
VALUES (decode(@ref, 'hex'), @token, @run, @step_id, @step, @approver, @wake_at, ARRAY(SELECT decode(key, 'hex')
    FROM unnest(@excluded::text[]) AS key))
ON CONFLICT DO NOTHING`)

var sqlCancelApproval = stmt.Exec2[uuid.UUID, api.RunStatus](`
UPDATE workflow.approvals SET status = $2 WHERE run_id = $1 AND status = 'pending'`,
	stmt.Uses("approvals_run_id_step_index_key"))

type approvalOutcomeRow struct {
	Status   api.RunStatus
	Approver string
	Note     string
}

// sqlApprovalOutcome returns the outcome, after expiring a pending approval if $2 is true and the confirmed
// time has reached $3. Expiry fails the run, whereas ingest refuses a late decision by the wall clock.
var sqlApprovalOutcome = stmt.Query3[nostr.ID, bool, time.Time, approvalOutcomeRow](`
UPDATE workflow.approvals
SET status = CASE WHEN status = 'pending' AND $2 AND $3 <= public.confirmed_now() THEN 'expired' ELSE status END
WHERE ref = $1 RETURNING status, coalesce(encode(decided_by, 'hex'), '') AS approver, note`)

var sqlRunAwaiting = stmt.Query1[string, advanceArgs](`
SELECT r.id AS run, r.revision FROM workflow.approvals a
CROSS JOIN workflow.runs_by_id(a.run_id) AS r
WHERE a.ref = decode($1, 'hex') AND r.status = 'waiting_approval'`, stmt.CrossesCommunities("runs"))

// requestApproval suspends the run. The request goes through the outbox, so that the approval
// exists before any client sees it.
func (e *Engine) requestApproval(ctx context.Context, r *run, args workflow.Args) error {
	approvers := []string{string(args.From)}
	if roles := args.From.Roles(); roles != nil {
		var err error
		if approvers, err = sqlMembersWithRole(membersWithRoleArgs{
			Community: r.community, ChannelID: r.channelID, Roles: roles, Limit: maxNotified,
			Group: args.From.Group(),
		}).All(ctx, e.db); err != nil {
			return fmt.Errorf("list approvers: %w", err)
		}
	}
	if len(approvers) == 0 && args.From.Group() != "" {
		r.failStep(errNoApprover)
		return nil
	}
	var excluded []string
	if r.step().PreventSelfApproval {
		var err error
		if excluded, err = e.initiators(ctx, r); err != nil {
			return err
		}
	}
	token := r.stepKey()
	r.approval = &api.Approval{Token: token, Ref: api.ApprovalRef(token).String(), Approver: string(args.From)}
	r.suspend(api.StatusWaitingApproval, time.Now().Add(r.step().Wait))
	tags := nostr.Tags{{"d", r.approval.Ref}}
	content := fields{
		"step_id": r.step().ID, "message": args.Text, "token": token,
		"approver_spec": args.From, "expires_at": r.WakeAt.Unix(),
		"workflow_name": r.definition.Name, "requested_by": r.trigger.Author,
	}
	if r.step().PreventSelfApproval {
		r.approval.Excluded = excluded
		content["excluded"] = r.approval.Excluded
	}
	for _, key := range approvers {
		if !slices.Contains(r.approval.Excluded, key) {
			tags = append(tags, nostr.Tag{"p", key})
		}
	}
	r.emit(nostr.KindApprovalRequested, time.Now(), content, tags...)
	return nil
}

// queueApprovalChanges inserts a new approval, or cancels the pending approval of a run that ended.
func queueApprovalChanges(b *pgx.Batch, r *run) {
	if a := r.approval; a != nil {
		sqlInsertApproval(insertApprovalArgs{
			Ref: a.Ref, Token: a.Token, Run: r.id, StepID: r.step().ID, Step: r.Step, Approver: a.Approver,
			WakeAt: r.WakeAt, Excluded: a.Excluded,
		}).Queue(b)
	}
	if r.loadedStatus == api.StatusWaitingApproval && r.status.Ended() {
		sqlCancelApproval(r.id, api.StatusCanceled).Queue(b)
	}
}

// resumeApproval applies the approval's outcome. While it is pending, it returns remaining.
func (e *Engine) resumeApproval(ctx context.Context, r *run, remaining time.Duration) (time.Duration, error) {
	ref := api.ApprovalRef(r.stepKey())
	var row approvalOutcomeRow
	if err := sqlApprovalOutcome(ref, remaining <= 0, r.WakeAt).Scan(ctx, e.db, &row); err != nil {
		return 0, fmt.Errorf("read approval: %w", err)
	}
	switch {
	case row.Status == api.StatusPending && remaining > 0:
		return remaining, nil
	case row.Status == api.StatusPending: // the expiry is not confirmed yet; the wait doubles with each attempt
		return min(max(-remaining, time.Millisecond), time.Hour), nil
	}
	granted := row.Status == api.StatusGranted
	r.result().Output = fields{
		"approved": granted, "status": string(row.Status), "approver": row.Approver,
		"note": row.Note,
	}
	// Expiry is announced as a denial, so that clients can dismiss the request.
	k := nostr.KindApprovalDenied
	if granted {
		k = nostr.KindApprovalGranted
	}
	r.emit(k, time.Now(), fields{"step_id": r.step().ID, "status": row.Status, "approver": row.Approver, "note": row.Note},
		nostr.Tag{"d", ref.String()})
	switch row.Status {
	case api.StatusGranted:
		r.completeStep()
	case api.StatusDenied:
		r.failStep(errDenied)
	default:
		r.failStep(errExpired)
	}
	return 0, nil
}

// wakeApproval resumes the run whose approval was decided. The job that waits for the expiry then
// becomes stale.
func (e *Engine) wakeApproval(ctx context.Context, tx pgx.Tx, ref string) error {
	var args advanceArgs
	err := sqlRunAwaiting(ref).Scan(ctx, tx, &args)
	if err == nil {
		_, err = e.jobs.InsertTx(ctx, tx, args, nil)
	}
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return fmt.Errorf("resume run after decision: %w", err)
	}
	return nil
}
