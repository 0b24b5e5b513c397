package sdk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

func note(t *testing.T, content string, createdAt int64) *nostr.Event {
	t.Helper()
	return nostrtest.Event(t, "alice", nostrtest.Content(content), nostrtest.CreatedAt(createdAt))
}

// serveEvents returns a script that responds to one REQ with stored and then live events.
func serveEvents(stored []*nostr.Event, live ...*nostr.Event) func(relaytest.Conn) {
	return func(r relaytest.Conn) {
		r.Authenticate()
		r.SendEvents(r.ReplyStored(stored...).SubID, live...)
		r.Wait()
	}
}

// serveVerdict returns a script that responds to one EVENT.
func serveVerdict(accepted bool, message string) func(relaytest.Conn) {
	return func(r relaytest.Conn) {
		r.Authenticate()
		r.ReplyOK(accepted, message)
		r.Wait()
	}
}

func TestPublish_RetriesUntilFinalVerdict(t *testing.T) {
	cfg := startRelay(t,
		func(r relaytest.Conn) { r.Authenticate(); r.Read() }, // disconnects without an OK
		func(r relaytest.Conn) {
			r.Authenticate()
			r.ReplyOK(false, "error: try again")
			r.ReplyOK(true, "duplicate: already stored")
			r.Wait()
		},
	)
	event := &nostr.Event{Kind: nostr.KindText, Content: "hello"}
	receipt, err := connect(t, cfg).Publish(t.Context(), event)
	require.NoError(t, err)
	require.Equal(t, "duplicate: already stored", receipt.Message)
	require.NoError(t, event.Verify())
}

func connect(t *testing.T, cfg Config) *Client {
	t.Helper()
	c := New(cfg)
	t.Cleanup(c.Close)
	return c
}

// startRelay starts a scripted relay and returns Alice's configuration for it.
func startRelay(t *testing.T, scripts ...func(relaytest.Conn)) Config {
	t.Helper()
	return Config{URL: relaytest.Start(t, scripts...), Key: nostrtest.Key("alice")}
}

func contents(events []Event) []string {
	return convert(events, func(e Event) string { return e.Content })
}

func TestPublish_HonorsRateLimitHint(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "90")
		http.Error(w, `{"error":"slow down"}`, http.StatusTooManyRequests)
	}))
	defer server.Close()
	for _, url := range []string{
		relaytest.Start(t, serveVerdict(false, "rate-limited: quota exceeded; retry in 90s (maximum 1 event)")),
		server.URL, "ws://" + server.Listener.Addr().String(),
	} {
		ctx, cancel := context.WithCancel(t.Context())
		c := connect(t, Config{URL: url, Key: nostrtest.Key("alice")})
		c.OnRetry = func(_ error, delay time.Duration) {
			require.Greater(t, delay, 90*time.Second, url)
			cancel()
		}
		_, err := c.Publish(ctx, NewMessage("den", "hello"))
		require.ErrorIs(t, err, ErrRateLimited)
		require.ErrorIs(t, err, context.Canceled)
	}
}

func TestPublish_ClassifiesRejections(t *testing.T) {
	for message, want := range map[string]error{
		"blocked: no": ErrDenied, "restricted: no": ErrDenied, "invalid: no": ErrInvalid,
	} {
		_, err := connect(t, startRelay(t, serveVerdict(false, message))).Publish(t.Context(), NewMessage("den", ""))
		require.ErrorIs(t, err, want)
		require.NotErrorIs(t, err, ErrNotFound)
	}
}

func TestPublish_ReturnsCreatedChannel(t *testing.T) {
	for message, want := range map[string]string{
		`response:{"channel_id":"abc","created":true}`: "abc",
		"": "", `{"channel_id":"abc"}`: "", "response:{}": "", "response:abc": "",
	} {
		receipt, err := connect(t, startRelay(t, serveVerdict(true, message))).Publish(t.Context(), OpenDM())
		require.NoError(t, err)
		require.Equal(t, want, receipt.Channel, message)
	}
}

func TestSend_DoesNotRepeatWrites(t *testing.T) {
	h, cfg := newHTTPRelay(t, cannedResponse{503, `{"error":"try again"}`})
	_, err := api.CreateInvite.Call(t.Context(), connect(t, cfg), api.InviteRequest{})
	require.True(t, IsTemporary(err))
	require.Len(t, h.requests, 1)
}

func TestSend_RetriesReadsAndRateLimitedWrites(t *testing.T) {
	ok := cannedResponse{200, `{}`}
	h, cfg := newHTTPRelay(t, cannedResponse{503, `{"code":"unavailable","error":"try again"}`}, ok)
	_, err := api.SearchText.Call(t.Context(), connect(t, cfg), api.SearchRequest{Query: "x"})
	require.NoError(t, err)
	require.Len(t, h.requests, 2)

	h, cfg = newHTTPRelay(t, cannedResponse{429, `{"code":"rate_limited","error":"slow down"}`}, ok)
	_, err = api.CreateInvite.Call(t.Context(), connect(t, cfg), api.InviteRequest{})
	require.NoError(t, err)
	require.Len(t, h.requests, 2)
}

func TestSend_TellsAnUnknownHostFromAMissingResource(t *testing.T) {
	for code, want := range map[errcode.Code]bool{errcode.UnknownRoute: true, errcode.NotFound: false} {
		_, cfg := newHTTPRelay(t, cannedResponse{404, `{"code":"` + string(code) + `","error":"not found"}`})
		_, err := api.DeleteGroup.Call(t.Context(), connect(t, cfg), api.GroupRef{Handle: "design"})
		require.ErrorIs(t, err, ErrNotFound)
		require.Equal(t, want, errors.Is(err, ErrNoCommunity))
		var rejected *client.RejectedError
		require.ErrorAs(t, err, &rejected)
		require.Equal(t, code, rejected.Code)
	}
}

func TestEvents_ContinuesAfterShortPages(t *testing.T) {
	newer, older := note(t, "newer", 2), note(t, "older", 1)
	page := func(e *nostr.Event) cannedResponse { return cannedResponse{200, "[" + string(e.AppendJSON(nil)) + "]"} }
	h, cfg := newHTTPRelay(t, page(newer), page(older)) // repeats the last page, as if before_id were ignored
	events, err := Collect(connect(t, cfg).Events(t.Context(), nostr.Filter{}))
	require.NoError(t, err)
	require.Equal(t, []string{"newer", "older"}, contents(events))
	require.Contains(t, h.requests[1], `"until":2,"before_id":"`+newer.ID.String())
}

func TestDownload_VerifiesHash(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "forged")
	}))
	defer server.Close()
	body, _, err := connect(t, Config{URL: server.URL}).Download(t.Context(), strings.Repeat("ab", 32))
	require.NoError(t, err)
	defer body.Close()
	_, err = io.ReadAll(body)
	require.ErrorContains(t, err, "does not match")
}
