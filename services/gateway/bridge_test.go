package gateway_test

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestSignedRequestsAreChecked(t *testing.T) {
	gw := gatewaytest.New(t)
	const body = `[{}]`
	sum := sha256.Sum256([]byte(body))
	signed := func(u, method string, at time.Duration, tags ...nostrtest.Option) http.Header {
		all := append([]nostrtest.Option{
			nostrtest.Kind(nostr.KindHTTPAuth), nostrtest.CreatedAt(time.Now().Add(at).Unix()),
			nostrtest.Tag("u", u), nostrtest.Tag("method", method),
		}, tags...)
		return http.Header{
			"Authorization": {"Nostr " + base64.StdEncoding.EncodeToString(nostrtest.Raw(nostrtest.Event(t, "alice", all...)))},
		}
	}
	payload := nostrtest.Tag("payload", hex.EncodeToString(sum[:]))
	url := "http://" + gatewaytest.OpenHost + "/count"
	for name, tt := range map[string]struct {
		head   http.Header
		status int
	}{
		"http as well as https": {signed(url, "POST", 0, payload), http.StatusOK},
		"no header":             {nil, http.StatusUnauthorized},
		"another scheme":        {http.Header{"Authorization": {"Bearer x"}}, http.StatusUnauthorized},
		"no event":              {http.Header{"Authorization": {"Nostr e30="}}, http.StatusUnauthorized},
		"another host": {
			signed("https://"+gatewaytest.ClosedHost+"/count", "POST", 0, payload), http.StatusUnauthorized,
		},
		"another path": {
			signed("https://"+gatewaytest.OpenHost+"/query", "POST", 0, payload), http.StatusUnauthorized,
		},
		"another query":         {signed(url+"?x=1", "POST", 0, payload), http.StatusUnauthorized},
		"another method":        {signed(url, "GET", 0, payload), http.StatusUnauthorized},
		"too old":               {signed(url, "POST", -2*time.Minute, payload), http.StatusUnauthorized},
		"from the future":       {signed(url, "POST", 2*time.Minute, payload), http.StatusUnauthorized},
		"body that is unsigned": {signed(url, "POST", 0), http.StatusUnauthorized},
		"body that is different": {
			signed(url, "POST", 0, nostrtest.Tag("payload", hex.EncodeToString(make([]byte, 32)))), http.StatusUnauthorized,
		},
	} {
		t.Run(name, func(t *testing.T) {
			status, head, answer := gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/count", tt.head, body)
			require.Equal(t, tt.status, status, answer)
			if status == http.StatusUnauthorized {
				require.Equal(t, "Nostr", head.Get("WWW-Authenticate"))
				var e struct{ Error string }
				require.NoError(t, json.Unmarshal([]byte(answer), &e))
				require.NotEmpty(t, e.Error)
			}
		})
	}
}

func TestTokensAreUsedOnce(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithIngests(2))
	head := gatewaytest.Token(t, "alice", "/count", `[{}]`)
	status, _, _ := gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/count", head, `[{}]`)
	require.Equal(t, http.StatusOK, status)
	status, _, answer := gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/count", head, `[{}]`)
	require.Equal(t, http.StatusUnauthorized, status)
	require.JSONEq(t, `{"error":"this authentication event was used before"}`, answer)
	gw.Moderation.WithLock(func() {
		require.Len(t, gw.Moderation.Tokens, 1)
		for _, token := range gw.Moderation.Tokens {
			require.EqualValues(t, gatewaytest.OpenCommunity, token.GetCommunity())
			require.Greater(t, time.Until(token.GetExpiresAt().AsTime()), time.Minute, "not before it is too old")
		}
	})

	gw.Moderation.WithLock(func() { gw.Moderation.Down = true })
	status, answer = gw.Post("alice", "/count", `[{}]`)
	require.Equal(t, http.StatusServiceUnavailable, status, "nothing is done on a token that may have been used")
	require.Contains(t, answer, `"error"`)
}

func TestKeysThatMayNotUseTheCommunity(t *testing.T) {
	gw := gatewaytest.New(t)
	gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
	status, answer := gw.Post("alice", "/query", `[{}]`)
	require.Equal(t, http.StatusForbidden, status)
	require.JSONEq(t, `{"error":"you are banned from this community"}`, answer)
	require.Empty(t, gw.Search.Queries())
	gw.Search.WithLock(func() { gw.Search.AccessErr = fault.New(fault.Overloaded, "") })
	status, _ = gw.Post("alice", "/query", `[{}]`)
	require.Equal(t, http.StatusServiceUnavailable, status)
}

func TestQueriesOverHTTP(t *testing.T) {
	gw := gatewaytest.New(t)
	one, two := nostrtest.Raw(nostrtest.Event(t, "bob")),
		nostrtest.Raw(nostrtest.Event(t, "bob", nostrtest.Content("two")))
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			if err := send(&searchv1.QueryResponse{Snapshot: &commonv1.Snapshot{}, Events: [][]byte{one}}); err != nil {
				return err
			}
			return send(&searchv1.QueryResponse{Events: [][]byte{two}})
		}
	})
	status, answer := gw.Post("alice", "/query", `[{"search":"bees","kinds":[1],"limit":9000},{"search":"wax","limit":3}]`)
	require.Equal(t, http.StatusOK, status, answer)
	require.Equal(t, "["+string(one)+","+string(two)+"]", answer)
	asked := gw.Search.Queries()[0]
	alice := nostrtest.PubKey("alice")
	require.Equal(t, [][]byte{alice[:]}, asked.GetPrincipal().GetPubkeys())
	require.EqualValues(t, 500, asked.GetFilters()[0].GetLimit(), "as a REQ's")
	require.Equal(t, "wax", asked.GetFilters()[1].GetSearch())

	status, answer = gw.Post("alice", "/query", `[{"ids":[]}]`)
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, "[]", answer)

	for body, part := range map[string]string{
		``:                     "array",
		`{}`:                   "array",
		`[]`:                   "at least one filter",
		`[{"kinds":["x"]}]`:    "integer",
		`[{"colour":"red"}]`:   "invalid filters: filter contains unknown elements",
		`[{"#h":["no good"]}]`: "channel id",
	} {
		status, answer = gw.Post("alice", "/query", body)
		require.Equal(t, http.StatusBadRequest, status, body)
		require.Contains(t, answer, part, body)
	}
}

