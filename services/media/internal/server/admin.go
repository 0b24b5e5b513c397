package server

import (
	"io"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// admin restricts a JSON endpoint to owners and admins. The gateway has verified the NIP-98 token.
func (s *server) admin(endpoint func(*http.Request, catalog.User) (any, error)) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		caller := httpapi.CallerFrom(r.Context())
		u := catalog.User{Community: caller.Community, PubKey: caller.PubKey}
		access, err := s.Catalog.Access(r.Context(), u)
		if err != nil {
			return err
		}
		if !access.Moderator {
			return fault.New(fault.Restricted, "only owners and admins can manage media")
		}
		result, err := endpoint(r, u)
		if err != nil {
			return err
		}
		httpapi.WriteJSON(w, http.StatusOK, result)
		return nil
	}
}

func (s *server) usage(r *http.Request, u catalog.User) (any, error) {
	return s.Catalog.Usage(r.Context(), u.Community)
}

func (s *server) settings(r *http.Request, u catalog.User) (any, error) {
	return s.Catalog.Settings(r.Context(), u.Community)
}

func (s *server) updateSettings(r *http.Request, u catalog.User) (any, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxJSONBody))
	if err != nil {
		return nil, err
	}
	var settings blossom.Settings
	if err := httpapi.DecodeJSON(body, &settings); err != nil {
		return nil, err
	}
	if err := s.Catalog.UpdateSettings(r.Context(), u, settings); err != nil {
		return nil, err
	}
	return s.settings(r, u)
}

func (s *server) setBlocked(r *http.Request, u catalog.User) (any, error) {
	hash, _, err := blossom.ParseName(r.PathValue("blob"))
	if err != nil {
		return nil, catalog.ErrNotFound
	}
	if r.Method == http.MethodDelete {
		return map[string]bool{"blocked": false}, s.Catalog.Unblock(r.Context(), u, hash)
	}
	return map[string]bool{"blocked": true}, s.Catalog.Block(r.Context(), u, hash)
}
