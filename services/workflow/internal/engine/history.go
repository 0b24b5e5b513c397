package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/pkg/workflow"
)

// maxPageBytes ends a page of runs early if their traces are large.
const maxPageBytes = 2 << 20

const (
	// Workflows share an ID if one was hidden from the other's owner. The user's own comes first, and
	// then the oldest, so that a copy cannot take the place of the original.
	sqlOpenHistory = `
SELECT d.key, d.h, d.suspended, d.owner = $3 AS is_owner,
    workflow.channel_role($1, d.channel_id, $3, false) AS role,
    workflow.channel_role($1, d.channel_id, $3, true) IS NOT NULL AS can_write,
    EXISTS (SELECT FROM workflow.webhook_channels c
        WHERE c.community_id = $1 AND c.id = d.channel_id AND c.archived) AS archived,
    EXISTS (SELECT FROM workflow.channel_moderators m
        WHERE m.community_id = $1 AND m.channel_id = d.channel_id AND m.pubkey = $3) AS moderates
FROM workflow.live_definitions d
WHERE d.community_id = $1 AND d.id = $2 AND workflow.channel_role($1, d.channel_id, $3, false) IS NOT NULL
ORDER BY is_owner DESC, d.created_at LIMIT 1`

	sqlSelectRuns = `
SELECT id, encode(version, 'hex'), trigger, status, state, created_at,
    floor(extract(epoch FROM started_at))::bigint, floor(extract(epoch FROM completed_at))::bigint,
    octet_length(state::text)
FROM workflow.runs WHERE definition = $1 AND `

	sqlSkips = `
SELECT reason, count, message, message_id, floor(extract(epoch FROM last_at))::bigint
FROM workflow.skips WHERE definition = $1 ORDER BY last_at DESC`

	// The columns are in the order of workflow.Approval.
	sqlApprovals = `
SELECT token, encode(ref, 'hex'), $2::uuid, run_id, step_id, step_index, approver, status,
    coalesce(encode(decided_by, 'hex'), ''), note,
    floor(extract(epoch FROM expires_at))::bigint, floor(extract(epoch FROM created_at))::bigint,
    ARRAY(SELECT encode(key, 'hex') FROM unnest(excluded) AS key)
FROM workflow.approvals WHERE run_id = $1 ORDER BY step_index`
)

// ErrNotFound is the response for a workflow that is missing, hidden or in another community.
var ErrNotFound = fault.New(fault.NotFound, "workflow not found")

// History is one user's access to one workflow and its runs, for the duration of a request.
type History struct {
	engine    *Engine
	key, id   uuid.UUID
	user      nostr.PubKey
	community tenant.ID
	channel   string
	suspended bool
	isOwner   bool // of the workflow
	isAdmin   bool // of its channel, and able to write there
	manages   bool // isAdmin, or a moderator of the community who can write there
	mayStop   bool // manages, or would if the channel were not archived
}

// OpenHistory returns ErrNotFound unless user can read the workflow's channel.
func (e *Engine) OpenHistory(
	ctx context.Context, community tenant.ID, id uuid.UUID, user nostr.PubKey,
) (*History, error) {
	h := &History{engine: e, id: id, user: user, community: community}
	var role string
	var canWrite, archived, moderates bool
	err := e.db.QueryRow(ctx, sqlOpenHistory, community, id, user[:]).
		Scan(&h.key, &h.channel, &h.suspended, &h.isOwner, &role, &canWrite, &archived, &moderates)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, ErrNotFound
	} else if err != nil {
		return nil, fmt.Errorf("read workflow: %w", err)
	}
	h.isAdmin = canWrite && workflow.IsAdmin(role)
	h.mayStop = (canWrite || archived) && (workflow.IsAdmin(role) || moderates)
	h.manages = canWrite && h.mayStop
	return h, nil
}

type runRow struct {
	api.Run
	createdAt time.Time
	size      int
}

