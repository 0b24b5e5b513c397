// Package routes serves incoming webhooks, run history and notification preferences. The gateway
// resolves the community and, except for webhooks and unsubscribing, authenticates the caller.
package routes

import (
	"log/slog"
	"net/http"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/services/workflow/internal/engine"
	"github.com/apiary-relay/apiary/services/workflow/internal/incoming"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
)

const (
	// maxConcurrent keeps requests, which may be anonymous, from taking every database connection.
	maxConcurrent = 4
	// maxLargeBodies bounds the memory of webhook bodies, which are read before their secret is checked.
	maxLargeBodies = 128
)

type server struct {
	engine   *engine.Engine
	webhooks *incoming.Service
	notify   *notify.Service
	mux      *httpapi.Mux
	bodies   *limit.PreemptivePool
}

// New returns the handler for the service's operations.
func New(
	e *engine.Engine, webhooks *incoming.Service, n *notify.Service, log *slog.Logger, meter metric.Meter,
) (http.Handler, error) {
	s := &server{
		engine: e, webhooks: webhooks, notify: n,
		bodies: limit.NewPreemptivePool(meter, "workflow.large-bodies", maxLargeBodies),
		mux: httpapi.NewMux(httpapi.Config{
			Service: api.Workflow, Log: log, Meter: meter, MaxRequests: maxConcurrent, Classify: postgres.Classify,
		}),
	}
	s.handleWorkflows(s.mux)
	s.handleWebhooks(s.mux)
	s.handleNotifications(s.mux)
	return s.mux.Build()
}
