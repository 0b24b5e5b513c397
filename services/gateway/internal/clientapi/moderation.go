package clientapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/tenant"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// defaultListLimit is the default of the limit parameter.
const defaultListLimit = 100

// reportStatuses holds the values of the status parameter.
var reportStatuses = map[string]searchv1.ReportStatus{
	"":          searchv1.ReportStatus_REPORT_STATUS_UNSPECIFIED,
	"open":      searchv1.ReportStatus_REPORT_STATUS_OPEN,
	"resolved":  searchv1.ReportStatus_REPORT_STATUS_RESOLVED,
	"dismissed": searchv1.ReportStatus_REPORT_STATUS_DISMISSED,
	"escalated": searchv1.ReportStatus_REPORT_STATUS_ESCALATED,
}

// nullable is a string that is encoded as JSON null if it is empty.
type nullable string

func (n nullable) MarshalJSON() ([]byte, error) {
	if n == "" {
		return []byte("null"), nil
	}
	return json.Marshal(string(n))
}

func hexOrNull(b []byte) nullable { return nullable(hex.EncodeToString(b)) }

func timeOrNull(t *timestamppb.Timestamp) nullable {
	if t == nil {
		return ""
	}
	return nullable(t.AsTime().Format(time.RFC3339))
}

// report is a NIP-56 report and its resolution. Buzz's clients define the JSON in this file, except
// for the fields tagged omitempty.
type report struct {
	ID         string   `json:"id"`
	EventID    string   `json:"report_event_id"`
	Reporter   string   `json:"reporter_pubkey"`
	TargetKind string   `json:"target_kind"`
	Target     string   `json:"target"`
	Channel    nullable `json:"channel_id"`
	Type       string   `json:"report_type"`
	Note       nullable `json:"note"`
	Status     string   `json:"status"`
	ResolvedBy nullable `json:"resolved_by"`
	ResolvedAt nullable `json:"resolved_at"`
	ActionID   nullable `json:"action_id"` // always null; log entries refer to reports instead
	CreatedAt  nullable `json:"created_at"`
	Action     string   `json:"action,omitempty"`
}

func newReport(e *searchv1.ReportEntry) (report, error) {
	ev, err := wire.DecodeEvent(e.GetEvent(), wire.Limits{})
	if err != nil {
		return report{}, fault.Internal(err)
	}
	r := report{
		ID: ev.ID.String(), EventID: ev.ID.String(), Reporter: ev.PubKey.String(),
		TargetKind: "pubkey", Type: "other", Channel: nullable(e.GetChannel()), Note: nullable(ev.Content),
		Action: e.GetAction(), ResolvedBy: hexOrNull(e.GetDecidedBy()), ResolvedAt: timeOrNull(e.GetDecideTime()),
		CreatedAt: timeOrNull(timestamppb.New(time.Unix(ev.CreatedAt, 0))),
	}
	for name, status := range reportStatuses {
		if status == e.GetStatus() {
			r.Status = name
		}
	}
	// Later targets take precedence. An event comes last because kind 9044 acts on it.
	for _, target := range []struct{ tag, kind string }{{"p", "pubkey"}, {"x", "blob"}, {"e", "event"}} {
		for t := range ev.Tags.All(target.tag) {
			r.TargetKind = target.kind
			r.Target = t.Value()
			if len(t) > 2 && slices.Contains(reportTypes, t[2]) {
				r.Type = t[2]
			}
			break
		}
	}
	return r, nil
}

// reportTypes lists the report types that NIP-56 defines.
var reportTypes = []string{"nudity", "malware", "profanity", "illegal", "spam", "impersonation", "other"}

// action is an entry of the moderation log.
type action struct {
	ID        string   `json:"id"`
	Actor     nullable `json:"actor_pubkey"`
	Action    string   `json:"action"`
	PubKey    nullable `json:"target_pubkey"`
	EventID   nullable `json:"target_event_id"`
	Reason    nullable `json:"public_reason"`
	CreatedAt nullable `json:"created_at"`
	CommandID nullable `json:"command_id,omitempty"`
	ReportID  nullable `json:"report_id,omitempty"`
	Subject   string   `json:"subject,omitempty"`
	ExpiresAt nullable `json:"expires_at,omitempty"`

	// The log does not record these, so they are always null.
	Channel          nullable `json:"channel_id"`
	ReasonCode       nullable `json:"reason_code"`
	PrivateReason    nullable `json:"private_reason"`
	MatchedPrincipal nullable `json:"matched_principal"`
}

// actionID derives a stable ID for a log entry. The database key would reveal how active other
// communities are.
func actionID(e *searchv1.ActionEntry) string {
	sum := sha256.Sum256(fmt.Appendln(nil, e.GetDecideTime().AsTime(), e.GetAction(), e.GetCommandId(), e.GetPubkey(),
		e.GetEventId(), e.GetSubject()))
	return hex.EncodeToString(sum[:16])
}

