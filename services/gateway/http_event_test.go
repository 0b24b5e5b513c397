package gateway_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// verdict is the response of POST /events.
type verdict struct {
	EventID  string `json:"event_id"`
	Accepted bool
	Message  string
	Error    string
}

func postEvent(gw *gatewaytest.Harness, name string, ev *nostr.Event) (status int, v verdict) {
	gw.TB.Helper()
	status, response := gw.Post(name, "/events", string(nostrtest.Raw(ev)))
	require.NoError(gw.TB, json.Unmarshal([]byte(response), &v), response)
	return status, v
}

func TestSubmit_MatchesWebSocketVerdict(t *testing.T) {
	for name, tt := range map[string]struct {
		reason   fault.Reason
		msg      string
		status   int
		accepted bool
	}{
		"accepted":       {fault.Accepted, "", http.StatusOK, true},
		"with a message": {fault.Accepted, "info: welcome to this relay", http.StatusOK, true},
		"duplicate":      {fault.Duplicate, "", http.StatusOK, true},
		"superseded":     {fault.Duplicate, "a newer version is stored", http.StatusOK, true},
		"exists":         {fault.Exists, "reaction already exists", http.StatusOK, false},
		"invalid":        {fault.Invalid, "bad signature", http.StatusBadRequest, false},
		"proof of work":  {fault.Pow, "20 bits are needed", http.StatusBadRequest, false},
		"auth-required":  {fault.AuthRequired, "only the author may publish this event", http.StatusUnauthorized, false},
		"restricted":     {fault.Restricted, "not a channel member", http.StatusForbidden, false},
		"blocked":        {fault.Blocked, "you are banned from this community", http.StatusForbidden, false},
		"rate-limited":   {fault.RateLimited, "", http.StatusTooManyRequests, false},
		"overloaded":     {fault.Overloaded, "", http.StatusServiceUnavailable, false},
		"internal":       {fault.InternalFault, "internal (ref 1a2b3c4d)", http.StatusInternalServerError, false},
		"unknown reason": {99, "", http.StatusInternalServerError, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
					return &ingestv1.Verdict{Reason: tt.reason, Message: tt.msg}
				})
				ev := nostrtest.Event(t, "alice", nostrtest.Content(name))
				c := gw.Login(gatewaytest.OpenHost, "alice")
				c.Publish(ev)
				ok := c.Expect(wire.LabelOK)
				status, v := postEvent(gw, "alice", ev)
				require.Equal(t, tt.status, status)
				require.Equal(t, tt.accepted, ok.OK)
				require.Equal(t, tt.accepted, v.Accepted)
				if status == http.StatusTooManyRequests {
					require.Equal(t, "rate-limited: slow down", v.Message, "only a response can name the limit")
					v.Message = ""
				}
				require.Equal(t, ok.Message, v.Message+v.Error)
				if status == http.StatusOK {
					require.Equal(t, ev.ID.String(), v.EventID)
				} else {
					require.Equal(t, verdict{Error: ok.Message}, v, "an error response has no other fields")
				}
				got := gw.Ingests[0].Received()
				viaSocket, viaHTTP := got[len(got)-2], got[len(got)-1]
				require.Equal(t, string(viaSocket.GetRaw()), string(viaHTTP.GetRaw()))
				require.Equal(t, viaSocket.GetPrincipal().GetPubkeys(), viaHTTP.GetPrincipal().GetPubkeys())
				require.Equal(t, viaSocket.GetCommunity(), viaHTTP.GetCommunity())
			})
		})
	}
}

func TestSubmit_TrimsWhitespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		raw := string(nostrtest.Raw(nostrtest.Event(t, "alice")))
		status, response := gw.Post("alice", "/events", " \n"+raw+"\t")
		require.Equal(t, http.StatusOK, status, response)
		require.Equal(t, raw, string(gw.Ingests[0].Received()[0].GetRaw()))
	})
}

func TestSubmit_RejectsMalformedEventWithoutConsumingToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		raw := string(nostrtest.Raw(nostrtest.Event(t, "alice")))
		for _, body := range []string{"", "{}", "[]", "null", raw + raw, raw[:len(raw)-1], `["EVENT",` + raw + `]`} {
			status, response := gw.Post("alice", "/events", body)
			require.Equal(t, http.StatusBadRequest, status, body)
			require.Contains(t, response, `"invalid event JSON: `, body)
		}
		require.Empty(t, gw.Ingests[0].Received())
		gw.Tokens.WithLock(func() { require.Empty(t, gw.Tokens.Used) })
	})
}

func TestSubmit_RejectsWebSocketOnlyKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		for kind, message := range map[nostr.Kind]string{
			nostr.KindGiftWrap: "invalid: kind 1059 is only accepted via WebSocket",
			nostr.KindPresence: "invalid: kind 20001 is only accepted via WebSocket",
		} {
			status, v := postEvent(gw, "alice", nostrtest.Event(t, "alice", nostrtest.Kind(kind)))
			require.Equal(t, http.StatusBadRequest, status)
			require.Equal(t, message, v.Error)
		}
		require.Empty(t, gw.Ingests[0].Received())
	})
}

