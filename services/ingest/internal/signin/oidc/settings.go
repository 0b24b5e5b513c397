package oidc

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
)

const (
	// maxListItems limits the scopes, and the groups of each role.
	maxListItems = 100
	// maxSecretBytes limits a client secret.
	maxSecretBytes = 4096
	// peoplePage is the maximum number of people in a response.
	peoplePage = 500
)

// scopeSyntax is the scope-token of RFC 6749.
var scopeSyntax = regexp.MustCompile(`^[!#-\[\]-~]+$`)

func (s *Server) authorize(r *http.Request, least access.Role) error {
	return s.People.Authorize(r.Context(), communityOf(r), httpapi.CallerFrom(r.Context()).PubKey, least)
}

func (s *Server) getProvider(r *http.Request) (any, error) {
	if err := s.authorize(r, access.RoleAdmin); err != nil {
		return nil, err
	}
	p, err := s.People.Provider(r.Context(), communityOf(r))
	return p.Provider, err
}

// putProvider saves settings only if the issuer serves a usable discovery document.
func (s *Server) putProvider(r *http.Request) (any, error) {
	if err := s.authorize(r, access.RoleOwner); err != nil {
		return nil, err
	}
	var p api.Provider
	if err := decode(r, &p); err != nil {
		return nil, err
	}
	if err := normalize(&p); err != nil {
		return nil, err
	}
	// An owner must be able to relax the settings while the provider is down.
	if current, err := s.People.Provider(r.Context(), communityOf(r)); err != nil || current.Issuer != p.Issuer {
		if _, err := s.providers.discover(r.Context(), p.Issuer); err != nil {
			return nil, fault.New(fault.Invalid, "cannot use this issuer: "+describe(err))
		}
	}
	if err := s.People.SaveProvider(r.Context(), communityOf(r), httpapi.CallerFrom(r.Context()).PubKey, p); err != nil {
		return nil, err
	}
	saved, err := s.People.Provider(r.Context(), communityOf(r))
	return saved.Provider, err
}

// normalize applies defaults to p and validates it.
func normalize(p *api.Provider) error {
	p.GroupsClaim = cmp.Or(p.GroupsClaim, "groups")
	p.ExternalIDClaim = cmp.Or(p.ExternalIDClaim, "sub")
	if len(p.Scopes) == 0 {
		p.Scopes = []string{"profile", "email", oidc.ScopeOfflineAccess}
	}
	p.Scopes = slices.DeleteFunc(p.Scopes, func(scope string) bool { return scope == oidc.ScopeOpenID })
	values := []string{p.Issuer, p.ClientID, p.GroupsClaim, p.ExternalIDClaim}
	for _, list := range []*[]string{&p.Scopes, &p.AdminGroups, &p.MemberGroups, &p.GuestGroups} {
		if len(*list) > maxListItems {
			return fault.New(fault.Invalid, fmt.Sprintf("a list can have at most %d items", maxListItems))
		}
		*list = append([]string{}, *list...) // not NULL
		values = append(values, *list...)
	}
	switch {
	case slices.ContainsFunc(values, func(value string) bool { return text(value, maxClaimBytes) == "" }):
		return fault.New(fault.Invalid,
			fmt.Sprintf("issuer, client_id and each scope, claim and group must have 1 to %d bytes", maxClaimBytes))
	case strings.ContainsAny(p.Issuer, "?#"):
		return fault.New(fault.Invalid, "issuer must not have a query or a fragment")
	case slices.ContainsFunc(p.Scopes, func(scope string) bool { return !scopeSyntax.MatchString(scope) }):
		return fault.New(fault.Invalid, "a scope must not contain spaces or quotes")
	case len(p.GuestGroups) > 0 && len(p.MemberGroups) == 0:
		// A guest could otherwise become a member by removing the groups' scope from the provider's URL.
		return fault.New(fault.Invalid, "guest_groups needs member_groups, or a guest without groups would be a member")
	case len(p.ClientSecret) > maxSecretBytes:
		return fault.New(fault.Invalid, fmt.Sprintf("client_secret must have at most %d bytes", maxSecretBytes))
	}
	return nil
}

func (s *Server) deleteProvider(r *http.Request) (any, error) {
	if err := s.authorize(r, access.RoleOwner); err != nil {
		return nil, err
	}
	return struct{}{}, s.People.RemoveProvider(r.Context(), communityOf(r), httpapi.CallerFrom(r.Context()).PubKey)
}

func (s *Server) listPeople(r *http.Request) (any, error) {
	if err := s.authorize(r, access.RoleAdmin); err != nil {
		return nil, err
	}
	after, err := uuid.Parse(cmp.Or(r.URL.Query().Get("after"), uuid.Nil.String()))
	if err != nil {
		return nil, fault.New(fault.Invalid, "after must be the next value of an earlier response")
	}
	var page api.People
	page.People, err = s.People.List(r.Context(), communityOf(r), after.String(), peoplePage)
	if len(page.People) == peoplePage {
		page.Next = page.People[peoplePage-1].ID
	}
	return page, err
}
