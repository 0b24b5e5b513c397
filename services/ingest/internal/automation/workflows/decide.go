package workflows

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const maxNoteBytes = 4096

var noApproval = policy.Invalid("approval not found")

type lockApprovalRow struct {
	RunID      string
	H          string
	Approver   workflow.Approver
	Role       string
	Status     api.RunStatus
	IsExcluded bool
	InGroup    bool
}

// sqlLockApproval locks an approval that user $3 can see. An exclusion extends to the user's owner,
// agents and replacement key. Only those who were in a group before the request count as its members, or
// a moderator could join it in order to decide. A non-member of an announcement channel counts as its guest.
var sqlLockApproval = stmt.Query3[tenant.ID, nostr.ID, nostr.PubKey, lockApprovalRow](`
SELECT a.run_id, d.h, a.approver,
    CASE WHEN role = '' AND (SELECT ch.announcement FROM ingest.channels_by_id($1, d.channel_id) AS ch) THEN 'guest'
        ELSE role END AS role,
    CASE WHEN a.status = 'pending' AND a.expires_at <= now() THEN 'expired' ELSE a.status END AS status,
    EXISTS (SELECT FROM unnest(a.excluded) AS x (key)
        WHERE coalesce(`+access.OwnerOf("$1", "x.key")+`, `+access.CurrentKey("$1", "x.key")+`)
            = coalesce(`+access.OwnerOf("$1", "$3")+`, $3)) AS is_excluded,
    EXISTS (SELECT FROM ingest.group_members g
        WHERE g.community_id = $1 AND g.handle = substring(a.approver, '^group:(.*)')
            AND g.pubkey = $3 AND g.added_at < a.created_at) AS in_group
FROM workflow.approvals a
CROSS JOIN workflow.runs_by_id(a.run_id) AS r
CROSS JOIN workflow.live_definitions_by_key(r.definition) AS d
CROSS JOIN workflow.channel_role($1, d.channel_id, $3, false) AS role
WHERE a.ref = $2 AND d.community_id = $1 AND role IS NOT NULL
FOR UPDATE OF a`, stmt.CrossesCommunities("definitions", "runs"))

type decideArgs struct {
	Ref     nostr.ID
	Outcome api.RunStatus
	Actor   nostr.PubKey
	Content string
}

var sqlDecide = stmt.Exec[decideArgs](`
UPDATE workflow.approvals SET status = @outcome, decided_by = @actor, note = @content WHERE ref = @ref`)

// decision is the payload of kinds 46030 and 46031.
type decision struct {
	ref     nostr.ID
	outcome api.RunStatus

	object audit.Object // set during execution
}

func decideHandler(
	r *command.Registry, kind nostr.Kind, outcome api.RunStatus, action audit.Action,
) command.Handler[*decision] {
	return command.Handler[*decision]{
		Kind:  kind,
		Rules: rules,
		Parse: func(ve *policy.ValidatedEvent) (*decision, policy.Verdict) { return parseDecision(ve.Event, outcome) },
		Execute: func(ctx context.Context, tx *txn.Tx, d *decision) (v policy.Verdict, err error) {
			if v, err = decide(ctx, tx, d); v == noApproval && r.DecideTurn != nil {
				d.object, v, err = r.DecideTurn(ctx, tx, d.ref, d.outcome)
			}
			return v, err
		},
		Action: action,
		Object: func(_ *txn.Tx, d *decision) audit.Object {
			return d.object.With("approval_ref", d.ref.String())
		},
	}
}

func parseDecision(ev *nostr.Event, outcome api.RunStatus) (*decision, policy.Verdict) {
	ref, err := nostr.ParseID(ev.DTag())
	if err != nil {
		return nil, policy.Invalid("the d tag must be an approval reference (64 hex digits)")
	}
	if len(ev.Content) > maxNoteBytes || strings.ContainsRune(ev.Content, 0) {
		return nil, policy.Invalid(fmt.Sprintf("the note must have at most %d bytes and no NUL characters", maxNoteBytes)).
			WithCode(errcode.TextTooLong)
	}
	return &decision{ref: ref, outcome: outcome}, policy.Verdict{}
}

func decide(ctx context.Context, tx *txn.Tx, d *decision) (policy.Verdict, error) {
	row, err := sqlLockApproval(tx.Community, d.ref, tx.Actor).One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return noApproval, nil
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read approval: %w", err)
	case !row.Approver.Allows(tx.Actor, row.Role), row.Approver.Group() != "" && !row.InGroup:
		return policy.Restricted("not the designated approver for this request").WithCode(errcode.ApproverRequired), nil
	case row.Status != api.StatusPending:
		return policy.Invalid("approval already " + string(row.Status)).WithCode(errcode.AlreadyDecided), nil
	case row.IsExcluded && d.outcome == api.StatusGranted: // denying it withdraws the request
		return policy.Restricted("you started this run, so someone else must approve it").
			WithCode(errcode.SelfApproval), nil
	}
	d.object = audit.Object{Type: "workflow_run", ID: row.RunID}.In(row.H)
	return policy.Response(map[string]any{"status": d.outcome, "run_id": row.RunID}),
		tx.Run(ctx, "record decision", sqlDecide(decideArgs{
			Ref: d.ref, Outcome: d.outcome, Actor: tx.Actor, Content: tx.Event.Content,
		}))
}
