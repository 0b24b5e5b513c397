// Package routes serves incoming webhooks, run history, and workflow and notification settings. The
// gateway resolves the community and, except for webhooks and unsubscribing, authenticates the caller.
package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/pkg/workflow"
	"github.com/apiary-relay/apiary/services/workflow/internal/engine"
	"github.com/apiary-relay/apiary/services/workflow/internal/incoming"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
)

const (
	requestTimeout = 10 * time.Second
	// maxConcurrent keeps requests, which may be anonymous, from taking every database connection.
	maxConcurrent = 4
	maxPageSize   = 100
	// maxLargeBodies bounds the memory of webhook bodies, which are read before their secret is checked.
	maxLargeBodies = 128
)

type server struct {
	engine   *engine.Engine
	webhooks *incoming.Service
	notify   *notify.Service
	log      *slog.Logger
	slots    *limit.Shares
	bodies   *limit.Pool
}

// New returns the handler. Each request's context must carry an httpapi.Caller.
func New(
	e *engine.Engine, webhooks *incoming.Service, n *notify.Service, log *slog.Logger, meter metric.Meter,
) http.Handler {
	a := &server{
		engine: e, webhooks: webhooks, notify: n, log: telemetry.Sampled(log, requestTimeout),
		slots:  limit.NewShares(meter, "workflow.requests", limit.Turns(maxConcurrent)),
		bodies: limit.NewPool(meter, "workflow.large-bodies", maxLargeBodies),
	}
	mux := http.NewServeMux()
	for pattern, h := range a.routes() {
		mux.Handle(pattern, h)
	}
	return mux
}

func (a *server) routes() map[string]http.HandlerFunc {
	return map[string]http.HandlerFunc{
		"POST /hooks/{id}":                         a.withBody(a.hook),
		"POST /webhooks/{id}":                      a.withBody(a.postMessage),
		"POST /webhooks/{id}/{secret}":             a.withBody(a.postMessage),
		"POST /api/webhooks":                       a.createWebhook,
		"GET /api/webhooks":                        a.listWebhooks,
		"DELETE /api/webhooks/{id}":                a.revokeWebhook,
		"POST /workflows/validate":                 a.validate,
		"GET /workflows/settings":                  a.settings,
		"GET /workflows/{id}":                      a.stateHandler(nil),
		"POST /workflows/{id}/disable":             a.stateHandler(suspend(true)),
		"POST /workflows/{id}/enable":              a.stateHandler(suspend(false)),
		"PUT /workflows/{id}/secrets/{name}":       a.stateHandler(setSecret),
		"DELETE /workflows/{id}/secrets/{name}":    a.stateHandler(deleteSecret),
		"GET /workflows/{id}/runs":                 a.runs,
		"GET /workflows/{id}/runs/{run}":           runHandler(a, (*engine.History).Run),
		"GET /workflows/{id}/runs/{run}/approvals": runHandler(a, (*engine.History).Approvals),
		"POST /workflows/{id}/runs/{run}/cancel":   runHandler(a, (*engine.History).Cancel),

		"GET /api/notifications":                 a.accountHandler(nil),
		"POST /api/notifications/preferences":    a.accountHandler(fromBody((*notify.Service).SetPreferences)),
		"POST /api/notifications/devices":        a.accountHandler(fromBody((*notify.Service).AddDevice)),
		"DELETE /api/notifications/devices/{id}": a.accountHandler(removeDevice),
		"PUT /api/notifications/email":           a.accountHandler(fromBody((*notify.Service).SetAddress)),
		"POST /api/notifications/email/verify":   a.accountHandler(fromBody((*notify.Service).VerifyAddress)),
		"DELETE /api/notifications/email":        a.accountHandler(removeAddress),
		"PUT /api/notifications/settings":        a.accountHandler(fromBody((*notify.Service).SetSettings)),
		"POST /api/notifications/activity":       a.reportActivity,
		"GET /unsubscribe/{token}":               confirmUnsubscribe,
		"POST /unsubscribe/{token}":              a.unsubscribe,
	}
}

// respond writes the result of call as JSON.
func (a *server) respond(w http.ResponseWriter, r *http.Request, status int, fn func(context.Context) (any, error)) {
	result, err := a.call(r, fn)
	if err != nil {
		httpapi.Fail(w, err)
		return
	}
	httpapi.WriteJSON(w, status, result)
}

// call calls fn within the concurrency limit and timeout. Its error is safe to send.
func (a *server) call(r *http.Request, fn func(context.Context) (any, error)) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	result, err := a.withSlot(ctx, fn)
	if _, public := errors.AsType[*fault.Error](err); err != nil && !public {
		a.log.WarnContext(ctx, "request failed", slog.String("route", r.Pattern), slog.Any("error", err))
		err = fault.New(fault.Overloaded, "workflows are unavailable, try again")
	}
	return result, err
}

