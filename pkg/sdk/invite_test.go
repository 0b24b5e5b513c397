package sdk

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
)

func TestInvite_ReturnsCodeOrReason(t *testing.T) {
	h, cfg := newHTTPRelay(t, cannedResponse{200, `{"code":"v2.abc","max_uses":null}`},
		cannedResponse{403, `{"error":"only relay owners and admins can create invites"}`})
	invite, err := api.CreateInvite.Call(t.Context(), connect(t, cfg), api.InviteRequest{})
	require.NoError(t, err)
	require.Equal(t, "v2.abc", invite.Code)
	require.Equal(t, []string{"/api/invites {}"}, h.requests)
	_, err = api.CreateInvite.Call(t.Context(), connect(t, cfg), api.InviteRequest{})
	require.EqualError(t, err, "only relay owners and admins can create invites")
}

func TestInvite_SendsOptionsOverHTTP(t *testing.T) {
	for _, scheme := range []string{"http", "ws"} {
		h, cfg := newHTTPRelay(t, cannedResponse{200, `{"code":"v2.abc"}`})
		cfg.URL = scheme + strings.TrimPrefix(cfg.URL, "http")
		// The relay validates the values.
		for opts, want := range map[*api.InviteRequest]string{
			{TTLSeconds: new(int64(129600))}:                      `{"ttl_secs":129600}`,
			{MaxUses: new(uint32(3))}:                             `{"max_uses":3}`,
			{TTLSeconds: new(int64(60)), MaxUses: new(uint32(0))}: `{"ttl_secs":60,"max_uses":0}`,
			{TTLSeconds: new(int64(0))}:                           `{"ttl_secs":0}`,
		} {
			h.requests = nil
			invite, err := api.CreateInvite.Call(t.Context(), connect(t, cfg), *opts)
			require.NoError(t, err)
			require.Equal(t, "v2.abc", invite.Code)
			require.Equal(t, []string{"/api/invites " + want}, h.requests)
		}
	}
}

// policyRelay is a fake relay that accepts a join request only with a policy receipt.
type policyRelay struct {
	t        *testing.T
	policy   string // response to /api/join-policy
	version  string // version that /api/invites/accept-policy requires
	url      string
	requests []string // method and path, excluding WebSocket upgrades
}

func newPolicyRelay(t *testing.T, policy, version string) *policyRelay {
	t.Helper()
	h := &policyRelay{t: t, policy: policy, version: version}
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	h.url = "ws" + strings.TrimPrefix(server.URL, "http")
	return h
}

func (h *policyRelay) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/" {
		relaytest.Handler(h.t, h.serveWebSocket).ServeHTTP(w, r)
		return
	}
	h.requests = append(h.requests, r.Method+" "+r.URL.Path)
	if r.URL.Path != "/events" && r.Header.Get("Authorization") != "" {
		h.t.Errorf("request to %s must not be signed", r.URL.Path)
	}
	respond := func(status int, body string) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		h.t.Error(err)
	}
	switch r.Method + " " + r.URL.Path {
	case "GET /api/join-policy":
		respond(200, h.policy)
	case "POST /api/invites/accept-policy":
		var acceptance struct {
			Code    string `json:"code"`
			Version string `json:"policy_version"`
			Age     bool   `json:"age_confirmed"`
		}
		if json.Unmarshal(body, &acceptance) != nil || acceptance.Version != h.version || !acceptance.Age {
			respond(400, `{"error":"join_policy_not_accepted","reason":"policy_version"}`)
			return
		}
		respond(200, `{"receipt":"receipt of `+acceptance.Code+`"}`)
	case "POST /events":
		if ok, message := h.checkJoin(body); !ok {
			respond(403, `{"error":"`+message+`"}`)
			return
		}
		respond(200, `{"accepted":true}`)
	default:
		respond(404, `{"error":"not found"}`)
	}
}

