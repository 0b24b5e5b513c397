package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"os"
	"sync"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

// callerHeader carries an Caller as JSON.
const callerHeader = "Apiary-Caller"

// NewProxy returns a reverse proxy to backend, which is normally an *rpc.Peers. The method, URL and
// end-to-end headers are forwarded unchanged. Upgrades and trailers are not supported. The
// backend's response headers replace any that are already set.
//
// A transfer may take any amount of time, but is aborted after a minute without progress. The proxy
// responds with 408 if the client stalls, 504 if the backend stalls, and 503 if the backend is
// unavailable. If the response has already started, it closes the connection instead. The server
// must call [Linger] after the proxy.
func NewProxy(backend http.RoundTripper, log *slog.Logger) http.Handler {
	proxy := &httputil.ReverseProxy{
		Transport:     backend,
		Rewrite:       rewrite,
		FlushInterval: -1,
		BufferPool:    &bufferPool{},
		ErrorLog:      slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			switch cause := context.Cause(r.Context()); {
			case errors.Is(cause, os.ErrDeadlineExceeded):
				Fail(w, Reject(errcode.UploadTooSlow, "the upload is too slow"))
				return
			case cause != nil:
				err = cause
			default:
				err = fault.Wrap(fault.Overloaded, "", err)
			}
			if fault.Retryable(fault.ReasonOf(err)) {
				log.LogAttrs(r.Context(), slog.LevelWarn, "proxied request failed",
					slog.String("route", r.Pattern), slog.Any(telemetry.KeyError, err))
			}
			Fail(w, err)
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		t := startTransfer(w, r, cancel)
		defer t.finish()
		r = r.WithContext(ctx)
		r.Body = io.NopCloser(t) // the server closes the real body
		proxy.ServeHTTP(t, r)
	})
}

// rewrite runs after hop-by-hop headers have been removed, so a client cannot drop callerHeader by
// naming it in Connection.
func rewrite(r *httputil.ProxyRequest) {
	caller := CallerFrom(r.In.Context())
	setCaller(r.Out, caller)
	r.Out.Header.Del("Connection")
	r.Out.Header.Del("Upgrade")
	r.Out.Host = caller.Host
	r.Out.URL.Scheme = "http"
	r.Out.URL.Host = caller.Host
	r.Out.URL.RawQuery = r.In.URL.RawQuery // NIP-98 signs the exact bytes
}

func setCaller(r *http.Request, caller Caller) {
	encoded, _ := json.Marshal(caller) // a Caller always marshals
	r.Header.Set(callerHeader, string(encoded))
}

// Receive returns middleware that makes the forwarded Caller available to next through [CallerFrom]. It
// responds with 403 to requests that have none. The operator's key cannot speak for anyone else.
func Receive(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var caller Caller
		err := json.Unmarshal([]byte(r.Header.Get(callerHeader)), &caller)
		switch {
		case rpc.FromOperator(r.Context()):
			caller = Caller{Operator: true}
		case err != nil || (caller.Community == 0) != caller.Operator:
			Fail(w, fault.New(fault.Restricted, "this is an internal port; send the request to the gateway"))
			return
		}
		next.ServeHTTP(w, r.WithContext(WithCaller(r.Context(), caller)))
		Linger(w, r)
	})
}

const bufferSize = 64 << 10

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) Get() []byte {
	if b, ok := p.pool.Get().(*[bufferSize]byte); ok {
		return b[:]
	}
	return make([]byte, bufferSize)
}

func (p *bufferPool) Put(b []byte) { p.pool.Put((*[bufferSize]byte)(b)) }
