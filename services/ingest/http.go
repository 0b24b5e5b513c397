package ingest

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/signin/scim"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// httpTimeout limits one request that the gateway has forwarded.
const httpTimeout = 20 * time.Second

// ServeHTTP serves the routes that the gateway forwards to ingest.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), httpTimeout)
	defer cancel()
	s.handler.ServeHTTP(w, r.WithContext(ctx))
}

func (s *Service) buildHandler() http.Handler {
	mux := http.NewServeMux()
	for pattern, route := range s.login.Routes() {
		mux.Handle(pattern, s.serveJSON(route))
	}
	for pattern, route := range s.groups.Routes() {
		mux.Handle(pattern, s.serveJSON(route))
	}
	provisioning := &scim.Server{DB: s.store, Groups: s.groups, PublicError: s.publicError, Observe: s.metrics.recordSCIM}
	mux.Handle(scim.Prefix+"/", provisioning)
	mux.Handle("GET /api/scim", s.serveJSON(provisioning.Status))
	return httpapi.Receive(mux)
}

// serveJSON returns a handler that responds with the result of route.
func (s *Service) serveJSON(route func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		result, err := route(r)
		if err != nil {
			httpapi.Fail(w, s.publicError(r, err))
			return
		}
		httpapi.WriteJSON(w, http.StatusOK, result)
	}
}

// publicError classifies a request's error, and logs it if it is internal.
func (s *Service) publicError(r *http.Request, err error) error {
	if errors.Is(err, txn.ErrNoCommunity) {
		return fault.Wrap(fault.NotFound, "", err)
	}
	err = txn.RPCError(err, "serve the request")
	if fault.ReasonOf(err) == fault.InternalFault {
		s.sampledLog.LogAttrs(r.Context(), slog.LevelError, "HTTP request failed",
			slog.String("route", r.Pattern), slog.Any("error", err))
	}
	return err
}
