package moderation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlReport = stmt.Query2[tenant.ID, nostr.ID, commitlog.JSON](`
SELECT e.body FROM ingest.events e
WHERE e.community_id = $1 AND e.id = $2 AND e.kind = 1984 AND ` + access.Live("$1", "e", access.DatabaseTime))

// sqlDefaultTimeout returns the end of the user's active timeout, or else 24 hours from now. The buzz
// CLI cannot put an expiration on a resolution, and imposes the timeout separately.
var sqlDefaultTimeout = stmt.Query2[tenant.ID, []byte, int64](`
SELECT extract(epoch FROM coalesce(max(expires_at), now() + interval '24 hours'))::bigint
FROM ingest.timeouts WHERE community_id = $1 AND pubkey = $2 AND expires_at > now()`)

type decideReportArgs struct {
	Community tenant.ID
	Report    nostr.ID
	Status    ReportStatus
	Action    ReportAction
	Actor     nostr.PubKey
}

// sqlDecideReport replaces an earlier decision.
var sqlDecideReport = stmt.Exec[decideReportArgs](`
INSERT INTO ingest.report_decisions (community_id, report_id, status, action, decided_by) VALUES (@community, @report,
    @status, @action, @actor)
ON CONFLICT (community_id, report_id) DO UPDATE
SET status = excluded.status, action = excluded.action, decided_by = excluded.decided_by,
    decided_at = excluded.decided_at`)

// sqlDecideReports closes all reports filed so far about one event.
var sqlDecideReports = stmt.Exec3[tenant.ID, nostr.ID, nostr.PubKey](`
INSERT INTO ingest.decided_reports (community_id, target_id, decided_by) VALUES ($1, $2, $3)
ON CONFLICT (community_id, target_id) DO UPDATE SET decided_by = excluded.decided_by, decided_at = excluded.decided_at`)

// ReportStatus is the outcome of a report.
type ReportStatus string

// Report statuses. An escalated report still awaits a decision.
const (
	ReportResolved  ReportStatus = "resolved"
	ReportDismissed ReportStatus = "dismissed"
	ReportEscalated ReportStatus = "escalated"
)

// ReportAction is the action taken against a reported event or its author.
type ReportAction string

// Report actions.
const (
	ReportDelete   ReportAction = "delete"
	ReportKick     ReportAction = "kick"
	ReportBan      ReportAction = "ban"
	ReportTimeout  ReportAction = "timeout"
	ReportDismiss  ReportAction = "dismiss"
	ReportEscalate ReportAction = "escalate"
)

var (
	// ReportNotFound rejects a decision on an unknown report.
	ReportNotFound = policy.Invalid("report not found")
	// ReportHasNoEvent rejects the delete action for a report that references no event or blob.
	ReportHasNoEvent = policy.Invalid("the report does not reference an event")
	// ReportHasNoUser rejects a sanction for a report that identifies no user.
	ReportHasNoUser = policy.Invalid("the report does not identify a user")
	// ReportAuthorUnknown rejects a sanction for a report about an event that the relay cannot attribute.
	ReportAuthorUnknown = policy.Invalid("the reported event was not found, so its author is unknown; " +
		"dismiss the report, and sanction the person directly if you know who it was").WithCode(errcode.AuthorUnknown)
	// ReportUploaderUnknown rejects a sanction for a report about files that its user is not known to have uploaded.
	ReportUploaderUnknown = policy.Invalid("the reported file was not found among that person's uploads; " +
		"dismiss the report, and sanction the person directly if you know who it was").WithCode(errcode.AuthorUnknown)
)

// ResolveReport is the payload of kind 9044, which decides a report (NIP-56) and applies the
// action.
type ResolveReport struct {
	Report nostr.ID
	Status ReportStatus
	Action ReportAction
	Reason string
	// Until is the expiration of a ban or timeout in Unix seconds, or 0 if the command has none.
	Until int64
}

var resolveReportHandler = command.Handler[*ResolveReport]{
	Kind:    nostr.KindResolveReport,
	Rules:   policy.CommandRules{AllowTimedOut: true, EmitBytes: policy.MaxEmitBytes},
	Parse:   parseResolveReport,
	Execute: resolveReport,
	Action:  audit.ReportResolved,
	Object: func(_ *txn.Tx, r *ResolveReport) audit.Object {
		return audit.Event(r.Report).With("status", string(r.Status)).With("action", string(r.Action))
	},
}