func TestSubmit_NonMemberMayOnlyRequestToJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
		join := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindRelayJoinRequest))
		status, v := postEvent(gw, "alice", join)
		require.Equal(t, http.StatusForbidden, status, "a key denied by an open community is banned")
		require.Equal(t, "blocked: you are banned from this community", v.Error)

		post := func(ev *nostr.Event) (status int, v verdict) {
			body := string(nostrtest.Raw(ev))
			status, _, response := gw.RequestWithBody(http.MethodPost, gatewaytest.ClosedHost, "/events",
				gatewaytest.TokenForHost(t, gatewaytest.ClosedHost, "alice", "/events", body), body)
			require.NoError(t, json.Unmarshal([]byte(response), &v), response)
			return status, v
		}
		for _, ev := range []*nostr.Event{
			nostrtest.Event(t, "alice"),
			nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindGiftWrap)),
			nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindRelayJoinRequest)),
		} {
			status, v = post(ev)
			require.Equal(t, http.StatusForbidden, status)
			require.Equal(t, "relay_membership_required", v.Error)
		}
		require.Empty(t, gw.Ingests[0].Received())
		for range 10 {
			status, v = post(join)
			require.Equal(t, http.StatusOK, status, v.Error)
		}
		status, v = post(join)
		require.Equal(t, http.StatusTooManyRequests, status)
		require.Equal(t, "rate-limited: quota exceeded; retry in 6s", v.Error)
		require.Equal(t, "rate-limited: too many invite attempts, try again in a minute (maximum 10 per key, 60 "+
			"per IP address)", v.Message)
		require.Len(t, gw.Ingests[0].Received(), 10)
	})
}

func TestAPI_RateLimitsPerKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.EventRate, c.EventBurst, c.ReqRate, c.ReqBurst = 1, 2, 1, 3
		}))
		for range 2 {
			status, v := postEvent(gw, "alice", nostrtest.Event(t, "alice"))
			require.Equal(t, http.StatusOK, status, v.Error)
		}
		body := string(nostrtest.Raw(nostrtest.Event(t, "alice")))
		status, header, response := gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/events",
			gatewaytest.Token(t, "alice", "/events", body), body)
		require.Equal(t, http.StatusTooManyRequests, status)
		require.JSONEq(t, `{"code":"rate_limited","error":"`+quotaMessage+`",
			"message":"rate-limited: quota exceeded; retry in 1s (maximum 1 events per second)"}`, response)
		require.Equal(t, "1", header.Get("Retry-After"))
		for range 3 {
			status, response = gw.Post("alice", "/count", `[{}]`)
			require.Equal(t, http.StatusOK, status, response)
		}
		status, response = gw.Post("alice", "/query", `[{}]`)
		require.Equal(t, http.StatusTooManyRequests, status)
		require.JSONEq(t, `{"code":"rate_limited","error":"`+quotaMessage+`",
			"message":"quota exceeded; retry in 1s (maximum 1 requests per second)"}`, response)
		status, response = gw.Post("bob", "/count", `[{}]`)
		require.Equal(t, http.StatusOK, status, response)
		require.Len(t, gw.Ingests[0].Received(), 2)
	})
}

func TestSubmit_TimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SubmitTimeout = 200 * time.Millisecond }))
		gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict { return nil })
		status, v := postEvent(gw, "alice", nostrtest.Event(t, "alice"))
		require.Equal(t, http.StatusGatewayTimeout, status)
		require.Equal(t, "error: timed out, try again", v.Error)
	})
}

// A per-key limit alone would let a client guess invite codes with a new key each time.
func TestSubmit_RateLimitsJoinRequestsPerIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
		post := func(i int) int {
			name := "user " + strconv.Itoa(i)
			body := string(nostrtest.Raw(nostrtest.Event(t, name, nostrtest.Kind(nostr.KindRelayJoinRequest))))
			status, _, _ := gw.RequestWithBody(http.MethodPost, gatewaytest.ClosedHost, "/events",
				gatewaytest.TokenForHost(t, gatewaytest.ClosedHost, name, "/events", body), body)
			return status
		}
		for i := range 60 {
			require.Equal(t, http.StatusOK, post(i))
		}
		next := 60
		require.Eventually(t, func() bool {
			next++
			return post(next) == http.StatusTooManyRequests
		}, gatewaytest.Timeout, time.Millisecond, "the burst was never exhausted")
	})
}

func TestAcceptPolicy_RateLimitsPerIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		post := func() int {
			status, _, _ := gw.RequestWithBody(http.MethodPost, gatewaytest.ClosedHost, "/api/invites/accept-policy", nil,
				`{"code":"x","policy_version":"1"}`)
			return status
		}
		for range 60 {
			require.NotEqual(t, http.StatusTooManyRequests, post())
		}
		require.Eventually(t, func() bool { return post() == http.StatusTooManyRequests },
			gatewaytest.Timeout, time.Millisecond, "the burst was never exhausted")
		status, _, body := gw.Request(http.MethodGet, gatewaytest.ClosedHost, "/api/invites/accept-policy", nil)
		require.Equal(t, http.StatusMethodNotAllowed, status)
		require.JSONEq(t, `{"code":"method_not_allowed","error":"method not allowed"}`, body)
	})
}

func TestSubmit_PassesOnWhenToRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
			return &ingestv1.Verdict{Reason: fault.RateLimited, RetryAfterNanos: int64(17 * time.Second)}
		})
		ev := nostrtest.Event(t, "alice")
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Publish(ev)
		require.Contains(t, c.Expect(wire.LabelOK).Message, "retry in 17s")
		_, v := postEvent(gw, "alice", ev)
		require.Contains(t, v.Error, "retry in 17s")
	})
}
