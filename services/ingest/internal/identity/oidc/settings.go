package oidc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"uuid"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

const (
	// maxListItems limits the scopes, the domains, and the groups of each role.
	maxListItems = 100
	// maxSecretBytes limits a client secret.
	maxSecretBytes = 4096
	// peoplePage is the maximum number of people in a response.
	peoplePage = 500
)

// scopeSyntax is the scope-token of RFC 6749.
var scopeSyntax = regexp.MustCompile(`^[!#-\[\]-~]+$`)

func (s *Server) authorize(ctx context.Context, caller httpapi.Caller, least access.Role) error {
	return s.People.Authorize(ctx, caller.Community, caller.PubKey, least)
}

func (s *Server) getProvider(ctx context.Context, caller httpapi.Caller, _ api.Empty) (out api.Provider, err error) {
	if err := s.authorize(ctx, caller, access.RoleAdmin); err != nil {
		return out, err
	}
	p, err := s.People.Provider(ctx, caller.Community)
	return p.Provider, err
}

func (s *Server) impact(ctx context.Context, caller httpapi.Caller, _ api.Empty) (out api.SignInImpact, err error) {
	if err := s.authorize(ctx, caller, access.RoleAdmin); err != nil {
		return out, err
	}
	return s.People.Impact(ctx, caller.Community, caller.PubKey)
}

// putProvider saves settings only if the issuer serves a usable discovery document.
func (s *Server) putProvider(ctx context.Context, caller httpapi.Caller, p api.Provider) (out api.Provider, err error) {
	if err := s.authorize(ctx, caller, access.RoleOwner); err != nil {
		return out, err
	}
	current, err := s.People.Provider(ctx, caller.Community)
	if err != nil && !errors.Is(err, account.ErrNoProvider) {
		return out, err
	}
	if err := cmp.Or(normalize(&p), checkTrust(&p, current.Provider)); err != nil {
		return out, err
	}
	// An owner must be able to relax the settings while the provider is down.
	if current.Issuer != p.Issuer {
		if _, err := s.providers.discover(ctx, p.Issuer); err != nil {
			return out, fault.New(fault.Invalid, "cannot use this issuer: "+describe(err)).WithCode(errcode.IssuerUnusable)
		}
	}
	if err := s.checkNewClient(ctx, caller.Community, p); err != nil {
		return out, err
	}
	if err := s.People.SaveProvider(ctx, caller.Community, caller.PubKey, p); err != nil {
		return out, err
	}
	saved, err := s.People.Provider(ctx, caller.Community)
	return saved.Provider, err
}

// CheckDeclared applies defaults to the settings in a declaration, and validates them. It does not call
// the provider, which may be installed after the relay.
func (s *Server) CheckDeclared(p *api.Provider) error {
	if err := cmp.Or(normalize(p), checkTrust(p, api.Provider{})); err != nil {
		return err
	}
	if p.ClientSecret == "" {
		return fault.New(fault.Invalid, "the client secret is empty")
	}
	if err := s.providers.checkURL(p.Issuer); err != nil {
		return fault.New(fault.Invalid, "cannot use this issuer: "+describe(err)).WithCode(errcode.IssuerUnusable)
	}
	return nil
}

// CheckNewProvider refuses to replace a community's issuer or client with one that does not answer, or that would
// strand accounts. The change ends everyone's access, so a typo must not cause it.
func (s *Server) CheckNewProvider(ctx context.Context, community tenant.ID, next api.Provider) error {
	current, err := s.People.Provider(ctx, community)
	if err != nil && !errors.Is(err, account.ErrNoProvider) {
		return err
	}
	if err == nil && current.Issuer != next.Issuer {
		if _, err := s.providers.discover(ctx, next.Issuer); err != nil {
			return fault.New(fault.Invalid, "cannot change to this issuer: "+describe(err)).WithCode(errcode.IssuerUnusable)
		}
		if err := s.People.CheckStranded(ctx, current, next); err != nil {
			return err
		}
	}
	return s.checkNewClient(ctx, community, next)
}

// checkNewClient refuses a client at which people who have accounts would get new subjects. Only the provider knows
// that, so it must answer.
func (s *Server) checkNewClient(ctx context.Context, community tenant.ID, next api.Provider) error {
	return s.People.CheckPairwise(ctx, community, next, func() (bool, error) {
		found, err := s.providers.discover(ctx, next.Issuer)
		if err != nil {
			return false, fault.New(fault.Invalid, "cannot change to this client: "+describe(err)).
				WithCode(errcode.IssuerUnusable)
		}
		return found.pairwise, nil
	})
}