func (h *policyRelay) checkJoin(raw []byte) (ok bool, message string) {
	event, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	if err != nil || event.Kind != nostr.KindRelayJoinRequest {
		h.t.Errorf("not a join request: %s", raw)
		return false, "invalid: not a join request"
	}
	code, _ := event.Tags.First("claim")
	receipt, _ := event.Tags.First("policy_receipt")
	if receipt != "receipt of "+code {
		return false, "restricted: join_policy_required"
	}
	return true, ""
}

func (h *policyRelay) serveWebSocket(r relaytest.Conn) {
	r.Authenticate()
	frame := r.Read()
	ok, message := h.checkJoin(frame.RawEvent)
	r.Send(wire.AppendOK(nil, frame.EventID, ok, message))
	r.Wait()
}

const version = "5f3a"

func TestJoin_RequiresCurrentPolicy(t *testing.T) {
	const body = `{"policy":{"terms_markdown":"Be kind.","privacy_markdown":"",` +
		`"age_attestation_required":true,"version":"` + version + `"}}`
	for _, scheme := range []string{"ws", "http"} {
		t.Run(scheme, func(t *testing.T) {
			h := newPolicyRelay(t, body, version)
			httpURL := "http" + strings.TrimPrefix(h.url, "ws")
			cfg := client.Config{URL: scheme + strings.TrimPrefix(h.url, "ws"), Key: nostrtest.Key("alice")}
			join := func(a Acceptance) error { return connect(t, cfg).Join(t.Context(), "v2.abc", a) }
			policy := Policy{Version: version, TermsURL: httpURL + "/terms", RequiresAge: true}
			for acceptance, text := range map[Acceptance]string{
				{}:                                     "you must accept the relay's join policy",
				{Version: version}:                     "the join policy also requires you to confirm your age",
				{Version: "0000", AgeConfirmed: true}:  "the accepted version is not the current join policy",
				{Version: "0000", AgeConfirmed: false}: "the accepted version is not the current join policy",
			} {
				var policyErr *PolicyError
				require.ErrorAs(t, join(acceptance), &policyErr)
				require.EqualError(t, policyErr, text)
				require.Equal(t, PolicyError{Policy: policy, Acceptance: acceptance}, *policyErr)
			}
			h.requests = nil
			require.NoError(t, join(Acceptance{Version: version, AgeConfirmed: true}))
			require.Equal(t, []string{"GET /api/join-policy", "POST /api/invites/accept-policy"}, h.requests[:2])

			h.version = "0001" // the policy changes between the two requests
			require.ErrorIs(t, join(Acceptance{Version: version, AgeConfirmed: true}), errPolicyChanged)
		})
	}
}

func TestJoin_MissingOrInvalidPolicy(t *testing.T) {
	for body, text := range map[string]string{
		`{}`: "restricted: join_policy_required",
		`[`:  "fetch join policy: decode response",
		`{"policy":{"terms_markdown":"x","version":""}}`:            "invalid policy version",
		`{"policy":{"terms_markdown":"x","version":"x; rm -r ~"}}`:  "invalid policy version",
		`{"policy":{"terms_markdown":"x","version":"--key"}}`:       "invalid policy version",
		`{"policy":{"version":"` + strings.Repeat("x", 129) + `"}}`: "invalid policy version",
	} {
		h := newPolicyRelay(t, body, version)
		err := connect(t, client.Config{URL: h.url, Key: nostrtest.Key("alice")}).Join(t.Context(), "v2.abc", Acceptance{})
		require.ErrorContains(t, err, text)
	}
}

func TestJoin_SucceedsOnRelayWithoutPolicy(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/{$}", relaytest.Handler(t, serveVerdict(true, ""), serveVerdict(true, "")))
	server := httptest.NewServer(mux)
	defer server.Close()
	cfg := client.Config{URL: "ws://" + server.Listener.Addr().String(), Key: nostrtest.Key("alice")}
	require.NoError(t, connect(t, cfg).Join(t.Context(), "v2.abc", Acceptance{}))
	require.NoError(t, connect(t, cfg).Join(t.Context(), "v2.abc", Acceptance{Version: version}))
}
