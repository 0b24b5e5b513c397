package clientapi_test

import (
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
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

func TestManage_ForwardsChangesToIngest(t *testing.T) {
	gw := gatewaytest.New(t)
	alice := nostrtest.PubKey("alice")
	id := strings.Repeat("ab", 32)
	raw, err := hex.DecodeString(id)
	require.NoError(t, err)
	for _, tt := range []struct {
		body string
		want *ingestv1.ModerateRequest
	}{
		{
			`{"method":"banpubkey","params":["` + id + `","spam"]}`,
			&ingestv1.ModerateRequest{Reason: "spam", Change: &ingestv1.ModerateRequest_BanPubkey{BanPubkey: raw}},
		},
		{
			`{"method":"unbanpubkey","params":["` + id + `"]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_UnbanPubkey{UnbanPubkey: raw}},
		},
		{
			`{"method":"allowpubkey","params":["` + id + `",null]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_AllowPubkey{AllowPubkey: raw}},
		},
		{
			`{"method":"unallowpubkey","params":["` + id + `"]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_UnallowPubkey{UnallowPubkey: raw}},
		},
		{
			`{"method":"assignrole","params":["` + id + `","guest","contractor"]}`,
			&ingestv1.ModerateRequest{Reason: "contractor", Change: &ingestv1.ModerateRequest_AssignRole{
				AssignRole: &ingestv1.RoleAssignment{Pubkey: raw, Role: "guest"},
			}},
		},
		{
			`{"method":"banevent","params":["` + id + `","off"]}`,
			&ingestv1.ModerateRequest{Reason: "off", Change: &ingestv1.ModerateRequest_BanEvent{BanEvent: raw}},
		},
		{
			`{"method":"allowevent","params":["` + id + `"]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_AllowEvent{AllowEvent: raw}},
		},
		{
			`{"method":"allowkind","params":[1]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_AllowKind{AllowKind: 1}},
		},
		{
			`{"method":"disallowkind","params":[65535]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_DisallowKind{DisallowKind: 65535}},
		},
		{
			`{"method":"blockip","params":["192.0.2.7","rude"]}`,
			&ingestv1.ModerateRequest{Reason: "rude", Change: &ingestv1.ModerateRequest_BlockIp{BlockIp: "192.0.2.7"}},
		},
		{
			`{"method":"unblockip","params":["2001:db8::/32"]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_UnblockIp{UnblockIp: "2001:db8::/32"}},
		},
		{
			`{"method":"changerelayname","params":["Bees"]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_Name{Name: "Bees"}},
		},
		{
			`{"method":"changerelaydescription","params":[""]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_Description{}},
		},
		{
			`{"method":"changerelayicon","params":["https://x/i.png"]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_Icon{Icon: "https://x/i.png"}},
		},
		{
			`{"method":"changerelayminpow","params":[20]}`,
			&ingestv1.ModerateRequest{Change: &ingestv1.ModerateRequest_MinPow{MinPow: 20}},
		},
	} {
		status, response := manage(gw, tt.body)
		require.Equal(t, http.StatusOK, status, "%s: %s", tt.body, response)
		require.JSONEq(t, `{"result":true}`, response)
		got := gw.Tokens.TakeChanges()
		require.Len(t, got, 1)
		require.EqualValues(t, gatewaytest.OpenCommunity, got[0].GetCommunity())
		require.Equal(t, alice[:], got[0].GetActor())
		require.Equal(t, tt.want.GetReason(), got[0].GetReason(), tt.body)
		require.Equal(t, tt.want.GetChange(), got[0].GetChange(), tt.body)
	}
}

func TestManage_ReportsOwnerOfRemovedAgent(t *testing.T) {
	gw := gatewaytest.New(t)
	owner := nostrtest.PubKey("bob")
	gw.Tokens.AdmittedBy = owner[:]
	status, response := manage(gw, `{"method":"unallowpubkey","params":["`+strings.Repeat("ab", 32)+`"]}`)
	require.Equal(t, http.StatusOK, status)
	require.JSONEq(t, `{"result":true,"admitted_by":"`+owner.String()+`"}`, response)
}

func TestManage_RendersLists(t *testing.T) {
	gw := gatewaytest.New(t)
	status, response := manage(gw, `{"method":"listbannedpubkeys","params":[]}`)
	require.Equal(t, http.StatusForbidden, status)
	require.JSONEq(t, `{"error":"not allowed"}`, response)

	alice := nostrtest.PubKey("alice")
	gw.Search.WithLock(func() {
		gw.Search.OnList = func(r *searchv1.ListModerationRequest) []*searchv1.ModerationEntry {
			if r.GetCommunity() != gatewaytest.OpenCommunity || string(r.GetActor()) != string(alice[:]) {
				return nil
			}
			switch r.GetList() {
			case searchv1.ModerationList_MODERATION_LIST_ALLOWED_KINDS:
				return []*searchv1.ModerationEntry{{Value: "1"}, {Value: "30023"}}
			case searchv1.ModerationList_MODERATION_LIST_REPORTED_EVENTS:
				return nil
			default:
				return []*searchv1.ModerationEntry{{Value: r.GetList().String(), Reason: "why"}, {Value: "x"}}
			}
		}
	})
	for method, want := range map[string]string{
		"listbannedpubkeys":           `[{"pubkey":"MODERATION_LIST_BANNED_PUBKEYS","reason":"why"},{"pubkey":"x"}]`,
		"listallowedpubkeys":          `[{"pubkey":"MODERATION_LIST_ALLOWED_PUBKEYS","reason":"why"},{"pubkey":"x"}]`,
		"listbannedevents":            `[{"id":"MODERATION_LIST_BANNED_EVENTS","reason":"why"},{"id":"x"}]`,
		"listeventsneedingmoderation": `[]`,
		"listblockedips":              `[{"ip":"MODERATION_LIST_BLOCKED_IPS","reason":"why"},{"ip":"x"}]`,
		"listallowedkinds":            `[1,30023]`,
	} {
		status, response := manage(gw, `{"method":"`+method+`","params":[]}`)
		require.Equal(t, http.StatusOK, status, response)
		require.JSONEq(t, `{"result":`+want+`}`, response, method)
	}
}

func TestManage_ListsSupportedMethods(t *testing.T) {
	gw := gatewaytest.New(t)
	status, response := manage(gw, `{"method":"supportedmethods","params":[]}`)
	require.Equal(t, http.StatusOK, status)
	var got struct{ Result []string }
	require.NoError(t, json.Unmarshal([]byte(response), &got))
	require.Subset(t, got.Result, []string{"banpubkey", "unbanpubkey", "listblockedips", "changerelayicon"})
	require.NotContains(t, got.Result, "supportedmethods", "NIP-86 lists only the other methods")
	require.NotContains(t, got.Result, "createrole")
}

func TestManage_RejectsBadRequests(t *testing.T) {
	gw := gatewaytest.New(t)
	id := strings.Repeat("ab", 32)
	for body, part := range map[string]string{
		`[]`:                                     "an object with a method",
		`{"method":"createrole","params":[1]}`:   "unknown method",
		`{"method":"banpubkey"}`:                 "requires a parameter",
		`{"method":"banpubkey","params":[7]}`:    "must be a string",
		`{"method":"banpubkey","params":[null]}`: "must be a string",
		`{"method":"banpubkey","params":["` + strings.ToUpper(id) + `"]}`: "hexadecimal",
		`{"method":"banpubkey","params":["` + id + `",7]}`:                "must be a string",
		`{"method":"assignrole","params":["` + id + `"]}`:                 "requires a key and a role",
		`{"method":"assignrole","params":["` + id + `",7]}`:               "must be a string",
		`{"method":"allowkind","params":["1"]}`:                           "a kind must be a number",
		`{"method":"allowkind","params":[65536]}`:                         "from 0 to 65535",
		`{"method":"allowkind","params":[-1]}`:                            "from 0 to 65535",
		`{"method":"changerelayminpow","params":[65]}`:                    "from 0 to 64",
		`{"method":"blockip","params":["127.0.0.0/8"]}`:                   "your own address",
		`{"method":"blockip","params":["300.1.1.1"]}`:                     "an IP address or network",
		`{"method":"blockip","params":["fe80::1%eth0"]}`:                  "an IP address or network",
	} {
		status, response := manage(gw, body)
		require.Equal(t, http.StatusBadRequest, status, body)
		require.Contains(t, response, part, body)
	}
	require.Empty(t, gw.Tokens.TakeChanges())

	gw.Tokens.WithLock(func() {
		gw.Tokens.Err = fault.New(fault.Restricted, "only owners and admins may moderate")
	})
	status, response := manage(gw, `{"method":"banpubkey","params":["`+id+`"]}`)
	require.Equal(t, http.StatusForbidden, status)
	require.JSONEq(t, `{"error":"only owners and admins may moderate"}`, response)

	header := http.Header{"Content-Type": {"application/nostr+json+rpc"}}
	status, _, response = gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/", header,
		`{"method":"supportedmethods","params":[]}`)
	require.Equal(t, http.StatusUnauthorized, status)
	require.Contains(t, response, "NIP-98")
	status, _ = manage(gw, `{"method":"`+strings.Repeat("x", 40_000)+`"}`)
	require.Equal(t, http.StatusRequestEntityTooLarge, status)
}
