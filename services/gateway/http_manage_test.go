package gateway_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// manage calls the management API (NIP-86) as alice.
func manage(gw *gatewaytest.Harness, body string) (status int, response string) {
	gw.TB.Helper()
	header := gatewaytest.Token(gw.TB, "alice", "/", body)
	header.Set("Content-Type", "application/nostr+json+rpc; charset=utf-8")
	status, _, response = gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/", header, body)
	return status, response
}

func TestManage_PassesCallsToIngestAndSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner := nostrtest.PubKey("bob")
		gw := gatewaytest.New(t, gatewaytest.WithHTTPBackend(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			c := httpapi.CallerFrom(r.Context())
			httpapi.WriteJSON(w, http.StatusOK, map[string]any{
				"result": []any{r.Method + " " + r.URL.Path, string(body), c.Community, c.PubKey, c.IP}, "admitted_by": owner,
			})
		}))
		expect := func(body, route, forwarded string) {
			t.Helper()
			status, response := manage(gw, body)
			require.Equal(t, http.StatusOK, status, response)
			require.JSONEq(t, fmt.Sprintf(`{"result":[%q,%q,%d,"%s","127.0.0.1"],"admitted_by":"%s"}`,
				route, forwarded, gatewaytest.OpenCommunity, nostrtest.PubKey("alice"), owner), response)
		}
		for _, method := range api.ManagementChanges() {
			body := `{"method":"` + method + `","params":[1]}`
			expect(body, "POST /internal/management", body)
		}
		for _, method := range api.ManagementLists() {
			expect(`{"method":"`+method+`","params":[]}`, "GET /internal/management/"+method, "")
		}
	})
}

func TestManage_ListsSupportedMethods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		status, response := manage(gw, `{"method":"supportedmethods","params":[]}`)
		require.Equal(t, http.StatusOK, status)
		var got struct{ Result []string }
		require.NoError(t, json.Unmarshal([]byte(response), &got))
		require.Subset(t, got.Result, []string{"banpubkey", "unbanpubkey", "listblockedips", "changerelayicon"})
		require.NotContains(t, got.Result, "supportedmethods", "NIP-86 lists only the other methods")
		require.NotContains(t, got.Result, "createrole")
	})
}

func TestManage_RejectsBadRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithHTTPBackend(func(w http.ResponseWriter, _ *http.Request) {
			httpapi.Fail(w, fault.New(fault.Restricted, "only moderators").WithCode(errcode.ModeratorRequired))
		}))
		status, response := manage(gw, `[]`)
		require.Equal(t, http.StatusBadRequest, status)
		require.Contains(t, response, "an object with a method")
		status, response = manage(gw, `{"method":"banpubkey"}`)
		require.Equal(t, http.StatusForbidden, status)
		require.JSONEq(t, `{"code":"moderator_required","error":"only moderators"}`, response)

		header := http.Header{"Content-Type": {"application/nostr+json+rpc"}}
		status, _, response = gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/", header,
			`{"method":"supportedmethods","params":[]}`)
		require.Equal(t, http.StatusUnauthorized, status)
		require.Contains(t, response, "NIP-98")
		status, _ = manage(gw, `{"method":"`+strings.Repeat("x", 40_000)+`"}`)
		require.Equal(t, http.StatusRequestEntityTooLarge, status)
	})
}
