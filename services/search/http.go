package search

import (
	"context"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// ServeHTTP serves search's operations on its internal port.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

func (s *Service) buildHandler(deps Deps) (http.Handler, error) {
	// A gateway limits its queries, but not the requests that it forwards. Those wait here, because a storm of
	// starting apps would otherwise use up the query slots, and get the reads of connected people refused.
	maxRequests := max(int(s.cfg.MaxRequests)/4, 1)
	m := httpapi.NewMux(httpapi.Config{Service: api.Search, Log: deps.Log, Meter: deps.Meter, MaxRequests: maxRequests})
	m.Handle(api.ReadManagement, inSlot(s, s.readManagement))
	m.Handle(api.ListReports, inSlot(s, s.listReports))
	m.Handle(api.ListModerationActions, inSlot(s, s.listActions))
	m.Handle(api.ListRestrictions, inSlot(s, s.listRestrictions))
	m.Handle(api.ListChannels, s.listChannels)
	m.Handle(api.ListChannelMembers, s.listChannelMembers)
	m.Handle(api.ListMembers, s.listMembers)
	m.Handle(api.FindUsers, s.findUsers)
	m.Handle(api.StartReindex, s.startReindex)
	m.Handle(api.GetReindex, s.getReindex)
	return m.Build()
}

// inSlot makes a moderator's request share the slots of queries.
func inSlot[In, Out any](s *Service, handle httpapi.Handler[In, Out]) httpapi.Handler[In, Out] {
	return func(ctx context.Context, c httpapi.Caller, in In) (out Out, err error) {
		end, err := s.beginRequest(ctx, callModeration)
		if err != nil {
			return out, err
		}
		defer func() { end(err) }()
		return handle(ctx, c, in)
	}
}
