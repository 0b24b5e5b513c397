package clientapi

import (
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/felixge/httpsnoop"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// patience is how long a sender must have waited for its giving up to count as a timeout. Many senders wait less long
// than the relay does.
const patience = 2500 * time.Millisecond

// measure makes a route count toward the SLOs, if it reads or writes messages. next is its complete handler.
func (a *API) measure(route *api.Route, next http.Handler) http.Handler {
	switch route {
	case api.CallSlack, api.CallSlackWithGet:
		return a.measureWrite(metrics.SourceSlack, next)
	case api.PostWebhook, api.PostWebhookWithSecret, api.PostMattermostWebhook, api.TriggerWorkflow:
		return a.measureWrite(metrics.SourceWebhook, next)
	case api.PostMessage.Route, api.PublishEvent.Route:
		return a.measureWrite(metrics.SourceAPI, next)
	}
	if readsFromSearch(route) || route == api.LookUpNames.Route {
		return a.measureRead(next)
	}
	return next
}

func (a *API) measureRead(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, end := a.Metrics.BeginRead(r.Context())
		status, took := serveTimed(next, w, r.WithContext(ctx))
		end(status)
		if !metrics.IsSkipped(ctx) {
			a.Metrics.Req(ctx, took.Seconds())
		}
	}
}

func (a *API) measureWrite(source metrics.Source, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, end := a.Metrics.BeginWrite(r.Context(), source)
		status, took := serveTimed(next, w, r.WithContext(ctx))
		reason := reasonOf(r, status, w.Header())
		if reason == fault.Canceled && took > patience {
			reason = fault.Timeout
		}
		end(reason, took.Seconds())
	}
}

// reasonOf classifies the response to r. Slack's refusals have the status 200.
func reasonOf(r *http.Request, status int, header http.Header) fault.Reason {
	switch {
	case status < http.StatusBadRequest && header.Get(api.SlackFailureHeader) == "":
		return fault.Accepted
	case r.Context().Err() != nil:
		return fault.Canceled
	case status == http.StatusGatewayTimeout:
		return fault.Timeout
	case status == http.StatusServiceUnavailable:
		return fault.Overloaded
	case status >= http.StatusInternalServerError && status != http.StatusNotImplemented:
		return fault.InternalFault
	case status == http.StatusTooManyRequests:
		return fault.RateLimited
	case status == http.StatusUnauthorized:
		return fault.AuthRequired
	case status == http.StatusForbidden:
		return fault.Restricted
	}
	return fault.Invalid
}

// serveTimed calls next, and returns the status and the time that the relay took to respond. That leaves out the
// transfer of both bodies, so that a slow client cannot spend an error budget. r must be a copy.
func serveTimed(next http.Handler, w http.ResponseWriter, r *http.Request) (status int, took time.Duration) {
	body := &timedBody{ReadCloser: r.Body, start: time.Now()}
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = body
	}
	begin := func(code int) {
		if status == 0 && code >= http.StatusOK {
			status = code
			took = body.sinceRead()
		}
	}
	next.ServeHTTP(httpsnoop.Wrap(w, httpsnoop.Hooks{
		WriteHeader: func(write httpsnoop.WriteHeaderFunc) httpsnoop.WriteHeaderFunc {
			return func(code int) {
				begin(code)
				write(code)
			}
		},
		Write: func(write httpsnoop.WriteFunc) httpsnoop.WriteFunc {
			return func(p []byte) (int, error) {
				begin(http.StatusOK)
				return write(p)
			}
		},
	}), r)
	begin(http.StatusOK)
	return status, took
}

// timedBody notes when a body was last read, which a proxy does in another goroutine.
type timedBody struct {
	io.ReadCloser
	start   time.Time
	reading atomic.Bool
	readAt  atomic.Int64 // since start
}

func (b *timedBody) Read(p []byte) (int, error) {
	b.reading.Store(true)
	defer b.reading.Store(false)
	n, err := b.ReadCloser.Read(p)
	b.readAt.Store(int64(time.Since(b.start)))
	return n, err
}

// sinceRead is 0 while the relay waits for the client.
func (b *timedBody) sinceRead() time.Duration {
	if b.reading.Load() {
		return 0
	}
	return time.Since(b.start) - time.Duration(b.readAt.Load())
}
