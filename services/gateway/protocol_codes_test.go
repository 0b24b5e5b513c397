package gateway_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// rawClient shows frames byte for byte.
type rawClient struct {
	t         *testing.T
	ws        *websocket.Conn
	challenge string
}

func dialRaw(t *testing.T, gw *gatewaytest.Harness, protocols []string) *rawClient {
	t.Helper()
	options := &websocket.DialOptions{Host: gatewaytest.OpenHost, Subprotocols: protocols, HTTPClient: gw.HTTPClient()}
	ws, _, err := websocket.Dial(t.Context(), "ws://"+gw.Addr, options) //nolint:bodyclose // Dial closes it
	require.NoError(t, err)
	t.Cleanup(func() { ws.CloseNow() })
	c := &rawClient{t: t, ws: ws}
	var frame []string
	require.NoError(t, json.Unmarshal([]byte(c.read()), &frame))
	c.challenge = frame[1]
	return c
}

func (c *rawClient) read() string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), gatewaytest.Timeout)
	defer cancel()
	_, data, err := c.ws.Read(ctx)
	require.NoError(c.t, err)
	return string(data)
}

func (c *rawClient) exchange(frame string) string {
	c.t.Helper()
	require.NoError(c.t, c.ws.Write(c.t.Context(), websocket.MessageText, []byte(frame)))
	return c.read()
}

// submit sends an EVENT or AUTH, and returns the part of the OK that follows the event's ID.
func (c *rawClient) submit(label string, ev *nostr.Event) string {
	c.t.Helper()
	ok := c.exchange(fmt.Sprintf(`[%q,%s]`, label, nostrtest.Raw(ev)))
	return strings.TrimPrefix(ok, `["OK","`+ev.ID.String()+`",`)
}

func (c *rawClient) authenticate(at time.Time) string {
	c.t.Helper()
	return c.submit("AUTH", nostrtest.Auth(c.t, "alice", c.challenge, "ws://"+gatewaytest.OpenHost, at.Unix()))
}

func TestErrorCodes_AreSentOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for name, protocols := range map[string][]string{
		"none": nil, "another": {"chat"}, "codes": {"chat", wire.CodesProtocol},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				end := func(code string) string {
					if name == "codes" {
						return `,"` + code + `"]`
					}
					return "]"
				}
				gw := gatewaytest.New(t)
				require.Equal(t,
					`false,"auth-required: verification failed: authentication event is too old or from the future"`+end("clock_skew"),
					dialRaw(t, gw, protocols).authenticate(time.Now().Add(-time.Hour)))

				c := dialRaw(t, gw, protocols)
				require.Equal(t, `["CLOSED","s","auth-required: not authenticated"`+end("unauthorized"),
					c.exchange(`["REQ","s",{}]`))
				require.Equal(t, `true,""]`, c.authenticate(time.Now()))

				for want, verdict := range map[string]*ingestv1.Verdict{
					`true,""]`:                {},
					`true,"duplicate: seen"]`: {Reason: fault.Duplicate, Message: "seen"},
					`false,"restricted: no"` + end("forbidden"): {Reason: fault.Restricted, Message: "no"},
					`false,"invalid: no"` + end("last_owner"):   {Reason: fault.Invalid, Message: "no", Code: "last_owner"},
				} {
					gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict { return verdict })
					require.Equal(t, want, c.submit("EVENT", nostrtest.Event(t, "alice")))
				}

				require.Contains(t, c.exchange(`["REQ","s",{"#h":["general"]}]`), `["EOSE","s"`)
				_, subscription := gw.NextSubscribe()
				gw.Fanouts[0].Link(t).SendLost(fault.Blocked, subscription.GetHandle())
				require.Equal(t, `["CLOSED","s","restricted: channel access revoked"`+end("channel_access_revoked"), c.read())
			})
		})
	}
}

func TestErrorCodes_ReachHTTPClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
			return &ingestv1.Verdict{Reason: fault.Invalid, Message: "channel is archived", Code: "channel_archived"}
		})
		status, body := gw.Post("alice", "/events", string(nostrtest.Raw(nostrtest.Event(t, "alice"))))
		require.Equal(t, http.StatusBadRequest, status)
		require.JSONEq(t, `{"code":"channel_archived","error":"invalid: channel is archived"}`, body)

		stale := gatewaytest.Token(t, "alice", "/query", "[{}]", nostrtest.CreatedAt(time.Now().Add(-time.Hour).Unix()))
		_, _, body = gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/query", stale, "[{}]")
		require.Contains(t, body, `"code":"clock_skew"`)
	})
}