func TestAnswersOverHTTPAreBounded(t *testing.T) {
	gw := gatewaytest.New(t)
	large := []byte(`"` + strings.Repeat("x", 1<<20) + `"`)
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			for range 5 {
				if err := send(&searchv1.QueryResponse{Events: [][]byte{large}}); err != nil {
					return err
				}
			}
			return nil
		}
	})
	status, answer := gw.Post("alice", "/query", `[{}]`)
	require.Equal(t, http.StatusBadRequest, status)
	require.Contains(t, answer, "larger than 4194304 bytes")
}

func TestCountsOverHTTP(t *testing.T) {
	gw := gatewaytest.New(t)
	gw.Search.WithLock(func() { gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) { return 3, nil } })
	status, answer := gw.Post("alice", "/count", `[{"kinds":[1]}]`)
	require.Equal(t, http.StatusOK, status)
	require.JSONEq(t, `{"count":3}`, answer)
	gw.Search.WithLock(func() { gw.Search.HLL = []byte{1, 2} })
	_, answer = gw.Post("alice", "/count", `[{"kinds":[1]}]`)
	require.JSONEq(t, `{"count":3,"hll":"0102"}`, answer)
	gw.Search.WithLock(func() {
		gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) {
			return 0, fault.New(fault.Restricted, "count filter requires narrower constraints")
		}
	})
	status, answer = gw.Post("alice", "/count", `[{}]`)
	require.Equal(t, http.StatusBadRequest, status)
	require.JSONEq(t, `{"error":"count filter requires narrower constraints"}`, answer)
}

func TestCallsAreBounded(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxHTTPRequests, c.MaxMessageSize = 1, 100 }))
	status, answer := gw.Post("alice", "/count", `[{"search":"`+strings.Repeat("x", 100)+`"}]`)
	require.Equal(t, http.StatusRequestEntityTooLarge, status)
	require.JSONEq(t, `{"error":"the body is too large"}`, answer)

	entered, leave := make(chan struct{}), make(chan struct{})
	gw.Search.WithLock(func() {
		gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) {
			close(entered)
			<-leave
			return 1, nil
		}
	})
	first := make(chan int, 1)
	go func() {
		status, _ := gw.Post("alice", "/count", `[{"kinds":[1]}]`)
		first <- status
	}()
	gatewaytest.Receive(t, entered)
	status, answer = gw.Post("alice", "/count", `[{"kinds":[2]}]`)
	close(leave)
	require.Equal(t, http.StatusServiceUnavailable, status, answer)
	require.Equal(t, http.StatusOK, gatewaytest.Receive(t, first))
}

// Clients that send their bodies slowly take no call from others, and are not waited for long.
func TestSlowBodiesTakeNoCalls(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxHTTPRequests = 2 }))
	var slow []net.Conn
	for range 10 {
		c, err := (&net.Dialer{Timeout: gatewaytest.Timeout}).DialContext(t.Context(), "tcp", gw.Addr)
		require.NoError(t, err)
		defer c.Close()
		_, err = io.WriteString(c, "POST /query HTTP/1.1\r\nHost: "+gatewaytest.OpenHost+
			"\r\nAuthorization: Nostr x\r\nContent-Length: 100\r\n\r\n[")
		require.NoError(t, err)
		slow = append(slow, c)
	}
	for range 3 {
		status, answer := gw.Post("alice", "/count", `[{"kinds":[2]}]`)
		require.Equal(t, http.StatusOK, status, answer)
	}
	for _, c := range slow {
		_, err := io.WriteString(c, strings.Repeat(" ", 98)+"]")
		require.NoError(t, err)
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		require.NoError(t, err)
		defer resp.Body.Close()
		require.Equal(t, http.StatusUnauthorized, resp.StatusCode)
		require.False(t, resp.Close, "the body was read: the connection may be used again")
	}
}

func TestCallsArePosts(t *testing.T) {
	gw := gatewaytest.New(t)
	for _, path := range []string{"/query", "/count"} {
		status, head, body := gw.Request(http.MethodGet, gatewaytest.OpenHost, path, nil)
		require.Equal(t, http.StatusMethodNotAllowed, status)
		require.Equal(t, "application/json", head.Get("Content-Type"))
		require.JSONEq(t, `{"error":"method not allowed"}`, body)
		require.Equal(t, "POST, OPTIONS", head.Get("Allow"))
		status, head, _ = gw.Request(http.MethodOptions, gatewaytest.OpenHost, path, nil)
		require.Equal(t, http.StatusNoContent, status)
		require.Contains(t, head.Get("Access-Control-Allow-Headers"), "Authorization")
	}
}
