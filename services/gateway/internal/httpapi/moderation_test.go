package httpapi_test

import (
	"net/http"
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
	require.JSONEq(t, `{"reports":[
		{"event":{"id":"1"},"status":"open"},
		{"event":{"id":"2"},"status":"escalated","action":"escalate","decided_by":"01","decided_at":7}]}`, response)
	requests := gatewaytest.Receive(t, gw.ModerationLists.ReportRequests)
	require.EqualValues(t, 7, requests.GetLimit())
	require.Equal(t, searchv1.ReportStatus_REPORT_STATUS_OPEN, requests.GetStatus())
	_, response = gw.Get("alice", "/moderation/audit", "/moderation/audit")
	require.JSONEq(t, `{"actions":[]}`, response)
	_, response = gw.Get("alice", "/moderation/restricted", "/moderation/restricted")
	require.JSONEq(t, `{"restricted":[
		{"pubkey":"02","restriction":"ban","decided_by":"01","decided_at":7},
		{"pubkey":"03","restriction":"timeout","reason":"loud","decided_by":"01","decided_at":7,"expires_at":9}]}`, response)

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
