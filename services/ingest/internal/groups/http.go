package groups

import (
	"context"
	"io"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// maxBody is the maximum size of a request body in bytes.
const maxBody = 16 << 10

// Route handles a request that the gateway has authenticated, and returns the JSON response.
type Route func(r *http.Request) (any, error)

// Routes returns the handlers of /api/groups by http.ServeMux pattern.
func (s *Store) Routes() map[string]Route {
	return map[string]Route{
		"GET /api/groups":                                s.serveList,
		"POST /api/groups":                               s.serveCreate,
		"GET /api/groups/{handle}":                       ofGroup(s.serveGet),
		"POST /api/groups/{handle}":                      ofGroup(s.serveUpdate),
		"DELETE /api/groups/{handle}":                    ofGroup(s.serveDelete),
		"PUT /api/groups/{handle}/channels/{channel}":    ofLink(s.Link),
		"DELETE /api/groups/{handle}/channels/{channel}": ofLink(s.Unlink),
	}
}

func callerOf(r *http.Request) Caller {
	c := httpapi.CallerFrom(r.Context())
	return Caller{Community: int64(c.Community), Key: c.PubKey}
}

func decode(r *http.Request, v any) error {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody))
	if err != nil {
		return fault.Wrap(fault.Invalid, "cannot read the body", err)
	}
	return httpapi.DecodeJSON(body, v)
}

func ofGroup(next func(r *http.Request, handle string) (any, error)) Route {
	return func(r *http.Request) (any, error) {
		if !api.ValidHandle(r.PathValue("handle")) {
			return nil, errNotFound
		}
		return next(r, r.PathValue("handle"))
	}
}

func ofLink(change func(ctx context.Context, c Caller, handle, h string) error) Route {
	return ofGroup(func(r *http.Request, handle string) (any, error) {
		if !nostr.ValidChannelID(r.PathValue("channel")) {
			return nil, errNoChannel
		}
		return struct{}{}, change(r.Context(), callerOf(r), handle, r.PathValue("channel"))
	})
}

func (s *Store) serveList(r *http.Request) (any, error) {
	h := r.URL.Query().Get("channel")
	if h != "" && !nostr.ValidChannelID(h) {
		return nil, fault.New(fault.Invalid, "channel must be a channel ID")
	}
	return s.List(r.Context(), callerOf(r), h)
}

func (s *Store) serveCreate(r *http.Request) (any, error) {
	var req api.GroupRequest
	if err := decode(r, &req); err != nil {
		return nil, err
	}
	if err := s.Create(r.Context(), callerOf(r), req); err != nil {
		return nil, err
	}
	return s.serveGet(r, req.Handle)
}

func (s *Store) serveGet(r *http.Request, handle string) (any, error) {
	return s.Get(r.Context(), callerOf(r), handle)
}

func (s *Store) serveUpdate(r *http.Request, handle string) (any, error) {
	var u api.GroupUpdate
	if err := decode(r, &u); err != nil {
		return nil, err
	}
	return struct{}{}, s.Update(r.Context(), callerOf(r), handle, u)
}

func (s *Store) serveDelete(r *http.Request, handle string) (any, error) {
	return struct{}{}, s.Delete(r.Context(), callerOf(r), handle)
}