func (h *History) scanRun(row pgx.Row) (r runRow, err error) {
	var trigger workflow.Trigger
	var s state
	err = row.Scan(&r.ID, &r.Version, &trigger, &r.Status, &s, &r.createdAt, &r.StartedAt, &r.CompletedAt, &r.size)
	r.WorkflowID = h.id
	r.Trigger = string(trigger.Type)
	r.CreatedAt = r.createdAt.Unix()
	r.CurrentStep = s.Step
	r.Trace = append([]api.StepResult{}, s.Trace...)
	if r.Status == api.StatusWaiting {
		r.Status = api.StatusRunning
	}
	if s.Failure != nil {
		r.ErrorCode = s.Failure.Code
		r.ErrorMessage = s.Failure.Message
	}
	return r, err
}

// Runs returns up to limit runs that precede the cursor. The zero cursor selects the newest runs.
func (h *History) Runs(ctx context.Context, cursor api.RunCursor, limit int) (api.RunList, error) {
	skips, err := h.skips(ctx)
	list := api.RunList{Runs: []api.Run{}, Skipped: skips}
	if err != nil {
		return list, fmt.Errorf("list skipped triggers: %w", err)
	}
	var before any = cursor.Before
	if cursor.Before.IsZero() {
		before = "infinity"
	}
	rows, _ := h.engine.db.Query(ctx,
		sqlSelectRuns+`(created_at, id) < ($2, $3) ORDER BY created_at DESC, id DESC LIMIT $4`,
		h.key, before, cursor.BeforeID, limit+1)
	defer rows.Close()
	for size := 0; rows.Next(); {
		if len(list.Runs) == limit || size > maxPageBytes {
			list.Next = &cursor
			break
		}
		r, err := h.scanRun(rows)
		if err != nil {
			return list, fmt.Errorf("list runs: %w", err)
		}
		list.Runs = append(list.Runs, r.Run)
		size += r.size
		cursor = api.RunCursor{Before: r.createdAt.UTC(), BeforeID: r.ID}
	}
	return list, rows.Err()
}

func (h *History) skips(ctx context.Context) ([]api.Skip, error) {
	rows, _ := h.engine.db.Query(ctx, sqlSkips, h.key)
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (s api.Skip, err error) {
		var message []byte
		err = row.Scan(&s.Reason, &s.Count, &message, &s.MessageID, &s.LastAt)
		s.Message = string(message)
		return s, err
	})
}

// Run returns one run, or a fault.NotFound error.
func (h *History) Run(ctx context.Context, id uuid.UUID) (api.Run, error) {
	r, err := h.scanRun(h.engine.db.QueryRow(ctx, sqlSelectRuns+`id = $2`, h.key, id))
	if errors.Is(err, pgx.ErrNoRows) {
		err = fault.New(fault.NotFound, "run not found")
	}
	return r.Run, err
}

// Approvals returns a run's approvals in step order.
func (h *History) Approvals(ctx context.Context, id uuid.UUID) (list api.ApprovalList, err error) {
	if _, err := h.Run(ctx, id); err != nil {
		return list, err
	}
	rows, _ := h.engine.db.Query(ctx, sqlApprovals, id, h.id)
	list.Approvals, err = pgx.CollectRows(rows, pgx.RowToStructByPos[api.Approval])
	return list, err
}

// Cancel cancels a run and returns it. A step that is in flight may still take effect. Canceling a
// run twice succeeds, but canceling a completed or failed run is a fault.Exists error.
func (h *History) Cancel(ctx context.Context, id uuid.UUID) (api.Run, error) {
	if !h.isOwner && !h.mayStop {
		return api.Run{}, fault.New(fault.Restricted, "only the workflow's owner and channel admins may cancel runs").
			WithCode(errcode.ChannelAdminRequired)
	}
	for {
		current, err := h.Run(ctx, id)
		if err != nil || current.Status == api.StatusCanceled {
			return current, err
		}
		if current.Status.Ended() {
			return current, fault.New(fault.Exists, "the run has already "+string(current.Status)).WithCode(errcode.Conflict)
		}
		r, err := h.engine.load(ctx, id)
		if err == nil && !r.status.Ended() {
			r.end(api.StatusCanceled, &failure{Code: "canceled", Message: "the run was canceled", actor: h.user[:]})
			err = h.engine.save(ctx, r)
		}
		if err != nil && !errors.Is(err, errStale) {
			return current, err
		}
	}
}