func parseResolveReport(ve *policy.ValidatedEvent) (*ResolveReport, policy.Verdict) {
	text, _ := ve.Event.Tags.First("report")
	report, err := nostr.ParseID(text)
	if err != nil {
		return nil, policy.Invalid("missing or invalid report tag")
	}
	reason, v := parseReason(ve)
	if !v.Accepted() {
		return nil, v
	}
	r := &ResolveReport{Report: report, Reason: reason}
	status, _ := ve.Event.Tags.First("status")
	if r.Status = ReportStatus(status); r.Status != ReportResolved && r.Status != ReportDismissed {
		return nil, policy.Invalid("status must be resolved or dismissed")
	}
	action, _ := ve.Event.Tags.First("action")
	r.Action = ReportAction(action)
	switch {
	case !slices.Contains([]ReportAction{
		ReportDelete, ReportKick, ReportBan, ReportTimeout, ReportDismiss, ReportEscalate,
	}, r.Action):
		return nil, policy.Invalid("action must be delete, kick, ban, timeout, dismiss or escalate")
	case r.Status == ReportDismissed && r.Action != ReportDismiss:
		return nil, policy.Invalid("status dismissed requires action dismiss")
	case r.Action == ReportTimeout && ve.ExpiresAt != 0:
		r.Until, v = parseTimeoutEnd(ve)
	case r.Action == ReportBan:
		r.Until, v = command.ParseExpiration(ve)
	case r.Action == ReportEscalate:
		r.Status = ReportEscalated
	}
	return r, v
}

func resolveReport(ctx context.Context, tx *txn.Tx, r *ResolveReport) (policy.Verdict, error) {
	actor, err := tx.ActorRole(ctx, stepup.Dismissal) // any other action is checked for itself
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case !actor.Moderates():
		return ModeratorsOnly, nil
	}
	target, found, err := readReportTarget(ctx, tx, r.Report)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case !found:
		return ReportNotFound, nil
	}
	if r.Action == ReportTimeout && r.Until == 0 && target.pubkey != nil {
		r = new(*r) // the payload is reused if the transaction is retried
		if err := sqlDefaultTimeout(tx.Community, target.pubkey[:]).Scan(ctx, tx.Conn, &r.Until); err != nil {
			return policy.Verdict{}, fmt.Errorf("read timeout: %w", err)
		}
	}
	verdict, err := applyReportAction(ctx, tx, r, target)
	if err != nil || !verdict.Accepted() {
		return verdict, err
	}
	args := decideReportArgs{
		Community: tx.Community, Report: r.Report, Status: r.Status, Action: r.Action, Actor: tx.Actor,
	}
	if _, err := sqlDecideReport(args).Exec(ctx, tx.Conn); err != nil {
		return policy.Verdict{}, fmt.Errorf("store report decision: %w", err)
	}
	if target.event != nil && r.Status != ReportEscalated {
		if _, err := sqlDecideReports(tx.Community, *target.event, tx.Actor).Exec(ctx, tx.Conn); err != nil {
			return policy.Verdict{}, fmt.Errorf("close reports: %w", err)
		}
	}
	entry := modlog.Entry{Action: string(r.Action), Report: r.Report[:], Reason: r.Reason, Until: r.Until}
	if target.event != nil {
		entry.Event = target.event[:]
	}
	if target.pubkey != nil {
		entry.PubKey = target.pubkey[:]
	}
	return verdict, modlog.Append(ctx, tx, entry)
}

// applyReportAction applies the action and audits it separately, so that a search of the audit log
// by user or event finds it.
func applyReportAction(ctx context.Context, tx *txn.Tx, r *ResolveReport, target reportTarget) (policy.Verdict, error) {
	switch r.Action {
	case ReportDelete:
		return removeReported(ctx, tx, target, r.Reason)
	case ReportDismiss, ReportEscalate:
		return policy.Verdict{}, nil
	case ReportKick, ReportBan, ReportTimeout:
	}
	switch {
	case target.pubkey == nil && target.event != nil:
		return ReportAuthorUnknown, nil
	case target.pubkey == nil && len(target.blobs) > 0:
		return ReportUploaderUnknown, nil
	case target.pubkey == nil:
		return ReportHasNoUser, nil
	}
	user, err := tx.CurrentKey(ctx, *target.pubkey)
	if err != nil {
		return policy.Verdict{}, err
	}
	s := &Sanction{Target: user, Reason: r.Reason, Until: r.Until}
	switch r.Action {
	case ReportKick:
		if v, err := authorizeWithAgents(ctx, tx, s.Target, stepup.None); err != nil || !v.Accepted() {
			return v, err
		}
		tx.Audit(audit.MemberRemoved, sanctionObject(tx, s))
		admittedBy, err := membership.Kick(ctx, tx, s.Target)
		return membership.KickResponse(admittedBy), err
	case ReportTimeout:
		if v, err := s.authorize(ctx, tx, sqlLongerTimeout); err != nil || !v.Accepted() {
			return v, err
		}
		tx.Audit(audit.UserTimedOut, sanctionObject(tx, s))
		return policy.Verdict{}, timeOut(ctx, tx, s)
	case ReportBan:
		if v, err := s.authorize(ctx, tx, sqlLongerBan); err != nil || !v.Accepted() {
			return v, err
		}
		tx.Audit(audit.UserBanned, sanctionObject(tx, s))
		return policy.Verdict{}, ban(ctx, tx, s)
	case ReportDelete, ReportDismiss, ReportEscalate:
	}
	return policy.Verdict{}, fmt.Errorf("apply the action %q to a user", r.Action)
}

