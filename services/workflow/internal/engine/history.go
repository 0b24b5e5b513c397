package engine

import (
	"context"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
)

// maxPageBytes ends a page of runs early if their traces are large.
const maxPageBytes = 2 << 20

type openHistoryRow struct {
	Key        uuid.UUID
	H          string
	Suspended  bool
	IsOwner    bool
	OwnedByBot bool
	Role       string
	CanWrite   bool
	Archived   bool
	Moderates  bool
}

// sqlOpenHistory workflows share an ID if one was hidden from the other's owner. The user's own comes
// first, and then the oldest, so that a copy cannot take the place of the original.
var sqlOpenHistory = stmt.Query3[tenant.ID, uuid.UUID, nostr.PubKey, openHistoryRow](`
SELECT d.key, d.h, d.suspended, d.owner = $3 AS is_owner, workflow.is_bot($1, d.owner) AS owned_by_bot,
    workflow.channel_role($1, d.channel_id, $3, false) AS role,
    workflow.channel_role($1, d.channel_id, $3, true) IS NOT NULL AS can_write,
    EXISTS (SELECT FROM workflow.webhook_channels c
        WHERE c.community_id = $1 AND c.id = d.channel_id AND c.archived) AS archived,
    EXISTS (SELECT FROM workflow.channel_moderators m
        WHERE m.community_id = $1 AND m.channel_id = d.channel_id AND m.pubkey = $3) AS moderates
FROM workflow.live_definitions d
WHERE d.community_id = $1 AND d.id = $2 AND workflow.channel_role($1, d.channel_id, $3, false) IS NOT NULL
ORDER BY is_owner DESC, d.created_at LIMIT 1`, stmt.Uses("definitions_id"))

const selectRuns = `
SELECT id, encode(version, 'hex') AS version, trigger AS cause, status, state, created_at AS created,
    floor(extract(epoch FROM started_at))::bigint AS started_at,
    floor(extract(epoch FROM completed_at))::bigint AS completed_at, octet_length(state::text) AS size
FROM workflow.runs WHERE `

type skipRow struct {
	api.Skip
	Text []byte
}

var sqlSkips = stmt.Query1[uuid.UUID, skipRow](`
SELECT reason, count, message AS text, message_id, floor(extract(epoch FROM last_at))::bigint AS last_at
FROM workflow.skips WHERE definition = $1 ORDER BY skips.last_at DESC`, stmt.Uses("skips_pkey"))

// The columns are in the order of workflow.Approval.
var sqlApprovals = stmt.Query2[uuid.UUID, uuid.UUID, api.Approval](`
SELECT token, encode(ref, 'hex') AS ref, $2::uuid AS workflow_id, run_id, step_id, step_index, approver, status,
    coalesce(encode(decided_by, 'hex'), '') AS decided_by, note,
    floor(extract(epoch FROM expires_at))::bigint AS expires_at, floor(extract(epoch FROM created_at))::bigint
        AS created_at,
    ARRAY(SELECT encode(key, 'hex') FROM unnest(excluded) AS key) AS excluded
FROM workflow.approvals WHERE run_id = $1 ORDER BY step_index`, stmt.Uses("approvals_run_id_step_index_key"))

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
	isOwner   bool // of the workflow, or isAdmin if that is a bot's
	isAdmin   bool // of its channel, and able to write there
	manages   bool // isAdmin, or a moderator of the community who can write there
	mayStop   bool // manages, or would if the channel were not archived
	hasRole   bool // is an owner or admin of its channel, and so does not rely on a role in the community
}

// OpenHistory returns ErrNotFound unless user can read the workflow's channel.
func (e *Engine) OpenHistory(
	ctx context.Context, community tenant.ID, id uuid.UUID, user nostr.PubKey,
) (*History, error) {
	h := &History{engine: e, id: id, user: user, community: community}
	row, err := sqlOpenHistory(community, id, user).One(ctx, e.db)
	h.key = row.Key
	h.channel = row.H
	h.suspended = row.Suspended
	h.isOwner = row.IsOwner
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, ErrNotFound
	} else if err != nil {
		return nil, fmt.Errorf("read workflow: %w", err)
	}
	h.hasRole = workflow.IsAdmin(row.Role)
	h.isAdmin = row.CanWrite && h.hasRole
	h.isOwner = h.isOwner || row.OwnedByBot && h.isAdmin
	h.mayStop = (row.CanWrite || row.Archived) && (h.hasRole || row.Moderates)
	h.manages = row.CanWrite && h.mayStop
	return h, nil
}

// checkSignIn refuses an old session of a user who manages the workflow only as a moderator of the community.
func (h *History) checkSignIn(ctx context.Context) error {
	if h.hasRole {
		return nil
	}
	return stepup.Check(ctx, h.engine.db, h.community, origin.From(ctx), stepup.None)
}

