package httpapi

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/fault"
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

// report is a NIP-56 report and its resolution. All times in this file are Unix seconds.
type report struct {
	Event     json.RawMessage `json:"event"`
	Status    string          `json:"status"`
	Action    string          `json:"action,omitempty"`
	DecidedBy string          `json:"decided_by,omitempty"`
	DecidedAt int64           `json:"decided_at,omitempty"`
}

// action is an entry of the moderation log.
type action struct {
	Action    string `json:"action"`
	Actor     string `json:"actor"`
	CommandID string `json:"command_id,omitempty"`
	PubKey    string `json:"pubkey,omitempty"`
	EventID   string `json:"event_id,omitempty"`
	ReportID  string `json:"report_id,omitempty"`
	Subject   string `json:"subject,omitempty"`
	Reason    string `json:"reason,omitempty"`
	ExpiresAt int64  `json:"expires_at,omitempty"`
	DecidedAt int64  `json:"decided_at"`
}

// restriction is a ban or a timeout.
type restriction struct {
	PubKey      string `json:"pubkey"`
	Restriction string `json:"restriction"`
	Reason      string `json:"reason,omitempty"`
	DecidedBy   string `json:"decided_by"`
	DecidedAt   int64  `json:"decided_at"`
	ExpiresAt   int64  `json:"expires_at,omitempty"`
}

// Reports serves {"reports": [...]} to moderators, newest first and optionally filtered by status.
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
			list[i] = report{
				Event: e.GetEvent(), Action: e.GetAction(), DecidedBy: hex.EncodeToString(e.GetDecidedBy()),
				DecidedAt: e.GetDecideTime().GetSeconds(),
			}
			for name, status := range reportStatuses {
				if status == e.GetStatus() {
					list[i].Status = name
				}
			}
		}
		return struct {
			Reports []report `json:"reports"`
		}{list}, nil
	})
}

// Audit serves the moderation log as {"actions": [...]}, newest first.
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
				Action: e.GetAction(), Actor: hex.EncodeToString(e.GetActor()), CommandID: hex.EncodeToString(e.GetCommandId()),
				PubKey: hex.EncodeToString(e.GetPubkey()), EventID: hex.EncodeToString(e.GetEventId()),
				ReportID: hex.EncodeToString(e.GetReportId()), Subject: e.GetSubject(), Reason: e.GetReason(),
				ExpiresAt: e.GetExpireTime().GetSeconds(), DecidedAt: e.GetDecideTime().GetSeconds(),
			}
		}
		return struct {
			Actions []action `json:"actions"`
		}{list}, nil
	})
}

// Restricted serves the active bans and timeouts as {"restricted": [...]}, newest first.
func (a *API) Restricted(w http.ResponseWriter, r *http.Request) {
	a.list(w, r, func(ctx context.Context, req request, _ url.Values, limit uint32) (any, error) {
		resp, err := a.ModerationLists.ListRestrictions(ctx,
			&searchv1.ListRestrictionsRequest{Community: req.community.ID, Actor: req.PubKey[:], Limit: limit})
		if err != nil {
			return nil, err
		}
		list := make([]restriction, len(resp.GetRestrictions()))
		for i, e := range resp.GetRestrictions() {
			list[i] = restriction{
				PubKey: hex.EncodeToString(e.GetPubkey()), Restriction: "timeout", Reason: e.GetReason(),
				DecidedBy: hex.EncodeToString(e.GetDecidedBy()), DecidedAt: e.GetDecideTime().GetSeconds(),
				ExpiresAt: e.GetExpireTime().GetSeconds(),
			}
			if e.GetBanned() {
				list[i].Restriction = "ban"
			}
		}
		return struct {
			Restricted []restriction `json:"restricted"`
		}{list}, nil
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
