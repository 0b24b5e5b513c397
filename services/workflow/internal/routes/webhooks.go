package routes

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/workflow/internal/engine"
	"github.com/apiary-relay/apiary/services/workflow/internal/incoming"
)

func (s *server) handleWebhooks(m *httpapi.Mux) {
	m.Handle(api.CreateWebhook, s.webhooks.Create)
	m.Handle(api.ListWebhooks, s.webhooks.List)
	m.Handle(api.RevokeWebhook, s.revokeWebhook)
	m.Handle(api.RotateWebhook, s.webhooks.Rotate)
	m.HandleRaw(s.postMessage(false), api.PostWebhook, api.PostWebhookWithSecret)
	m.HandleRaw(s.postMessage(true), api.PostMattermostWebhook)
	m.HandleRaw(s.withBody(s.trigger), api.TriggerWorkflow)
}

func (s *server) revokeWebhook(ctx context.Context, c httpapi.Caller, in api.WebhookRef) (api.Empty, error) {
	return api.Empty{}, s.webhooks.Revoke(ctx, c, in.ID)
}

// withBody reads the body of a request that the gateway has not authenticated, and calls next within
// the service's limits.
func (s *server) withBody(
	next func(context.Context, http.ResponseWriter, *http.Request, []byte) error,
) httpapi.RawHandler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if r.ContentLength < 0 || r.ContentLength > workflow.MaxSize {
			abort := func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) }
			release, ok := s.bodies.Acquire(httpapi.CallerFrom(r.Context()).QuotaOwner(), abort)
			if !ok {
				return fault.New(fault.Overloaded, "")
			}
			defer release()
		}
		body, err := httpapi.ReadBody(w, r, workflow.MaxPayloadSize)
		if err != nil {
			return err
		}
		return s.mux.Limit(r.Context(), func(ctx context.Context) error { return next(ctx, w, r, body) })
	}
}

// postMessage responds with the plain text "ok", as Slack and Mattermost do. Some senders require it.
func (s *server) postMessage(mattermost bool) httpapi.RawHandler {
	return s.withBody(func(ctx context.Context, w http.ResponseWriter, r *http.Request, body []byte) error {
		err := s.webhooks.Receive(ctx, incoming.Request{
			Community: httpapi.CallerFrom(ctx).Community,
			ID:        r.PathValue("id"), Secret: r.PathValue("secret"), Header: r.Header, Body: body, Mattermost: mattermost,
		})
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = io.WriteString(w, "ok") // fails only if the client has disconnected
		return nil
	})
}

func (s *server) trigger(ctx context.Context, w http.ResponseWriter, r *http.Request, body []byte) error {
	id, err := uuid.Parse(r.PathValue("id"))
	if err != nil {
		return fault.New(fault.Invalid, "id must be a valid UUID")
	}
	run, err := s.engine.StartHook(ctx, engine.Hook{
		Community:      httpapi.CallerFrom(ctx).Community,
		Workflow:       id,
		Secret:         cmp.Or(r.Header.Get("X-Webhook-Secret"), r.URL.Query().Get("secret")),
		IdempotencyKey: r.Header.Get("Idempotency-Key"),
		ContentType:    r.Header.Get("Content-Type"),
		Chain:          r.Header.Get(workflow.ChainHeader),
		Body:           body,
	})
	if err != nil {
		return err
	}
	httpapi.WriteJSON(w, http.StatusAccepted, api.Triggered{RunID: run, WorkflowID: id, Status: api.StatusPending})
	return nil
}
