package fault

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
)

// Handler is HTTP middleware that recovers from panics. It logs the stack and responds with status
// 500 and a JSON error that contains the log reference. If the response has already started, it
// aborts the connection instead. http.ErrAbortHandler is propagated without logging.
func Handler(log *slog.Logger, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tw := &trackingWriter{ResponseWriter: w}
		defer func() {
			if v := recover(); v != nil {
				tw.handlePanic(r, log, v)
			}
		}()
		next.ServeHTTP(tw, r)
	})
}

// handlePanic finishes the response after the handler panicked with v.
func (w *trackingWriter) handlePanic(r *http.Request, log *slog.Logger, v any) {
	if err, ok := v.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(v)
	}
	err := panicError(v)
	// The path is not logged, because it can be a secret, such as a file's hash or an invite code.
	log.LogAttrs(r.Context(), slog.LevelError, "call failed", slog.String("method", cmp.Or(r.Pattern, r.Method)),
		slog.Any("error", err))
	if w.started {
		panic(http.ErrAbortHandler) // a partial response must not look complete
	}
	body, _ := json.Marshal(map[string]string{"error": Message(err), "code": string(errcode.Internal)})
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusInternalServerError)
	_, _ = w.Write(body) // fails only if the client disconnected
}

// trackingWriter records whether the response has started.
type trackingWriter struct {
	http.ResponseWriter
	started bool
}

func (w *trackingWriter) WriteHeader(status int) {
	w.started = true
	w.ResponseWriter.WriteHeader(status)
}

func (w *trackingWriter) Write(p []byte) (int, error) {
	w.started = true
	return w.ResponseWriter.Write(p)
}

// ReadFrom lets net/http serve files with sendfile.
func (w *trackingWriter) ReadFrom(r io.Reader) (int64, error) {
	w.started = true
	return io.Copy(w.ResponseWriter, r)
}

// Unwrap supports http.ResponseController.
func (w *trackingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
