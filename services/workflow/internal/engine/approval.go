package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/workflow"
)

const (
	// Unless it is empty, $5 is a group that the members must also belong to.
	sqlMembersWithRole = `
SELECT encode(m.pubkey, 'hex') FROM workflow.channel_members m
WHERE m.community_id = $1 AND m.channel_id = $2 AND m.role = ANY ($3)
    AND ($5::text = '' OR EXISTS (SELECT FROM workflow.group_members g
        WHERE g.community_id = $1 AND g.handle = $5 AND g.pubkey = m.pubkey OFFSET 0))
ORDER BY m.added_at LIMIT $4`

	// A conflict means that the transition is stale and will be rolled back.
	sqlInsertApproval = `
INSERT INTO workflow.approvals (ref, token, run_id, step_id, step_index, approver, expires_at, excluded)
VALUES (decode($1, 'hex'), $2, $3, $4, $5, $6, $7, ARRAY(SELECT decode(key, 'hex') FROM unnest($8::text[]) AS key))
ON CONFLICT DO NOTHING`

	sqlCancelApproval = `UPDATE workflow.approvals SET status = $2 WHERE run_id = $1 AND status = 'pending'`

	// Returns the outcome, after expiring a pending approval if $2 is true.
	sqlApprovalOutcome = `
UPDATE workflow.approvals SET status = CASE WHEN status = 'pending' AND $2 THEN 'expired' ELSE status END
WHERE ref = $1 RETURNING status, coalesce(encode(decided_by, 'hex'), ''), note`

	sqlRunAwaiting = `
SELECT r.id, r.revision FROM workflow.approvals a JOIN workflow.runs r ON r.id = a.run_id
WHERE a.ref = decode($1, 'hex') AND r.status = 'waiting_approval'`
)

// requestApproval suspends the run. The request goes through the outbox, so that the approval
// exists before any client sees it.
func (e *Engine) requestApproval(ctx context.Context, r *run, args workflow.Args) error {
	approvers := []string{string(args.From)}
	if roles := args.From.Roles(); roles != nil {
		rows, _ := e.db.Query(ctx, sqlMembersWithRole, r.community, r.channelID, roles, maxNotified, args.From.Group())
		var err error
		if approvers, err = pgx.CollectRows(rows, pgx.RowTo[string]); err != nil {
			return fmt.Errorf("list approvers: %w", err)
		}
	}
	if len(approvers) == 0 && args.From.Group() != "" {
		r.failStep(errNoApprover)
		return nil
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
		r.approval.Excluded = r.trigger.Initiators()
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
		b.Queue(sqlInsertApproval, a.Ref, a.Token, r.id, r.step().ID, r.Step, a.Approver, r.WakeAt, a.Excluded)
	}
	if r.loadedStatus == api.StatusWaitingApproval && r.status.Ended() {
		b.Queue(sqlCancelApproval, r.id, api.StatusCanceled)
	}
}

// resumeApproval applies the approval's outcome. While it is pending, it returns remaining.
func (e *Engine) resumeApproval(ctx context.Context, r *run, remaining time.Duration) (time.Duration, error) {
	var status api.RunStatus
	var approver, note string
	ref := api.ApprovalRef(r.stepKey())
	if err := e.db.QueryRow(ctx, sqlApprovalOutcome, ref[:], remaining <= 0).Scan(&status, &approver, &note); err != nil {
		return 0, fmt.Errorf("read approval: %w", err)
	}
	if status == api.StatusPending {
		return remaining, nil
	}
	granted := status == api.StatusGranted
	r.result().Output = fields{"approved": granted, "status": string(status), "approver": approver, "note": note}
	// Expiry is announced as a denial, so that clients can dismiss the request.
	k := nostr.KindApprovalDenied
	if granted {
		k = nostr.KindApprovalGranted
	}
	r.emit(k, time.Now(), fields{"step_id": r.step().ID, "status": status, "approver": approver, "note": note},
		nostr.Tag{"d", ref.String()})
	switch status {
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
	err := tx.QueryRow(ctx, sqlRunAwaiting, ref).Scan(&args.Run, &args.Revision)
	if err == nil {
		_, err = e.jobs.InsertTx(ctx, tx, args, nil)
	}
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return fmt.Errorf("resume run after decision: %w", err)
	}
	return nil
}