// restriction holds one user's ban, timeout or both. Actor and UpdatedAt describe the newer one.
type restriction struct {
	PubKey       nullable `json:"pubkey"`
	Banned       bool     `json:"banned"`
	BanExpiresAt nullable `json:"ban_expires_at"`
	BanReason    nullable `json:"ban_reason"`
	MutedUntil   nullable `json:"muted_until"`
	MuteReason   nullable `json:"mute_reason"`
	Actor        nullable `json:"actor_pubkey"`
	UpdatedAt    nullable `json:"updated_at"`
}

// Reports serves an array of reports to moderators, newest first and optionally filtered by status.
func (a *API) Reports(w http.ResponseWriter, r *http.Request) {
	a.list(w, r, func(ctx context.Context, req request, params url.Values, limit uint32) (any, error) {
		status, known := reportStatuses[params.Get("status")]
		if !known {
			return nil, fault.New(fault.Invalid, "status must be open, resolved, dismissed or escalated")
		}
		resp, err := a.ModerationLists.ListReports(ctx, &searchv1.ListReportsRequest{
			Community: req.community.ID, Actor: req.PubKey[:], Limit: limit, Status: status,
		})
		if err != nil {
			return nil, err
		}
		list := make([]report, len(resp.GetReports()))
		for i, e := range resp.GetReports() {
			if list[i], err = newReport(e); err != nil {
				return nil, err
			}
		}
		return list, nil
	})
}

// Audit serves the moderation log as an array, newest first.
func (a *API) Audit(w http.ResponseWriter, r *http.Request) {
	a.list(w, r, func(ctx context.Context, req request, _ url.Values, limit uint32) (any, error) {
		resp, err := a.ModerationLists.ListActions(ctx,
			&searchv1.ListActionsRequest{Community: req.community.ID, Actor: req.PubKey[:], Limit: limit})
		if err != nil {
			return nil, err
		}
		list := make([]action, len(resp.GetActions()))
		for i, e := range resp.GetActions() {
			list[i] = action{
				ID: actionID(e), Action: e.GetAction(), Actor: hexOrNull(e.GetActor()), CommandID: hexOrNull(e.GetCommandId()),
				PubKey: hexOrNull(e.GetPubkey()), EventID: hexOrNull(e.GetEventId()),
				ReportID: hexOrNull(e.GetReportId()), Subject: e.GetSubject(), Reason: nullable(e.GetReason()),
				ExpiresAt: timeOrNull(e.GetExpireTime()), CreatedAt: timeOrNull(e.GetDecideTime()),
			}
		}
		return list, nil
	})
}

// Restricted serves the active bans and timeouts as an array, newest first.
func (a *API) Restricted(w http.ResponseWriter, r *http.Request) {
	a.list(w, r, func(ctx context.Context, req request, _ url.Values, limit uint32) (any, error) {
		resp, err := a.ModerationLists.ListRestrictions(ctx,
			&searchv1.ListRestrictionsRequest{Community: req.community.ID, Actor: req.PubKey[:], Limit: limit})
		if err != nil {
			return nil, err
		}
		list := []*restriction{}
		byKey := map[nullable]*restriction{}
		for _, e := range resp.GetRestrictions() {
			key := hexOrNull(e.GetPubkey())
			row := byKey[key]
			if row == nil {
				row = &restriction{PubKey: key, Actor: hexOrNull(e.GetDecidedBy()), UpdatedAt: timeOrNull(e.GetDecideTime())}
				list = append(list, row)
				byKey[key] = row
			}
			if e.GetBanned() {
				row.Banned = true
				row.BanReason = nullable(e.GetReason())
				row.BanExpiresAt = timeOrNull(e.GetExpireTime())
			} else {
				row.MuteReason = nullable(e.GetReason())
				row.MutedUntil = timeOrNull(e.GetExpireTime())
			}
		}
		return list, nil
	})
}

// list parses the query string of a moderation list and serves the result of read.
func (a *API) list(
	w http.ResponseWriter, r *http.Request,
	read func(ctx context.Context, req request, params url.Values, limit uint32) (any, error),
) {
	a.serve(w, r, a.members(0), func(ctx context.Context, req request) (any, error) {
		params, err := url.ParseQuery(r.URL.RawQuery)
		if err != nil {
			return nil, fault.Wrap(fault.Invalid, "malformed query", err)
		}
		limit := uint64(defaultListLimit)
		if text := params.Get("limit"); text != "" {
			if limit, err = strconv.ParseUint(text, 10, 32); err != nil || limit == 0 || limit > tenant.MaxModerationList {
				return nil, fault.New(fault.Invalid, "limit must be 1 to "+strconv.Itoa(tenant.MaxModerationList))
			}
		}
		result, err := read(ctx, req, params, uint32(limit))
		switch {
		case fault.ReasonOf(err) == fault.Restricted:
			return nil, fault.Wrap(fault.Restricted, "restricted: moderator access required", err)
		case err != nil:
			return nil, err
		}
		return result, nil
	})
}
