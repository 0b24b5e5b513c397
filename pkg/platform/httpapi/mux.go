package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

const (
	// defaultTimeout limits a handler, including its wait for a slot.
	defaultTimeout = 20 * time.Second
	// defaultMaxResponses is the default of Config.MaxResponses.
	defaultMaxResponses = 32
)

// Config describes the service behind a Mux. Only Service and Log are required.
type Config struct {
	Service api.Service
	Log     *slog.Logger
	Meter   metric.Meter
	// MaxRequests limits concurrent operations. Others wait in a fair queue by community and person. 0 is
	// unlimited, for a service that has its own limit.
	MaxRequests int
	// MaxResponses limits the large responses that slow clients can keep in memory. The default is 32.
	MaxResponses int
	// Classify gives a reason to the service's own errors. Any that remain without one are internal.
	Classify func(error) error
	// Gate replaces the step that reads an operation's body and limits its concurrency and time. The
	// gateway sets it to authenticate requests too. It must call serve unless it returns an error.
	Gate Gate
	// Wrap, if set, is middleware for every route.
	Wrap func(*api.Route, http.Handler) http.Handler
	// Observe, if set, receives the outcome of each operation.
	Observe func(context.Context, error)
}

// Gate decides whether a route serves a request. The context that it passes to serve must carry the [Caller].
type Gate func(
	w http.ResponseWriter, r *http.Request, route *api.Route, serve func(context.Context, []byte) error,
) error

// Mux holds the handlers of one service's routes. Register all of them before serving.
type Mux struct {
	cfg       Config
	handlers  map[*api.Route]http.Handler
	slots     *limit.Shares
	responses *limit.PreemptivePool
}

// NewMux returns a Mux without handlers.
func NewMux(cfg Config) *Mux {
	cfg.Log = telemetry.Sampled(cfg.Log, time.Second) // an outage fails every request
	name := string(cfg.Service)
	m := &Mux{
		cfg: cfg, handlers: map[*api.Route]http.Handler{},
		responses: limit.NewPreemptivePool(cfg.Meter, name+".http-responses",
			cmp.Or(cfg.MaxResponses, defaultMaxResponses)),
	}
	if cfg.MaxRequests > 0 {
		m.slots = limit.NewShares(cfg.Meter, name+".requests", limit.FairQueue(cfg.MaxRequests))
	}
	if cfg.Gate == nil {
		m.cfg.Gate = m.readBody
	}
	return m
}

// Handler performs an operation for an authenticated caller. The input has been validated. An error
// from package fault reaches the client.
type Handler[In, Out any] func(ctx context.Context, caller Caller, in In) (Out, error)

// Handle registers the handler of an operation.
func (m *Mux) Handle[In, Out any](op api.Operation[In, Out], handle Handler[In, Out]) {
	m.register(op.Route, func(w http.ResponseWriter, r *http.Request) error {
		var out Out
		err := m.cfg.Gate(w, r, op.Route, func(ctx context.Context, body []byte) (err error) {
			var in In
			if err := decodeInput(op.Route, r, body, &in); err != nil {
				return err
			}
			caller := CallerFrom(ctx)
			if op.Route.AcceptsIdempotencyKey {
				caller.IdempotencyKey = r.Header.Get(api.IdempotencyKeyHeader)
			}
			out, err = handle(ctx, caller, in)
			return err
		})
		if err == nil {
			err = m.respond(w, r, op.Route, out)
		}
		if m.cfg.Observe != nil {
			m.cfg.Observe(r.Context(), err)
		}
		return err
	})
}

// RawHandler serves a route that another protocol defines. It either writes a response or returns an
// error. It has no deadline and no concurrency limit, unless it calls [Mux.Limit].
type RawHandler func(http.ResponseWriter, *http.Request) error

// Raw adapts a handler that writes its own errors.
func Raw(h http.HandlerFunc) RawHandler {
	return func(w http.ResponseWriter, r *http.Request) error {
		h(w, r)
		return nil
	}
}

// HandleRaw registers one handler for raw routes.
func (m *Mux) HandleRaw(handle RawHandler, routes ...*api.Route) {
	for _, route := range routes {
		m.register(route, func(w http.ResponseWriter, r *http.Request) error {
			err := handle(w, r)
			if err != nil && r.ContentLength != 0 {
				w.Header().Set("Connection", "close") // respond without waiting for the rest of the body
			}
			return err
		})
	}
}

