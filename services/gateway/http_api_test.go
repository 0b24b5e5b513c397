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
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestAuth_ValidatesToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
			header http.Header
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
			"another query":   {signed(url+"?x=1", "POST", 0, payload), http.StatusUnauthorized},
			"another method":  {signed(url, "GET", 0, payload), http.StatusUnauthorized},
			"too old":         {signed(url, "POST", -3*time.Minute, payload), http.StatusUnauthorized},
			"from the future": {signed(url, "POST", 3*time.Minute, payload), http.StatusUnauthorized},
			"unsigned body":   {signed(url, "POST", 0), http.StatusUnauthorized},
			"wrong body": {
				signed(url, "POST", 0, nostrtest.Tag("payload", hex.EncodeToString(make([]byte, 32)))), http.StatusUnauthorized,
			},
		} {
			status, header, response := gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/count", tt.header, body)
			require.Equal(t, tt.status, status, "%s: %s", name, response)
			if status == http.StatusUnauthorized {
				require.Equal(t, "Nostr", header.Get("WWW-Authenticate"), name)
				var e struct{ Error string }
				require.NoError(t, json.Unmarshal([]byte(response), &e), name)
				require.NotEmpty(t, e.Error, name)
			}
		}
	})
}

func TestAuth_RejectsReplayedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithIngests(2))
		body := string(nostrtest.Raw(nostrtest.Event(t, "alice")))
		header := gatewaytest.Token(t, "alice", "/events", body)
		status, _, _ := gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/events", header, body)
		require.Equal(t, http.StatusOK, status)
		status, _, response := gw.RequestWithBody(http.MethodPost, gatewaytest.OpenHost, "/events", header, body)
		require.Equal(t, http.StatusUnauthorized, status)
		require.JSONEq(t,
			`{"code":"unauthorized","error":"replay detected: this authentication event was used before"}`, response)
		gw.Tokens.WithLock(func() {
			require.Len(t, gw.Tokens.Used, 1)
			for _, token := range gw.Tokens.Used {
				require.EqualValues(t, gatewaytest.OpenCommunity, token.GetCommunity())
				require.Greater(t, time.Until(token.GetExpiresAt().AsTime()), time.Minute, "the record must outlive the token")
			}
		})

		gw.Tokens.WithLock(func() { gw.Tokens.Down = true })
		status, response = gw.Post("alice", "/events", body)
		require.Equal(t, http.StatusServiceUnavailable, status, "replay protection must fail closed")
		require.Contains(t, response, `"error"`)
	})
}

func TestAuth_RejectsKeyWithoutAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
		status, response := gw.Post("alice", "/query", `[{}]`)
		require.Equal(t, http.StatusForbidden, status)
		require.JSONEq(t, `{"code":"banned","error":"you are banned from this community"}`, response)
		require.Empty(t, gw.Search.Queries())
		gw.Search.WithLock(func() { gw.Search.AccessErr = fault.New(fault.Overloaded, "") })
		status, _ = gw.Post("alice", "/query", `[{}]`)
		require.Equal(t, http.StatusServiceUnavailable, status)
	})
}

func TestQuery_ReturnsStoredEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		one, two := nostrtest.Raw(nostrtest.Event(t, "bob")),
			nostrtest.Raw(nostrtest.Event(t, "bob", nostrtest.Content("two")))
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				if err := send(&searchv1.QueryResponse{Position: gatewaytest.Position(1), Events: [][]byte{one}}); err != nil {
					return err
				}
				return send(&searchv1.QueryResponse{Events: [][]byte{two}})
			}
		})
		status, response := gw.Post("alice", "/query",
			`[{"search":"bees","kinds":[1],"limit":9000},{"search":"wax","limit":3}]`)
		require.Equal(t, http.StatusOK, status, response)
		require.Equal(t, "["+string(one)+","+string(two)+"]", response)
		requests := gw.Search.Queries()[0]
		alice := nostrtest.PubKey("alice")
		require.Equal(t, [][]byte{alice[:]}, requests.GetPrincipal().GetPubkeys())
		require.EqualValues(t, 1000, requests.GetFilters()[0].GetLimit(), "the limit must be clamped")
		require.Equal(t, "wax", requests.GetFilters()[1].GetSearch())

		status, response = gw.Post("alice", "/query", `[{"ids":[]}]`)
		require.Equal(t, http.StatusOK, status)
		require.Equal(t, "[]", response)

		for body, part := range map[string]string{
			``:                     "array",
			`{}`:                   "array",
			`[]`:                   "at least one filter",
			`[{"kinds":["x"]}]`:    "integer",
			`[{"color":"red"}]`:    `invalid filters: filter contains unknown elements: \"color\"`,
			`[{"#h":["no good"]}]`: "channel id",
		} {
			status, response = gw.Post("alice", "/query", body)
			require.Equal(t, http.StatusBadRequest, status, body)
			require.Contains(t, response, part, body)
		}
	})
}

