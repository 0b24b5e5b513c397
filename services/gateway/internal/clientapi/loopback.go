package clientapi

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/api"
)

// loopback is an http.RoundTripper that serves requests in this process, as if the client of origin had
// sent them. They pass the same checks and limits as that client's own.
type loopback struct {
	router http.Handler
	origin *http.Request
	// idempotencyKey stands for origin, which posts at most one message however often the SDK retries.
	idempotencyKey string
}

func (l loopback) RoundTrip(out *http.Request) (*http.Response, error) {
	ctx := out.Context()
	in := out.Clone(ctx)
	in.Host = l.origin.Host
	in.RemoteAddr = l.origin.RemoteAddr
	in.Body = cmp.Or(in.Body, io.ReadCloser(http.NoBody))
	in.Header.Del("Expect")
	in.Header.Set(api.IdempotencyKeyHeader, l.idempotencyKey)
	for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Host"} {
		in.Header[name] = l.origin.Header[name]
	}
	body, pipe := io.Pipe()
	stop := context.AfterFunc(ctx, func() { _ = pipe.CloseWithError(ctx.Err()) })
	w := &pipedResponse{PipeWriter: pipe, header: http.Header{}, body: body, started: make(chan *http.Response, 1)}
	go func() {
		defer stop()
		defer func() {
			if recover() != nil { // the router has logged it, unless it only aborts the response
				_ = pipe.CloseWithError(io.ErrUnexpectedEOF)
			}
			w.WriteHeader(http.StatusOK)
			_ = pipe.Close() // it keeps an earlier error
		}()
		l.router.ServeHTTP(w, in)
	}()
	return <-w.started, nil
}

// pipedResponse is an http.ResponseWriter that streams to an http.Response.
type pipedResponse struct {
	*io.PipeWriter
	header  http.Header
	body    io.ReadCloser
	started chan *http.Response
	sent    bool
}

func (w *pipedResponse) Header() http.Header { return w.header }

func (w *pipedResponse) WriteHeader(status int) {
	if !w.sent {
		w.sent = true
		w.started <- &http.Response{
			Status: strconv.Itoa(status), StatusCode: status, Header: w.header.Clone(), Body: w.body, ContentLength: -1,
		}
	}
}

func (w *pipedResponse) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.PipeWriter.Write(p)
}
