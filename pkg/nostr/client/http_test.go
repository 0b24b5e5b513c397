package client_test

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// serve starts a server with a fixed response. It echoes the request's Authorization header.
func serve(t *testing.T, status int, body string) client.Config {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Authorization", r.Header.Get("Authorization"))
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(status)
		io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	return client.Config{URL: "ws://team.example/", Addr: server.Listener.Addr().String(), Key: nostrtest.Key("alice")}
}

func TestDial_ReportsDeclinedUpgrade(t *testing.T) {
	_, err := client.Dial(t.Context(), serve(t, http.StatusServiceUnavailable, "full"))
	var status *client.StatusError
	require.ErrorAs(t, err, &status)
	require.Equal(t, http.StatusServiceUnavailable, status.StatusCode)
	require.Equal(t, "full", string(status.Body))
}

func TestHTTPClient_SignsEachRequest(t *testing.T) {
	cfg, body := serve(t, http.StatusOK, ""), []byte("body")
	cfg.AuthTags = nostr.Tags{{"auth", "owner"}}
	var ids []nostr.ID
	for range 2 {
		resp, err := client.NewHTTP(cfg).Do(t.Context(), http.MethodPut, "/path?q=1", nil, body)
		require.NoError(t, err)
		raw, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(resp.Header.Get("Authorization"), "Nostr "))
		require.NoError(t, err)
		token, err := wire.DecodeEvent(raw, wire.DefaultLimits())
		require.NoError(t, err)
		require.NoError(t, token.Verify())
		require.Equal(t, nostr.KindHTTPAuth, token.Kind)
		require.Subset(t, token.Tags, nostr.Tags{
			{"u", "http://team.example/path?q=1"},
			{"method", "PUT"},
			{"payload", fmt.Sprintf("%x", sha256.Sum256(body))},
			{"auth", "owner"},
		})
		ids = append(ids, token.ID)
	}
	require.NotEqual(t, ids[0], ids[1], "identical requests must use different tokens")
}

func TestHTTPClient_PublishErrors(t *testing.T) {
	for _, tt := range []struct {
		status     int
		body, want string
	}{
		{200, `{"accepted":false,"message":"invalid: x"}`, "invalid: x"},
		{307, ``, "unexpected HTTP status 307 Temporary Redirect"},
		{401, `{"error":"expired"}`, "authentication failed: expired"},
		{403, `{"error":"restricted: x"}`, "restricted: x"},
		{502, `<html>`, "unexpected HTTP status 502 Bad Gateway"},
	} {
		_, err := client.NewHTTP(serve(t, tt.status, tt.body)).Publish(t.Context(), note(t, "hello"))
		require.EqualError(t, err, tt.want)
	}
}

func TestHTTPClient_QueryDiscardsForgeries(t *testing.T) {
	genuine := nostrtest.Raw(note(t, "genuine"))
	cfg := serve(t, http.StatusOK, fmt.Sprintf("[%s,%s]", nostrtest.Raw(forgery(t)), genuine))
	events, err := client.NewHTTP(cfg).Query(t.Context(), nostr.Filter{})
	require.NoError(t, err)
	require.Len(t, events, 1)
	require.Equal(t, genuine, events[0].Raw)
}

func TestHTTPClient_LimitsAResponse(t *testing.T) {
	cfg := serve(t, http.StatusOK, strings.Repeat("x", 64<<20+1))
	_, err := client.NewHTTP(cfg).Do(t.Context(), http.MethodGet, "/", nil, nil)
	require.ErrorIs(t, err, client.ErrOverflow)
}