// withSlot calls fn in a concurrency slot. Slots rotate among communities and their clients, so a
// flood of anonymous webhook requests cannot starve other callers.
func (a *server) withSlot(ctx context.Context, fn func(context.Context) (any, error)) (any, error) {
	slot, err := a.slots.Acquire(ctx, httpapi.CallerFrom(ctx).Payer(), 1)
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	return fn(ctx)
}

// validate checks the definition in the body without saving it. The response lists the first
// problem, if there is one.
func (a *server) validate(w http.ResponseWriter, r *http.Request) {
	source, err := io.ReadAll(io.LimitReader(r.Body, workflow.MaxSize+1))
	if err != nil {
		httpapi.Error(w, http.StatusBadRequest, "cannot read the body")
		return
	}
	a.respond(w, r, http.StatusOK, func(context.Context) (any, error) {
		problems := []map[string]any{}
		_, err := workflow.Parse(string(source))
		if e, ok := errors.AsType[*workflow.Error](err); ok {
			problems = append(problems, map[string]any{"line": e.Line, "column": e.Column, "message": e.Message})
		}
		return map[string]any{"problems": problems}, nil
	})
}

// withBody reads the body of a request that the gateway has not authenticated, and calls next.
func (a *server) withBody(next func(http.ResponseWriter, *http.Request, []byte)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength < 0 || r.ContentLength > workflow.MaxSize {
			abort := func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) }
			release, ok := a.bodies.Acquire(httpapi.CallerFrom(r.Context()).Payer(), abort)
			if !ok {
				httpapi.Fail(w, fault.New(fault.Overloaded, ""))
				return
			}
			defer release()
		}
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, workflow.MaxPayloadSize))
		if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
			httpapi.Error(w, http.StatusRequestEntityTooLarge,
				fmt.Sprintf("the body exceeds %d bytes", workflow.MaxPayloadSize))
			return
		} else if err != nil {
			httpapi.Error(w, http.StatusBadRequest, "cannot read the body")
			return
		}
		next(w, r, body)
	}
}

func (a *server) hook(w http.ResponseWriter, r *http.Request, body []byte) {
	a.respond(w, r, http.StatusAccepted, func(ctx context.Context) (any, error) {
		id, err := pathID(r, "id")
		if err != nil {
			return nil, err
		}
		run, err := a.engine.StartHook(ctx, engine.Hook{
			Community:      int64(httpapi.CallerFrom(ctx).Community),
			Workflow:       id,
			Secret:         cmp.Or(r.Header.Get("X-Webhook-Secret"), r.URL.Query().Get("secret")),
			IdempotencyKey: r.Header.Get("Idempotency-Key"),
			ContentType:    r.Header.Get("Content-Type"),
			Chain:          r.Header.Get(workflow.ChainHeader),
			Body:           body,
		})
		return map[string]any{"run_id": run, "workflow_id": id, "status": workflow.Pending}, err
	})
}

func (a *server) runs(w http.ResponseWriter, r *http.Request) {
	a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
		cursor, size, err := parsePage(r.URL.Query())
		if err != nil {
			return nil, err
		}
		history, err := a.openHistory(ctx, r)
		if err != nil {
			return nil, err
		}
		return history.Runs(ctx, cursor, size)
	})
}

// runHandler serves a History method that takes a run ID.
func runHandler[T any](a *server, method func(*engine.History, context.Context, uuid.UUID) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
			run, err := pathID(r, "run")
			if err != nil {
				return nil, err
			}
			history, err := a.openHistory(ctx, r)
			if err != nil {
				return nil, err
			}
			return method(history, ctx, run)
		})
	}
}

func (a *server) openHistory(ctx context.Context, r *http.Request) (*engine.History, error) {
	id, err := pathID(r, "id")
	if err != nil {
		return nil, err
	}
	caller := httpapi.CallerFrom(ctx)
	return a.engine.OpenHistory(ctx, int64(caller.Community), id, caller.PubKey)
}

func pathID(r *http.Request, name string) (uuid.UUID, error) {
	id, err := uuid.Parse(r.PathValue(name))
	if err != nil {
		return id, fault.New(fault.Invalid, "workflow and run IDs must be UUIDs")
	}
	return id, nil
}

func parsePage(query url.Values) (cursor workflow.Cursor, size int, err error) {
	size, err = strconv.Atoi(cmp.Or(query.Get("limit"), "20"))
	if err != nil || size < 1 || size > maxPageSize {
		return cursor, 0, fault.New(fault.Invalid, fmt.Sprintf("limit must be from 1 to %d", maxPageSize))
	}
	if !query.Has("before") && !query.Has("before_id") {
		return cursor, size, nil
	}
	if cursor.Before, err = time.Parse(time.RFC3339, query.Get("before")); err == nil {
		cursor.BeforeID, err = uuid.Parse(query.Get("before_id"))
	}
	if err != nil {
		return cursor, 0, fault.New(fault.Invalid, "before (RFC 3339) and before_id (UUID) must be given together")
	}
	return cursor, size, nil
}
