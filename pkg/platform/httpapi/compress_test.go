package httpapi_test

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

func serveEncoded(t *testing.T, m *httpapi.Mux, route *api.Route, body, accepted string) *httptest.ResponseRecorder {
	t.Helper()
	ctx := httpapi.WithCaller(t.Context(), member)
	r := httptest.NewRequestWithContext(ctx, route.Method(), route.Path(), strings.NewReader(body))
	r.Header.Set("Accept-Encoding", accepted)
	w := httptest.NewRecorder()
	m.Handler(route).ServeHTTP(w, r)
	return w
}

func TestMux_CompressesAPageIfTheClientAccepts(t *testing.T) {
	t.Parallel()
	m := httpapi.NewMux(httpapi.Config{Service: api.Gateway, Log: discard})
	m.Handle(api.GetHistory, func(_ context.Context, _ httpapi.Caller, in api.HistoryRequest) (api.HistoryPage, error) {
		message := `{"content":"` + strings.Repeat("buzz ", 10*in.Limit) + `"}`
		return api.HistoryPage{Messages: []api.RawEvent{api.RawEvent(message)}}, nil
	})
	const large = `{"channel":"lobby","limit":200}`
	plain := serveEncoded(t, m, api.GetHistory.Route, large, "").Body.String()
	require.Contains(t, plain, "buzz")
	for accepted, compressed := range map[string]bool{
		"gzip": true, "br, GZIP;q=0.5, zstd": true, "": false, "br": false, "gzip; q=0": false, "gzip;x": false,
	} {
		w := serveEncoded(t, m, api.GetHistory.Route, large, accepted)
		require.Equal(t, "Accept-Encoding", w.Header().Get("Vary"))
		require.Equal(t, strconv.Itoa(w.Body.Len()), w.Header().Get("Content-Length"))
		require.Equal(t, compressed, w.Header().Get("Content-Encoding") == "gzip", accepted)
		var body io.Reader = w.Body
		if compressed {
			require.Less(t, w.Body.Len(), len(plain)/2)
			var err error
			body, err = gzip.NewReader(w.Body)
			require.NoError(t, err)
		}
		decoded, err := io.ReadAll(body)
		require.NoError(t, err)
		require.Equal(t, plain, string(decoded), accepted)
	}
	small := serveEncoded(t, m, api.GetHistory.Route, `{"channel":"lobby","limit":1}`, "gzip")
	require.Empty(t, small.Header().Get("Content-Encoding"))
}

func TestMux_NeverCompressesACredential(t *testing.T) {
	t.Parallel()
	m := httpapi.NewMux(httpapi.Config{Service: api.Ingest, Log: discard})
	secret := strings.Repeat("secret", 1000)
	m.Handle(api.ListTokens, func(context.Context, httpapi.Caller, api.TokenQuery) (api.TokenList, error) {
		return api.TokenList{Tokens: []api.Token{{Secret: secret}}}, nil
	})
	w := serveEncoded(t, m, api.ListTokens.Route, "", "gzip")
	require.Equal(t, http.StatusOK, w.Code)
	require.Contains(t, w.Body.String(), secret)
}

func TestRoutes_CompressNoFieldThatLooksLikeACredential(t *testing.T) {
	t.Parallel()
	suspect := regexp.MustCompile(`(?i)secret|token|password|credential|nsec|^code$|url$`)
	var fields func(t reflect.Type, depth int) []string
	fields = func(t reflect.Type, depth int) (names []string) {
		switch {
		case depth == 0:
		case t.Kind() == reflect.Pointer, t.Kind() == reflect.Slice, t.Kind() == reflect.Map:
			names = fields(t.Elem(), depth-1)
		case t.Kind() == reflect.Struct:
			for field := range t.Fields() {
				names = append(append(names, field.Name), fields(field.Type, depth-1)...)
			}
		}
		return names
	}
	require.Contains(t, fields(api.ListTokens.Route.Out, 8), "Secret", "the walk must reach nested fields")
	for _, route := range api.Routes() {
		if route.Compress {
			for _, name := range fields(route.Out, 8) {
				require.NotRegexp(t, suspect, name, route.Pattern)
			}
		}
	}
}

// A join request is the only stored event to which the relay's protocol adds a credential: its invite code.
func TestRoutes_CompressNoJoinRequest(t *testing.T) {
	t.Parallel()
	require.False(t, api.QueryEvents.Route.Compress, "a filter can select any kind")
	require.NotContains(t, api.MessageKinds(), nostr.KindJoinRequest, "pages are compressed")
	require.False(t, kind.Of(nostr.KindJoinRequest).Searchable, "search results are compressed")
	require.True(t, nostr.KindRelayInvite.IsEphemeral(), "no read finds the event with a new invite's code")
}
