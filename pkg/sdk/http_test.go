package sdk

import (
	"crypto/sha256"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// httpRelay is a fake HTTP API for team.example. It checks each request's signature and sends the
// canned responses in order, repeating the last.
type httpRelay struct {
	owner     nostr.PubKey // from the latest request's attestation
	t         *testing.T
	responses []cannedResponse
	requests  []string // path and body
	seen      map[nostr.ID]bool
}

type cannedResponse struct {
	status int
	body   string
}

func newHTTPRelay(t *testing.T, responses ...cannedResponse) (*httpRelay, client.Config) {
	t.Helper()
	h := &httpRelay{t: t, responses: responses, seen: map[nostr.ID]bool{}}
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return h, client.Config{
		URL: "http://team.example/", Addr: strings.TrimPrefix(server.URL, "http://"), Key: nostrtest.Key("alice"),
	}
}

func (h *httpRelay) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		h.t.Error(err)
	}
	sum := sha256.Sum256(body)
	token, err := auth.CheckHTTPAuth(r.Header.Get("Authorization"), r.Method, r.RequestURI, sum[:],
		[]string{"team.example"}, time.Now())
	if err != nil || !auth.SignsBody(token) || h.seen[token.ID] {
		h.t.Errorf("authorization of %s: %v", r.RequestURI, err)
		return
	}
	h.seen[token.ID] = true
	if a, err := auth.AttestationOf(token); err == nil {
		h.owner = a.Owner
	}
	h.requests = append(h.requests, r.URL.Path+" "+string(body))
	next := h.responses[min(len(h.requests), len(h.responses))-1]
	w.WriteHeader(next.status)
	_, _ = io.WriteString(w, next.body)
}

func TestPublish_SendsAttestationOverHTTP(t *testing.T) {
	h, cfg := newHTTPRelay(t, cannedResponse{200, `{"accepted":true,"message":""}`})
	tag, err := auth.Attest(nostrtest.Key("bob"), cfg.Key.PubKey(), "")
	require.NoError(t, err)
	cfg.AuthTags = nostr.Tags{tag}
	_, err = connect(t, cfg).Publish(t.Context(), &nostr.Event{Kind: nostr.KindText})
	require.NoError(t, err)
	require.Equal(t, nostrtest.PubKey("bob"), h.owner)
}

func TestPublish_RetriesOverHTTP(t *testing.T) {
	h, cfg := newHTTPRelay(t,
		cannedResponse{503, `{"error":"error: shutting down, try again"}`},
		cannedResponse{429, `{"error":"slow down"}`},
		cannedResponse{502, `<html>`},
		cannedResponse{200, `{"accepted":true,"message":"info: welcome to this relay"}`},
	)
	event := &nostr.Event{Kind: nostr.KindText, Content: "hello"}
	receipt, err := connect(t, cfg).Publish(t.Context(), event)
	require.NoError(t, err)
	require.Equal(t, "info: welcome to this relay", receipt.Message)
	require.NoError(t, event.Verify())
	request := "/events " + string(event.AppendJSON(nil))
	require.Equal(t, []string{request, request, request, request}, h.requests)
}

func TestHTTP_ReportsRejections(t *testing.T) {
	for _, c := range []struct {
		cannedResponse
		publish, query string
	}{
		{cannedResponse{403, `{"error":"restricted: no"}`}, "restricted: no", "restricted: no"},
		{cannedResponse{401, `{"error":"no"}`}, "authentication failed: no", "authentication failed: no"},
		{cannedResponse{200, `{"accepted":false,"message":"duplicate: reaction"}`}, "duplicate: reaction", "decode response"},
	} {
		_, cfg := newHTTPRelay(t, c.cannedResponse)
		_, err := connect(t, cfg).Publish(t.Context(), &nostr.Event{Kind: nostr.KindText})
		require.ErrorContains(t, err, c.publish)
		_, err = connect(t, cfg).Query(t.Context(), nostr.Filter{})
		require.ErrorContains(t, err, c.query)
	}
	_, cfg := newHTTPRelay(t, cannedResponse{404, `{"code":"unknown_route","error":"not found"}`})
	_, err := connect(t, cfg).Query(t.Context(), nostr.Filter{})
	require.ErrorIs(t, err, ErrNoCommunity)
}

func TestQuery_OverHTTP(t *testing.T) {
	newer, older, forged := note(t, "newer", 2), note(t, "older", 1), note(t, "forged", 1)
	forged.Content = "other"
	body, err := json.Marshal([]json.RawMessage{newer.AppendJSON(nil), forged.AppendJSON(nil), older.AppendJSON(nil)})
	require.NoError(t, err)
	h, cfg := newHTTPRelay(t, cannedResponse{200, string(body)}, cannedResponse{200, "[]"})
	events, err := connect(t, cfg).Query(t.Context(), nostr.Filter{Kinds: []nostr.Kind{1}, Limit: new(2)})
	require.NoError(t, err)
	require.Equal(t, []string{"newer", "older"}, contents(events))
	require.Equal(t, []string{`/query [{"kinds":[1],"limit":2}]`}, h.requests)

	_, err = connect(t, cfg).Event(t.Context(), nostr.ID{1})
	require.ErrorIs(t, err, ErrNotFound)
	require.ErrorContains(t, err, "event "+nostr.ID{1}.String()+" does not exist")
}