type runRow struct {
	api.Run
	Cause   workflow.Trigger
	State   state
	Created time.Time
	Size    int
}

func (h *History) describe(row *runRow) api.Run {
	r := row.Run
	s := row.State
	r.WorkflowID = h.id
	r.Trigger = string(row.Cause.Type)
	r.MessageID = row.Cause.MessageID
	r.CreatedAt = row.Created.Unix()
	r.CurrentStep = s.Step
	r.Trace = append([]api.StepResult{}, s.Trace...)
	if r.Status == api.StatusWaiting {
		r.Status = api.StatusRunning
		r.ContinuesAt = s.WakeAt.Unix()
	}
	if s.Failure != nil {
		r.ErrorCode = s.Failure.Code
		r.ErrorMessage = s.Failure.Message
	}
	return r
}

type runsArgs struct {
	Definition uuid.UUID
	Before     pgtype.Timestamptz
	BeforeID   uuid.UUID
	Limit      int
}

var sqlRuns = stmt.Query[runsArgs, *runRow](
	selectRuns+`definition = @definition AND (created_at, id) < (@before, @before_id) ORDER BY created_at DESC, id DESC
    LIMIT @limit`, stmt.Uses("runs_history"), stmt.CrossesCommunities("runs"))

// Runs returns up to limit runs that precede the cursor. The zero cursor selects the newest runs.
func (h *History) Runs(ctx context.Context, cursor api.RunCursor, limit int) (api.RunList, error) {
	skips, err := h.skips(ctx)
	list := api.RunList{Runs: []api.Run{}, Skipped: skips}
	if err != nil {
		return list, fmt.Errorf("list skipped triggers: %w", err)
	}
	before := pgtype.Timestamptz{Time: cursor.Before, Valid: true}
	if cursor.Before.IsZero() {
		before.InfinityModifier = pgtype.Infinity
	}
	args := runsArgs{Definition: h.key, Before: before, BeforeID: cursor.BeforeID, Limit: limit + 1}
	size := 0
	err = sqlRuns(args).Each(ctx, h.engine.db, func(row *runRow) error {
		if len(list.Runs) == limit || size > maxPageBytes {
			list.Next = &cursor
			return nil
		}
		list.Runs = append(list.Runs, h.describe(row))
		size += row.Size
		cursor = api.RunCursor{Before: row.Created.UTC(), BeforeID: row.ID}
		return nil
	})
	if err != nil {
		return list, fmt.Errorf("list runs: %w", err)
	}
	return list, nil
}

func (h *History) skips(ctx context.Context) ([]api.Skip, error) {
	skips := []api.Skip{}
	err := sqlSkips(h.key).Each(ctx, h.engine.db, func(row skipRow) error {
		row.Message = string(row.Text)
		skips = append(skips, row.Skip)
		return nil
	})
	return skips, err
}

type runQueryArgs struct {
	Definition uuid.UUID
	ID         uuid.UUID
}

var sqlRun = stmt.Query[runQueryArgs, *runRow](selectRuns+`id = @id AND definition IS NOT DISTINCT FROM @definition`,
	stmt.CrossesCommunities("runs"))

// Run returns one run, or a fault.NotFound error.
func (h *History) Run(ctx context.Context, id uuid.UUID) (api.Run, error) {
	args := runQueryArgs{Definition: h.key, ID: id}
	row, err := sqlRun(args).One(ctx, h.engine.db)
	if errors.Is(err, pgx.ErrNoRows) {
		err = fault.New(fault.NotFound, "run not found")
	}
	if err != nil {
		return api.Run{}, err
	}
	return h.describe(row), nil
}

// Approvals returns a run's approvals in step order.
func (h *History) Approvals(ctx context.Context, id uuid.UUID) (list api.ApprovalList, err error) {
	if _, err := h.Run(ctx, id); err != nil {
		return list, err
	}
	list.Approvals, err = sqlApprovals(id, h.id).All(ctx, h.engine.db)
	return list, err
}

// Cancel cancels a run and returns it. A step that is in flight may still take effect. Canceling a
// run twice succeeds, but canceling a completed or failed run is a fault.Exists error.
func (h *History) Cancel(ctx context.Context, id uuid.UUID) (api.Run, error) {
	if !h.isOwner && !h.mayStop {
		return api.Run{}, fault.New(fault.Restricted, "only the workflow's owner and channel admins may cancel runs").
			WithCode(errcode.ChannelAdminRequired)
	}
	if !h.isOwner {
		if err := h.checkSignIn(ctx); err != nil {
			return api.Run{}, err
		}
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
