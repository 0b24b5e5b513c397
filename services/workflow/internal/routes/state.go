package routes

import (
	"context"
	"io"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/workflow"
	"github.com/apiary-relay/apiary/services/workflow/internal/engine"
)

func (a *server) settings(w http.ResponseWriter, r *http.Request) {
	a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
		return a.engine.Settings(ctx, int64(httpapi.CallerFrom(ctx).Community))
	})
}

// change applies a request to a workflow.
type change func(context.Context, *engine.History, *http.Request) error

// stateHandler applies a change, unless it is nil, and responds with the workflow's state.
func (a *server) stateHandler(apply change) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
			history, err := a.openHistory(ctx, r)
			if err == nil && apply != nil {
				err = apply(ctx, history, r)
			}
			if err != nil {
				return nil, err
			}
			return history.State(ctx)
		})
	}
}

func suspend(suspended bool) change {
	return func(ctx context.Context, h *engine.History, _ *http.Request) error { return h.Suspend(ctx, suspended) }
}

func setSecret(ctx context.Context, h *engine.History, r *http.Request) error {
	body, err := io.ReadAll(io.LimitReader(r.Body, workflow.MaxSize)) // the gateway has buffered it
	if err != nil {
		return fault.Wrap(fault.Invalid, "cannot read the body", err)
	}
	var secret workflow.SecretValue
	if err := httpapi.DecodeJSON(body, &secret); err != nil {
		return err
	}
	return h.SetSecret(ctx, r.PathValue("name"), secret)
}

func deleteSecret(ctx context.Context, h *engine.History, r *http.Request) error {
	return h.DeleteSecret(ctx, r.PathValue("name"))
}
