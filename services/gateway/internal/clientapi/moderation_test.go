package clientapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestModerationLists_ServeModeratorsOnly(t *testing.T) {
	gw := gatewaytest.New(t)
	const reports = "/moderation/reports"
	status, response := gw.Get("alice", reports+"?status=open&limit=7", reports+"?status=open&limit=7")
	require.Equal(t, http.StatusOK, status, response)
	zero := strings.Repeat("0", 64)
	common := `"id":"` + zero + `","report_event_id":"` + zero + `","reporter_pubkey":"` + zero + `",
		"note":"why","action_id":null,"created_at":"1970-01-01T00:00:00Z"`
	require.JSONEq(t, `[
		{`+common+`,"target_kind":"event","target":"bb","channel_id":"hall","report_type":"spam",
			"status":"open","resolved_by":null,"resolved_at":null},
		{`+common+`,"target_kind":"pubkey","target":"aa","channel_id":null,"report_type":"other",
			"status":"escalated","action":"escalate","resolved_by":"01","resolved_at":"1970-01-01T00:00:07Z"}]`, response)
	requests := gatewaytest.Receive(t, gw.ModerationLists.ReportRequests)
	require.EqualValues(t, 7, requests.GetLimit())
	require.Equal(t, searchv1.ReportStatus_REPORT_STATUS_OPEN, requests.GetStatus())
	_, response = gw.Get("alice", "/moderation/audit", "/moderation/audit")
	require.JSONEq(t, `[]`, response)
	_, response = gw.Get("alice", "/moderation/restricted", "/moderation/restricted")
	require.JSONEq(t, `[
		{"pubkey":"02","banned":true,"ban_expires_at":null,"ban_reason":null,"muted_until":null,"mute_reason":null,
			"actor_pubkey":"01","updated_at":"1970-01-01T00:00:07Z"},
		{"pubkey":"03","banned":false,"ban_expires_at":null,"ban_reason":null,"muted_until":"1970-01-01T00:00:09Z",
			"mute_reason":"loud","actor_pubkey":"01","updated_at":"1970-01-01T00:00:07Z"}]`, response)

	status, response = gw.Get("bob", "/moderation/audit", "/moderation/audit")
	require.Equal(t, http.StatusForbidden, status)
	require.JSONEq(t, `{"error":"restricted: moderator access required"}`, response)
	for query, want := range map[string]string{
		"?limit=0":      `{"error":"limit must be 1 to 500"}`,
		"?limit=501":    `{"error":"limit must be 1 to 500"}`,
		"?limit=x":      `{"error":"limit must be 1 to 500"}`,
		"?status=known": `{"error":"status must be open, resolved, dismissed or escalated"}`,
		"?%zz":          `{"error":"malformed query"}`,
	} {
		status, response = gw.Get("alice", reports+query, reports+query)
		require.Equal(t, http.StatusBadRequest, status, query)
		require.JSONEq(t, want, response)
	}
	status, _ = gw.Get("alice", reports+"?limit=7", reports)
	require.Equal(t, http.StatusUnauthorized, status, "the token must cover the query string")
	status, header, _ := gw.Request(http.MethodPost, gatewaytest.OpenHost, reports, nil)
	require.Equal(t, http.StatusMethodNotAllowed, status)
	require.Equal(t, "GET, HEAD, OPTIONS", header.Get("Allow"))
}