// sqlBlockBlob affects no row unless moderator $3 may act on the blob.
var sqlBlockBlob = stmt.Exec3[tenant.ID, []byte, nostr.PubKey](`
SELECT media.block_blob($1, $2, $3) FROM media.blob_ages
WHERE community_id = $1 AND sha256 = $2 AND ` + access.ModeratedFile("$1", "$2", "$3"))

// removeReported hides the reported event, and those of the reported blobs that the moderator may act on.
func removeReported(ctx context.Context, tx *txn.Tx, target reportTarget, reason string) (policy.Verdict, error) {
	verdict := TargetNotFound
	switch {
	case target.event != nil:
		var err error
		change := &changeTx{Tx: tx, reason: reason}
		if verdict, err = banEvent(ctx, change, *target.event); err != nil || !verdict.Accepted() {
			return verdict, err
		}
		tx.Audit(audit.EventBanned, audit.Event(*target.event).In(change.channel))
	case len(target.blobs) == 0:
		return ReportHasNoEvent, nil
	}
	for _, hash := range target.blobs {
		tag, err := sqlBlockBlob(tx.Community, hash[:], tx.Actor).Exec(ctx, tx.Conn)
		if err != nil {
			return policy.Verdict{}, fmt.Errorf("block blob: %w", err)
		}
		if tag.RowsAffected() > 0 {
			verdict = policy.Verdict{}
			tx.Audit(audit.BlobBlocked, audit.Object{Type: "blob", ID: hash.AuditID()})
		}
	}
	return verdict, nil
}

// reportTarget is the reported event, user and blobs (BUD-09). Each may be nil.
type reportTarget struct {
	event  *nostr.ID
	pubkey *nostr.PubKey
	blobs  []blossom.Hash
}

// sqlUploaded reports whether user @user has uploaded blob @hash, if moderator @moderator may act on it.
var sqlUploaded = stmt.Query[uploadedArgs, bool](`
SELECT ` + access.UploadedFile("@community", "@hash", "@user") + `
    AND ` + access.ModeratedFile("@community", "@hash", "@moderator"))

type uploadedArgs struct {
	Community       tenant.ID
	Hash            []byte
	User, Moderator nostr.PubKey
}

// checkUploader forgets the user unless they have uploaded all of the blobs. A reporter could otherwise add one of a
// bystander's files to the offending one.
func (t *reportTarget) checkUploader(ctx context.Context, tx *txn.Tx) error {
	for i := 0; i < len(t.blobs) && t.pubkey != nil; i++ {
		args := uploadedArgs{Community: tx.Community, Hash: t.blobs[i][:], User: *t.pubkey, Moderator: tx.Actor}
		switch uploaded, err := sqlUploaded(args).One(ctx, tx.Conn); {
		case err != nil:
			return fmt.Errorf("read upload: %w", err)
		case !uploaded:
			t.pubkey = nil
		}
	}
	return nil
}

// readReportTarget looks up a report. Only the reporter vouches for the p tag, so the user of a report about an
// event is that event's author. There is none unless the event is still stored, and the moderator may act on it.
// The user of a report about blobs must have uploaded them.
func readReportTarget(ctx context.Context, tx *txn.Tx, report nostr.ID) (target reportTarget, found bool, err error) {
	var raw commitlog.JSON
	switch err := sqlReport(tx.Community, report).Scan(ctx, tx.Conn, &raw); {
	case errors.Is(err, pgx.ErrNoRows):
		return target, false, nil
	case err != nil:
		return target, false, fmt.Errorf("read report: %w", err)
	}
	ev, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil {
		return target, false, fmt.Errorf("decode report: %w", err)
	}
	if text, ok := ev.Tags.First("p"); ok {
		if key, err := nostr.ParsePubKey(text); err == nil {
			target.pubkey = &key
		}
	}
	for tag := range ev.Tags.All("x") {
		if hash, err := blossom.ParseHash(tag.Value()); err == nil {
			target.blobs = append(target.blobs, hash)
		}
	}
	text, _ := ev.Tags.First("e")
	id, err := nostr.ParseID(text)
	if err != nil { // the report references no event
		err = target.checkUploader(ctx, tx)
		return target, true, err
	}
	target.event = &id
	target.pubkey = nil
	row, reported, err := readTarget(ctx, tx, id)
	if err != nil {
		return target, false, err
	}
	if reported != nil {
		target.pubkey = &reported.PubKey
	}
	// A report about an event must not trick a moderator into removing unrelated blobs.
	target.blobs = slices.DeleteFunc(target.blobs, func(hash blossom.Hash) bool {
		return !bytes.Contains(row.Body, []byte(hash.String()))
	})
	return target, true, nil
}