func TestQuery_LimitsResponseSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
		status, response := gw.Post("alice", "/query", `[{}]`)
		require.Equal(t, http.StatusBadRequest, status)
		require.Contains(t, response, "larger than 4194304 bytes")
	})
}

func TestCount_ReturnsCountAndHLL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() { gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) { return 3, nil } })
		status, response := gw.Post("alice", "/count", `[{"kinds":[1]}]`)
		require.Equal(t, http.StatusOK, status)
		require.JSONEq(t, `{"count":3}`, response)
		gw.Search.WithLock(func() { gw.Search.HLL = []byte{1, 2} })
		_, response = gw.Post("alice", "/count", `[{"kinds":[1]}]`)
		require.JSONEq(t, `{"count":3,"hll":"0102"}`, response)
		gw.Search.WithLock(func() {
			gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) {
				return 0, fault.New(fault.Restricted, "count filter requires narrower constraints")
			}
		})
		status, response = gw.Post("alice", "/count", `[{}]`)
		require.Equal(t, http.StatusBadRequest, status)
		require.JSONEq(t, `{"code":"invalid","error":"count filter requires narrower constraints"}`, response)
	})
}

func TestAPI_LimitsBodySize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.MaxMessageSize = 100
		}))
		status, response := gw.Post("alice", "/count", `[{"search":"`+strings.Repeat("x", 100)+`"}]`)
		require.Equal(t, http.StatusRequestEntityTooLarge, status)
		require.JSONEq(t, `{"code":"too_large","error":"the body is too large (maximum 100 bytes)"}`, response)
	})
}

func TestAPI_SlowBodiesDoNotUseRequestSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxHTTPRequests = 2 }))
		var slow []net.Conn
		for range 10 {
			c, err := gw.DialContext(t.Context(), "tcp", gw.Addr)
			require.NoError(t, err)
			defer c.Close()
			token := gatewaytest.Token(t, "alice", "/query", "a different body").Get("Authorization")
			_, err = io.WriteString(c, "POST /query HTTP/1.1\r\nHost: "+gatewaytest.OpenHost+
				"\r\nAuthorization: "+token+"\r\nContent-Length: 100\r\n\r\n[")
			require.NoError(t, err)
			slow = append(slow, c)
		}
		for range 3 {
			status, response := gw.Post("alice", "/count", `[{"kinds":[2]}]`)
			require.Equal(t, http.StatusOK, status, response)
		}
		for _, c := range slow {
			_, err := io.WriteString(c, strings.Repeat(" ", 98)+"]")
			require.NoError(t, err)
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			require.NoError(t, err)
			defer resp.Body.Close()
			require.Equal(t, http.StatusUnauthorized, resp.StatusCode)
			require.False(t, resp.Close, "the connection must be reusable once the body is read")
		}
	})
}

func TestAPI_RejectsWrongMethod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		for _, path := range []string{"/query", "/count"} {
			status, header, body := gw.Request(http.MethodGet, gatewaytest.OpenHost, path, nil)
			require.Equal(t, http.StatusMethodNotAllowed, status)
			require.Equal(t, "application/json", header.Get("Content-Type"))
			require.JSONEq(t, `{"code":"method_not_allowed","error":"method not allowed"}`, body)
			require.Equal(t, "POST, OPTIONS", header.Get("Allow"))
			status, header, _ = gw.Request(http.MethodOptions, gatewaytest.OpenHost, path, nil)
			require.Equal(t, http.StatusNoContent, status)
			require.Contains(t, header.Get("Access-Control-Allow-Headers"), "Authorization")
		}
	})
}
