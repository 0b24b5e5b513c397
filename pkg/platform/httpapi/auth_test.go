package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

const payload = "hello"

// tokenCounter accepts every token and counts them.
type tokenCounter int

func (n *tokenCounter) ConsumeToken(
	context.Context, *ingestv1.ConsumeTokenRequest, ...grpc.CallOption,
) (*ingestv1.ConsumeTokenResponse, error) {
	*n++
	return &ingestv1.ConsumeTokenResponse{}, nil
}

// signedPost returns a request from ip whose token is valid if body yields payload.
func signedPost(t *testing.T, ip string, body io.Reader, opts ...nostrtest.Option) *http.Request {
	t.Helper()
	sum := sha256.Sum256([]byte(payload))
	token := nostrtest.Event(t, "alice", append([]nostrtest.Option{
		nostrtest.Kind(nostr.KindHTTPAuth), nostrtest.CreatedAt(time.Now().Unix()),
		nostrtest.Tag("u", "https://a.example/x"), nostrtest.Tag("method", http.MethodPost),
		nostrtest.Tag("payload", hex.EncodeToString(sum[:])),
	}, opts...)...)
	ctx := WithCaller(t.Context(), Caller{Community: 1, Hosts: []string{"a.example"}, IP: netip.MustParseAddr(ip)})
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/x", body)
	r.Header.Set("Authorization", "Nostr "+base64.StdEncoding.EncodeToString(nostrtest.Raw(token)))
	return r
}

func authenticate(a *Authenticator, r *http.Request, p Policy) fault.Reason {
	p.MaxBody = len(payload)
	return fault.ReasonOf(a.Do(httptest.NewRecorder(), r, p, func(context.Context, *Request) error { return nil }))
}

func TestDo_ChecksTokenBeforeReadingBody(t *testing.T) {
	a, body := NewAuthenticator(new(tokenCounter), 1, time.Minute, nil), strings.NewReader(payload)
	malformed, wrongURL := signedPost(t, "::1", body), signedPost(t, "::1", body)
	malformed.Header.Set("Authorization", "Nostr x")
	wrongURL.URL.Path = "/y"
	expired := signedPost(t, "::1", body, nostrtest.CreatedAt(1))
	for _, r := range []*http.Request{malformed, wrongURL, expired} {
		require.Equal(t, fault.AuthRequired, authenticate(a, r, Policy{}))
	}
	deny := Policy{CheckKey: func(nostr.PubKey) error { return fault.New(fault.Restricted, "") }}
	require.Equal(t, fault.Restricted, authenticate(a, signedPost(t, "::1", body), deny))
	require.Equal(t, len(payload), body.Len())
}

func TestDo_RefusesAPITokenOnRouteWithoutScopes(t *testing.T) {
	a := NewAuthenticator(new(tokenCounter), 1, time.Minute, nil)
	r := signedPost(t, "::1", strings.NewReader(payload))
	require.Equal(t, fault.Accepted, authenticate(a, r, Policy{}))
	r.Header.Set("Authorization", "Bearer "+api.TokenPrefix+"x")
	err := a.Do(httptest.NewRecorder(), r, Policy{MaxBody: 100}, func(context.Context, *Request) error { return nil })
	require.EqualError(t, err, ErrSignatureRequired.Error())
}

func TestDo_RequiresPayloadTagOnlyWithBody(t *testing.T) {
	for name, tc := range map[string]struct {
		method string
		body   io.Reader
		want   fault.Reason
	}{
		"DELETE":              {http.MethodDelete, nil, fault.Accepted},
		"empty POST":          {http.MethodPost, nil, fault.Accepted},
		"empty chunked PUT":   {http.MethodPut, io.MultiReader(), fault.Accepted},
		"GET with a body":     {http.MethodGet, strings.NewReader(payload), fault.AuthRequired},
		"with a chunked body": {http.MethodDelete, io.MultiReader(strings.NewReader(payload)), fault.AuthRequired},
	} {
		t.Run(name, func(t *testing.T) {
			token := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindHTTPAuth), nostrtest.CreatedAt(time.Now().Unix()),
				nostrtest.Tag("u", "https://a.example/x"), nostrtest.Tag("method", tc.method))
			r := signedPost(t, "::1", tc.body)
			r.Method = tc.method
			r.Header.Set("Authorization", "Nostr "+base64.StdEncoding.EncodeToString(nostrtest.Raw(token)))
			require.Equal(t, tc.want, authenticate(NewAuthenticator(new(tokenCounter), 1, time.Minute, nil), r, Policy{}))
		})
	}
}

func TestDo_DoesNotConsumeRejectedToken(t *testing.T) {
	var consumed tokenCounter
	a := NewAuthenticator(&consumed, 1, time.Minute, nil)
	deny := Policy{Authorize: func(context.Context, *Request) error { return fault.New(fault.Restricted, "") }}
	require.Equal(t, fault.Restricted, authenticate(a, signedPost(t, "::1", strings.NewReader(payload)), deny))
	require.Equal(t, fault.AuthRequired, authenticate(a, signedPost(t, "::1", strings.NewReader("other")), Policy{}))
	require.Zero(t, consumed)
}

func TestDo_LimitsStalledBodiesPerNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAuthenticator(new(tokenCounter), 1, time.Minute, nil)
		stalled, w := io.Pipe()
		for i := range maxReaders {
			go authenticate(a, signedPost(t, fmt.Sprintf("2001:db8::%x", i), stalled), Policy{})
		}
		synctest.Wait()
		postFrom := func(ip string) fault.Reason {
			return authenticate(a, signedPost(t, ip, strings.NewReader(payload)), Policy{})
		}
		require.Equal(t, fault.Overloaded, postFrom("2001:db8::ffff"))
		require.Equal(t, fault.Accepted, postFrom("192.0.2.1"))
		w.Close()
		synctest.Wait()
		require.Equal(t, fault.Accepted, postFrom("2001:db8::ffff"))
	})
}

func TestDo_PassesKeyAndBodyAndReleasesSlot(t *testing.T) {
	a := NewAuthenticator(new(tokenCounter), 1, time.Minute, nil)
	var got string
	require.NoError(t, a.Do(httptest.NewRecorder(), signedPost(t, "::1", strings.NewReader(payload)), Policy{MaxBody: 100},
		func(_ context.Context, req *Request) error {
			got = req.PubKey.String() + string(req.Body)
			return nil
		}))
	require.Equal(t, nostrtest.PubKey("alice").String()+payload, got)
	require.Equal(t, fault.Accepted, authenticate(a, signedPost(t, "::1", strings.NewReader(payload)), Policy{}))
}

func TestDo_QueuesRequestsFairly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, served := NewAuthenticator(new(tokenCounter), 1, time.Minute, nil), make(chan string)
		report := Policy{Authorize: func(_ context.Context, req *Request) error {
			served <- req.IP.String()
			return nil
		}}
		for _, ip := range []string{"192.0.2.1", "192.0.2.1", "192.0.2.1", "192.0.2.2"} {
			go authenticate(a, signedPost(t, ip, strings.NewReader(payload)), report)
			synctest.Wait()
		}
		for _, ip := range []string{"192.0.2.1", "192.0.2.1", "192.0.2.2", "192.0.2.1"} {
			require.Equal(t, ip, <-served)
		}
	})
}

func TestDo_LimitsQueueTimeAndLargeBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, start := NewAuthenticator(new(tokenCounter), 1, time.Minute, nil), time.Now()
		results := make(chan string)
		post := func(size int) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(strings.Repeat("x", size)))
			go func() {
				err := a.Do(httptest.NewRecorder(), r, Policy{Anonymous: true, MaxBody: size},
					func(ctx context.Context, _ *Request) error {
						<-ctx.Done()
						return ctx.Err()
					})
				results <- fmt.Sprint(fault.ReasonOf(err), time.Since(start))
			}()
			synctest.Wait()
		}
		post(1) // takes the slot
		post(smallBody)
		for range maxReaders + 1 {
			post(smallBody + 1)
		}
		require.Equal(t, fmt.Sprint(fault.Overloaded, time.Duration(0)), <-results)
		for range maxReaders + 1 {
			require.Equal(t, fmt.Sprint(fault.Overloaded, time.Minute/2), <-results)
		}
		require.Equal(t, fmt.Sprint(fault.Timeout, time.Minute), <-results)
	})
}

// stalledWriter is a response that the client never reads.
type stalledWriter struct {
	http.ResponseWriter
	conn net.Conn
}

func (w stalledWriter) Write(p []byte) (int, error) { return w.conn.Write(p) }

func (w stalledWriter) SetWriteDeadline(t time.Time) error { return w.conn.SetWriteDeadline(t) }

func TestRespond_PreemptsStalledResponseOfBusiestNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMux(Config{Log: slog.New(slog.DiscardHandler), MaxResponses: 2})
		large := strings.Repeat("x", smallBody)
		busy, other := signedPost(t, "192.0.2.1", nil), signedPost(t, "192.0.2.2", nil)
		ended := make(chan error, 2)
		for range 2 {
			conn, peer := net.Pipe()
			defer peer.Close()
			go func() { ended <- m.respond(stalledWriter{httptest.NewRecorder(), conn}, busy, &api.Route{}, large) }()
		}
		synctest.Wait()
		require.Equal(t, fault.Overloaded, fault.ReasonOf(m.respond(httptest.NewRecorder(), busy, &api.Route{}, large)))
		require.NoError(t, m.respond(httptest.NewRecorder(), busy, &api.Route{}, "small"))
		require.NoError(t, m.respond(httptest.NewRecorder(), other, &api.Route{}, large))
		require.NoError(t, <-ended)
		synctest.Wait()
		require.Empty(t, ended)
	})
}