func (m *Mux) register(route *api.Route, handle RawHandler) {
	if route.Service != m.cfg.Service || m.handlers[route] != nil {
		panic(fmt.Sprintf("httpapi: %s belongs to %s, which must register it once", route.Pattern, route.Service))
	}
	var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		telemetry.SetRoute(r.Context(), route.Pattern)
		if err := handle(w, r); err != nil {
			Fail(w, m.Public(r, err))
		}
	})
	if m.cfg.Wrap != nil {
		h = m.cfg.Wrap(route, h)
	}
	m.handlers[route] = h
}

// Handler returns the handler of one of the service's routes, or nil if it has none.
func (m *Mux) Handler(route *api.Route) http.Handler { return m.handlers[route] }

// Build returns the handler for the service's internal port. It fails if a declared route has no handler.
func (m *Mux) Build() (http.Handler, error) {
	mux := http.NewServeMux()
	mux.HandleFunc("/", NotFound)
	for _, route := range api.Routes() {
		h := m.handlers[route]
		switch {
		case route.Service != m.cfg.Service:
		case h == nil:
			return nil, fmt.Errorf("%s has no handler for %s", m.cfg.Service, route.Pattern)
		default:
			mux.Handle(route.Pattern, separateOperators(route, h))
		}
	}
	return Receive(mux), nil
}

// separateOperators keeps an operator, who has no community, off the members' routes, and the reverse.
func separateOperators(route *api.Route, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if CallerFrom(r.Context()).Operator != (route.Caller == api.Operator) && !route.AlsoOperator {
			NotFound(w, r)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// readBody is the default Gate.
func (m *Mux) readBody(
	w http.ResponseWriter, r *http.Request, route *api.Route, serve func(context.Context, []byte) error,
) error {
	body, err := ReadBody(w, r, route.MaxBody) // the gateway has buffered it
	if err != nil {
		return err
	}
	return m.limit(r.Context(), route.Timeout, func(ctx context.Context) error { return serve(ctx, body) })
}

// Limit calls fn within the service's deadline and concurrency limit, as for an operation.
func (m *Mux) Limit(ctx context.Context, fn func(context.Context) error) error {
	return m.limit(ctx, 0, fn)
}

func (m *Mux) limit(ctx context.Context, timeout time.Duration, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(timeout, defaultTimeout))
	defer cancel()
	if m.slots != nil {
		slot, err := m.slots.Acquire(ctx, CallerFrom(ctx).QuotaOwner(), 1)
		if err != nil {
			return fault.Wrap(fault.Overloaded, "", err)
		}
		defer slot.Release()
	}
	return fn(ctx)
}

// ReadBody reads a body of up to maxBytes. Its errors have reason fault.Invalid.
func ReadBody(w http.ResponseWriter, r *http.Request, maxBytes int) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(maxBytes)))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, TooLarge(fmt.Sprintf("the body is too large (maximum %d bytes)", maxBytes))
	}
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, "the body could not be read", err)
	}
	return body, nil
}

// respond sends out with status 200. After an error, it has written nothing.
func (m *Mux) respond(w http.ResponseWriter, r *http.Request, route *api.Route, out any) error {
	body, err := encodeJSON(out)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	var encoding string
	if route.Compress {
		w.Header().Add("Vary", "Accept-Encoding")
		body, encoding = compress(r.Header, body)
	}
	write := func() error {
		if encoding != "" { // not earlier, because a refusal can still take the body's place
			w.Header().Set("Content-Encoding", encoding)
		}
		writeBody(w, http.StatusOK, body)
		return nil
	}
	if len(body) <= smallBody {
		return write()
	}
	abort := func() { _ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(preemptGrace)) }
	return withSlot(m.responses, CallerFrom(r.Context()), abort, write)
}

// Public classifies a request's error, and logs it unless the client caused it. The result is safe to
// send. Only a raw handler that writes its own errors needs to call it.
func (m *Mux) Public(r *http.Request, err error) error {
	ctx := r.Context()
	if m.cfg.Classify != nil {
		err = m.cfg.Classify(err)
	}
	// The path is not logged, because it can be a secret.
	route := slog.String("route", r.Pattern)
	e := fault.From(err)
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		// An expired read deadline also cancels the context. That client still waits for its error.
		if e.Reason == fault.InternalFault {
			return fault.New(fault.Canceled, "")
		}
	case e.Reason == fault.InternalFault:
		if e.Ref == "" && e.Cause != nil { // without a cause, the message has another service's reference
			err = fault.Internal(err)
		}
		m.cfg.Log.LogAttrs(ctx, slog.LevelError, "HTTP request failed", route, slog.Any(telemetry.KeyError, err))
	case fault.Retryable(e.Reason) && e.Cause != nil:
		m.cfg.Log.LogAttrs(ctx, slog.LevelWarn, "HTTP request rejected", route, slog.Any(telemetry.KeyError, e))
	}
	return err
}
