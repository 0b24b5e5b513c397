package gateway_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// issue creates a credential of alice, and returns its secret.
func issue(gw *gatewaytest.Harness, id string, channels []string, scopes ...string) string {
	alice := nostrtest.PubKey("alice")
	secret := api.TokenPrefix + id
	gw.Tokens.WithLock(func() {
		gw.Tokens.Credentials[secret] = &ingestv1.VerifyTokenResponse{
			Id: id, Issuer: alice[:], Scopes: scopes, Channels: channels,
		}
	})
	return secret
}

func withBearer(gw *gatewaytest.Harness, secret, route, body string) (status int, response string) {
	method, path, _ := strings.Cut(route, " ")
	header := http.Header{"Authorization": {"Bearer " + secret}}
	status, _, response = gw.RequestWithBody(method, gatewaytest.OpenHost, path, header, body)
	return status, response
}

func TestToken_ReachesOnlyItsOwnReadPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		lobby := issue(gw, "lobby", []string{"lobby"}, api.ScopeMessagesRead, api.ScopeMessagesWrite)
		writer := issue(gw, "writer", nil, api.ScopeMessagesWrite)
		const otherChannel = "one of the API token's channels"
		for _, tt := range []struct{ secret, route, body, refusal string }{
			{lobby, "GET /api/unread?channel=lobby", "", ""},
			{lobby, "GET /api/unread?channel=lobby&channel=board", "", otherChannel},
			{lobby, "POST /api/read", `{"marks":[{"channel":"lobby"}]}`, ""},
			{lobby, "POST /api/read", `{"marks":[{"channel":"lobby"},{"channel":"board"}]}`, otherChannel},
			{writer, "POST /api/read", `{"marks":[{"channel":"lobby"}]}`, "lacks the scope messages:read"},
		} {
			status, response := withBearer(gw, tt.secret, tt.route, tt.body)
			require.Equal(t, tt.refusal == "", status < http.StatusBadRequest, "%v: %s", tt, response)
			require.Contains(t, response, tt.refusal, tt)
		}
	})
}

func TestToken_SeesOnlyItsKindsAmongRelatedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		reaction := nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindReaction))
		report := nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindReport))
		page := pageOf(false)
		page.Related = rawEvents(reaction, report)
		gw.Search.OnReadPage = func(*searchv1.ReadPageRequest) *searchv1.ReadPageResponse { return page }
		thread := `[{"#e":["` + strings.Repeat("ab", 32) + `"],"depth_limit":1,"include_aux":true}]`
		for scope, want := range map[string][]*nostr.Event{
			api.ScopeAccount: {reaction, report}, api.ScopeMessagesRead: {reaction},
		} {
			_, response := withBearer(gw, issue(gw, "reader", nil, scope), "POST /query", thread)
			require.Equal(t, array(want), response, scope)
		}
	})
}

func TestAuth_RefusesASecondSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Dial(gatewaytest.OpenHost)
		login := func(session string) wire.RelayFrame {
			tag := nostrtest.Tag(api.CredentialTag, issue(gw, session, nil, api.ScopeAccount))
			ev := nostrtest.Auth(t, "alice", c.Challenge, "ws://"+c.Host, time.Now().Unix(), tag)
			c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(ev))))
			return c.Expect(wire.LabelOK)
		}
		require.True(t, login("laptop").OK)
		require.Equal(t, "restricted: this connection already has a session", login("phone").Message)
		require.True(t, login("laptop").OK)
	})
}

func TestToken_IsToldWhyItIsRefused(t *testing.T) {
	const otherChannel = "#h must have only the API token's channels"
	reader := []string{api.ScopeMessagesRead}
	for name, tt := range map[string]struct {
		channels, scopes     []string
		route, body, refusal string
	}{
		"search of another channel": {
			[]string{"lobby"}, reader, "POST /search", `{"query":"bees","channels":["board"]}`, otherChannel,
		},
		"ID for a turn without channels": {
			nil, []string{api.ScopeTurn, api.ScopeMessagesRead}, "GET /api/ids/abcdef01", "", otherChannel,
		},
		"binary tool call": {nil, reader, "POST /mcp", "\xff", "must be UTF-8 text"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				_, response := withBearer(gw, issue(gw, "script", tt.channels, tt.scopes...), tt.route, tt.body)
				require.Contains(t, response, tt.refusal)
			})
		})
	}
}

// admit makes ingest report that the issuer of a credential has access.
func admit(gw *gatewaytest.Harness, secret string) string {
	gw.Tokens.WithLock(func() { gw.Tokens.Credentials[secret].Admitted = true })
	return secret
}

const readMark = `{"marks":[{"channel":"lobby"}]}`

func TestSession_IsAdmittedByTheCallThatVerifiesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() { gw.Search.AccessErr = fault.New(fault.Overloaded, "") })
		admitted := admit(gw, issue(gw, "admitted", nil, api.ScopeAccount))
		unknown := issue(gw, "unknown", nil, api.ScopeAccount)
		for route, body := range map[string]string{"POST /api/read": readMark, "GET /api/unread": ""} {
			status, response := withBearer(gw, admitted, route, body)
			require.Less(t, status, http.StatusBadRequest, "%s: %s", route, response)
			status, _ = withBearer(gw, unknown, route, body)
			require.Equal(t, http.StatusServiceUnavailable, status, "%s must ask search", route)
		}
	})
}

func TestSession_LosesAccessWhileItDelaysItsBody(t *testing.T) {
	padded := readMark + strings.Repeat(" ", 40<<10)
	for name, tt := range map[string]struct{ header, body string }{
		"small":   {fmt.Sprint("Content-Length: ", len(readMark)), readMark},
		"large":   {fmt.Sprint("Content-Length: ", len(padded)), padded},
		"chunked": {"Transfer-Encoding: chunked", fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(readMark), readMark)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				secret := admit(gw, issue(gw, "session", nil, api.ScopeAccount))
				conn, err := gw.DialContext(t.Context(), "tcp", gatewaytest.OpenHost+":80")
				require.NoError(t, err)
				defer conn.Close()
				_, err = fmt.Fprintf(conn, "POST /api/read HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n%s\r\n\r\n",
					gatewaytest.OpenHost, secret, tt.header)
				require.NoError(t, err)
				synctest.Wait()

				gw.Tokens.WithLock(func() { gw.Tokens.Credentials[secret].Admitted = false })
				gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
				_, err = io.WriteString(conn, tt.body)
				require.NoError(t, err)
				response, err := http.ReadResponse(bufio.NewReader(conn), nil)
				require.NoError(t, err)
				defer response.Body.Close()
				require.Equal(t, http.StatusForbidden, response.StatusCode)
			})
		})
	}
}
