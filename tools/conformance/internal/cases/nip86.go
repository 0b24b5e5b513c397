package cases

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// callManagement sends a NIP-86 request with an optional Authorization header. It returns the HTTP
// status and reports whether the request was rejected.
func callManagement(t *suite.T, authorization string) (status int, rejected bool) {
	ctx, cancel := t.WithTimeout()
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, client.HTTPURL(t.Relay().URL),
		strings.NewReader(`{"method":"listbannedpubkeys","params":[]}`))
	t.Check(err == nil, "a request", "%v", err)
	req.Header.Set("Content-Type", "application/nostr+json+rpc")
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	resp, err := t.Relay().HTTP().Do(req)
	t.Check(err == nil, "an HTTP response", "%v", err)
	defer resp.Body.Close()
	var body struct {
		Error string `json:"error"`
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&body)
	return resp.StatusCode, resp.StatusCode >= http.StatusBadRequest || body.Error != ""
}

// tokenWithoutPayload returns a NIP-98 header that lacks the payload tag required by NIP-86.
func tokenWithoutPayload(t *suite.T, u *suite.User) string {
	e := u.Event(t.Now(), nostr.KindHTTPAuth, "", nostr.Tag{"u", client.HTTPURL(t.Relay().URL)},
		nostr.Tag{"method", http.MethodPost})
	return "Nostr " + base64.StdEncoding.EncodeToString(e.AppendJSON(nil))
}

// unauthorizedCase returns a case in which the relay must reject a management request.
func unauthorizedCase(id, title string, authorization func(t *suite.T) string) suite.Case {
	return suite.Case{
		ID: id, Required: true,
		Title: "a management call " + title + " is rejected",
		Run: func(t *suite.T) {
			status, rejected := callManagement(t, authorization(t))
			t.Check(rejected, "an error", "status %d", status)
		},
	}
}

var nip86 = []suite.Case{
	unauthorizedCase("no-authorization", "without Authorization", func(*suite.T) string { return "" }),
	unauthorizedCase("bad-authorization", "with a malformed Authorization header", func(*suite.T) string {
		return "Nostr bm90IGFuIGV2ZW50"
	}),
	unauthorizedCase("no-payload", "whose Authorization does not cover the body", func(t *suite.T) string {
		return tokenWithoutPayload(t, t.User())
	}),
	{
		ID:    "status",
		Title: "a management call without Authorization gets 401",
		Run: func(t *suite.T) {
			status, _ := callManagement(t, "")
			t.Check(status == http.StatusUnauthorized, "401", "%d", status)
		},
	},
}
