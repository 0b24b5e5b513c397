package routes

import (
	"context"
	"io"
	"net/http"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/workflow"
	"github.com/apiary-relay/apiary/services/workflow/internal/incoming"
)

// postMessage responds with the plain text "ok", as Slack does. Some senders require it.
func (a *server) postMessage(w http.ResponseWriter, r *http.Request, body []byte) {
	_, err := a.call(r, func(ctx context.Context) (any, error) {
		return nil, a.webhooks.Receive(ctx, incoming.Request{
			Community: int64(httpapi.CallerFrom(ctx).Community),
			ID:        r.PathValue("id"), Secret: r.PathValue("secret"), Header: r.Header, Body: body,
		})
	})
	if err != nil {
		httpapi.Fail(w, err)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, "ok") // fails only if the client has disconnected
}

func (a *server) createWebhook(w http.ResponseWriter, r *http.Request) {
	a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
		body, err := io.ReadAll(io.LimitReader(r.Body, workflow.MaxSize)) // the gateway has buffered it
		if err != nil {
			return nil, fault.Wrap(fault.Invalid, "cannot read the body", err)
		}
		var request api.WebhookRequest
		if err := httpapi.DecodeJSON(body, &request); err != nil {
			return nil, err
		}
		return a.webhooks.Create(ctx, httpapi.CallerFrom(ctx), request)
	})
}

func (a *server) listWebhooks(w http.ResponseWriter, r *http.Request) {
	a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
		return a.webhooks.List(ctx, httpapi.CallerFrom(ctx), r.URL.Query().Get("channel"))
	})
}

func (a *server) revokeWebhook(w http.ResponseWriter, r *http.Request) {
	a.respond(w, r, http.StatusOK, func(ctx context.Context) (any, error) {
		id, err := uuid.Parse(r.PathValue("id"))
		if err != nil {
			return nil, incoming.ErrNotFound
		}
		return struct{}{}, a.webhooks.Revoke(ctx, httpapi.CallerFrom(ctx), id)
	})
}
