package fault_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

func TestHandler_RecoversFromPanics(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	mux := http.NewServeMux()
	mux.HandleFunc("/panic", func(http.ResponseWriter, *http.Request) { panic("secret detail") })
	mux.HandleFunc("/half", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "half")
		panic("too late")
	})
	mux.HandleFunc("/abort", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	mux.HandleFunc("/deadline", func(w http.ResponseWriter, _ *http.Request) {
		if http.NewResponseController(w).Flush() == nil {
			_, _ = io.WriteString(w, "reached")
		}
	})
	server := httptest.NewUnstartedServer(fault.Handler(slog.New(slog.NewTextHandler(&log, nil)), mux))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.Start()
	defer server.Close()
	get := func(path string) (status int, body string, err error) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+path, http.NoBody)
		require.NoError(t, err)
		resp, err := server.Client().Do(req)
		if err != nil {
			return 0, "", err
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		return resp.StatusCode, string(b), err
	}

	status, body, err := get("/panic")
	require.NoError(t, err)
	require.Equal(t, http.StatusInternalServerError, status)
	require.Regexp(t, `^\{"code":"internal","error":"internal \(ref [^)]+\)"\}$`, body)
	_, _, err = get("/half")
	require.Error(t, err, "a partial response must be aborted")
	_, _, err = get("/abort")
	require.Error(t, err)
	status, body, err = get("/deadline")
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, "reached", body)

	server.Close() // wait for handlers before reading the log
	require.Contains(t, log.String(), "/panic")
	require.Contains(t, log.String(), "secret detail")
	require.Contains(t, log.String(), "http_test.go", "the log must include the stack")
	require.Contains(t, log.String(), "too late")
	require.NotContains(t, log.String(), "/abort", "ErrAbortHandler must not be logged")
}

func TestHandler_DoesNotLogThePath(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	mux := http.NewServeMux()
	mux.HandleFunc("GET /invite/{code}", func(http.ResponseWriter, *http.Request) { panic("bug") })
	fault.Handler(slog.New(slog.NewTextHandler(&log, nil)), mux).ServeHTTP(httptest.NewRecorder(),
		httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/invite/hunter2", http.NoBody))
	require.NotContains(t, log.String(), "hunter2")
	require.Contains(t, log.String(), "GET /invite/{code}")
}