// normalize applies defaults to p and validates it.
func normalize(p *api.Provider) error {
	p.GroupsClaim = cmp.Or(p.GroupsClaim, "groups")
	p.ExternalIDClaim = cmp.Or(p.ExternalIDClaim, "sub")
	if len(p.Scopes) == 0 {
		p.Scopes = []string{"profile", "email", oidc.ScopeOfflineAccess}
	}
	p.Scopes = slices.DeleteFunc(p.Scopes, func(scope string) bool { return scope == oidc.ScopeOpenID })
	for i, domain := range p.Domains {
		p.Domains[i] = lowerASCII(domain)
	}
	for i, address := range p.OwnerEmails {
		p.OwnerEmails[i] = lowerASCII(address)
	}
	values := []string{p.Issuer, p.ClientID, p.GroupsClaim, p.ExternalIDClaim}
	for _, list := range []*[]string{
		&p.Scopes, &p.OwnerGroups, &p.OwnerEmails, &p.AdminGroups, &p.MemberGroups, &p.GuestGroups, &p.Domains,
	} {
		if len(*list) > maxListItems {
			return fault.New(fault.Invalid, fmt.Sprintf("a list can have at most %d items", maxListItems)).
				WithCode(errcode.TooManyItems)
		}
		*list = append([]string{}, *list...) // not NULL
		values = append(values, *list...)
	}
	switch {
	case slices.ContainsFunc(values, func(value string) bool { return text(value, maxClaimBytes) == "" }):
		return fault.New(fault.Invalid,
			fmt.Sprintf("issuer, client_id and each scope, claim, group and domain must have 1 to %d bytes", maxClaimBytes))
	case strings.ContainsAny(p.Issuer, "?#"):
		return fault.New(fault.Invalid, "issuer must not have a query or a fragment").WithCode(errcode.IssuerUnusable)
	case slices.ContainsFunc(p.Scopes, func(scope string) bool { return !scopeSyntax.MatchString(scope) }):
		return fault.New(fault.Invalid, "a scope must not contain spaces or quotes")
	case strings.ContainsAny(strings.Join(p.Domains, ""), "@*/, "):
		return fault.New(fault.Invalid, "a domain must be a name such as corp.example, without @ or wildcards").
			WithCode(errcode.DomainInvalid)
	case slices.ContainsFunc(p.OwnerEmails, func(address string) bool { return !isAddress(address) }):
		return fault.New(fault.Invalid, "each of owner_emails must be an address such as ada@corp.example").
			WithCode(errcode.EmailInvalid)
	case len(p.GuestGroups) > 0 && len(p.MemberGroups) == 0:
		// A guest could otherwise become a member by removing the groups' scope from the provider's URL.
		return fault.New(fault.Invalid, "guest_groups needs member_groups, or a guest without groups would be a member")
	case len(p.ClientSecret) > maxSecretBytes:
		return fault.New(fault.Invalid, fmt.Sprintf("client_secret must have at most %d bytes", maxSecretBytes)).
			WithCode(errcode.TextTooLong)
	}
	return nil
}

// editable reports whether people can usually set a claim themselves. These are the profile claims of
// OpenID Connect Core, section 5.1. An address counts only if it is verified, so email is not among them.
func editable(claim string) bool {
	first, _, _ := strings.Cut(claim, ".")
	return slices.Contains([]string{
		"name", "given_name", "family_name", "middle_name", "nickname", "preferred_username", "profile", "picture",
		"website", "gender", "birthdate", "zoneinfo", "locale", "phone_number", "address",
	}, first)
}

// checkTrust refuses settings that let people choose their own access. A claim that current already names
// can stay, because changing it could cut off everyone.
func checkTrust(p *api.Provider, current api.Provider) error {
	const advice = "people can edit the claim %q at many providers; set %s to one that only the provider controls"
	switch {
	case len(p.MemberGroups)+len(p.Domains) == 0 && !p.AdmitAll:
		return fault.New(fault.Invalid,
			"every account at the provider could join; set member_groups or domains, or confirm it with admit_all")
	case editable(p.GroupsClaim) && p.GroupsClaim != current.GroupsClaim:
		return fault.New(fault.Invalid, fmt.Sprintf(advice, p.GroupsClaim, "groups_claim"))
	case editable(p.ExternalIDClaim) && p.ExternalIDClaim != current.ExternalIDClaim:
		return fault.New(fault.Invalid, fmt.Sprintf(advice, p.ExternalIDClaim, "external_id_claim"))
	}
	return nil
}

func (s *Server) deleteProvider(ctx context.Context, caller httpapi.Caller, _ api.Empty) (out api.Empty, err error) {
	if err := s.authorize(ctx, caller, access.RoleOwner); err != nil {
		return out, err
	}
	return out, s.People.RemoveProvider(ctx, caller.Community, caller.PubKey)
}

func (s *Server) listPeople(
	ctx context.Context, caller httpapi.Caller, in api.PeopleQuery,
) (out api.People, err error) {
	if err := s.authorize(ctx, caller, access.RoleAdmin); err != nil {
		return out, err
	}
	after, err := uuid.Parse(cmp.Or(in.After, uuid.Nil().String()))
	if err != nil {
		return out, fault.New(fault.Invalid, "after must be the next value of an earlier response")
	}
	out.People, err = s.People.List(ctx, caller.Community, after.String(), peoplePage)
	if len(out.People) == peoplePage {
		out.Next = out.People[peoplePage-1].ID
	}
	return out, err
}
