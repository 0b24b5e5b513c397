package search

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// maxNameBytes limits the local part of a NIP-05 identifier.
const maxNameBytes = 64

// ResolveName implements searchv1.SearchServiceServer. If several members use the same name, the
// one who joined first wins, so a new member cannot take over a name. Non-members of an open
// community have no such order, so their names resolve only if they are unique. An identifier can
// omit the port.
func (s *Service) ResolveName(
	ctx context.Context, req *searchv1.ResolveNameRequest,
) (resp *searchv1.ResolveNameResponse, err error) {
	end, err := s.beginRequest(ctx, callName)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	if req.GetCommunity() <= 0 || !isName(req.GetName()) {
		return nil, fault.New(fault.Invalid, "a community and a lowercase NIP-05 name are required")
	}
	community := tenant.ID(req.GetCommunity())
	s.index.CatchUp(ctx, community)
	profiles, err := s.store.Profiles(ctx, community, s.now().Unix(),
		fulltext.IdentifierTerm(req.GetName()+"@"+req.GetHost()))
	if err != nil {
		return nil, err
	}
	var nonMembers [][]byte
	for _, p := range profiles {
		profile, err := wire.DecodeEvent(p.Raw, wire.Limits{})
		if err != nil {
			return nil, fmt.Errorf("decode stored profile: %w", err)
		}
		switch {
		case !hasIdentifier(profile, req.GetName(), req.GetHost()):
		case p.Member:
			return &searchv1.ResolveNameResponse{Pubkey: profile.PubKey[:]}, nil
		default:
			nonMembers = append(nonMembers, profile.PubKey[:])
		}
	}
	if len(nonMembers) != 1 || len(profiles) == store.MaxProfiles { // a full list may omit a competing claim
		return nil, fault.New(fault.NotFound, "")
	}
	return &searchv1.ResolveNameResponse{Pubkey: nonMembers[0]}, nil
}

// isName reports whether text is a valid lowercase NIP-05 local part.
func isName(text string) bool {
	return text != "" && len(text) <= maxNameBytes && !strings.ContainsFunc(text, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' && r != '_' && r != '.'
	})
}

// hasIdentifier reports whether the profile's nip05 field is name@host, with or without the port.
func hasIdentifier(profile *nostr.Event, name, host string) bool {
	var content struct {
		NIP05 string `json:"nip05"`
	}
	if json.Unmarshal([]byte(profile.Content), &content) != nil {
		return false
	}
	local, domain, ok := strings.Cut(content.NIP05, "@")
	if !ok || strings.ToLower(local) != name {
		return false
	}
	domain, err := tenant.NormalizeHost(domain)
	return err == nil && slices.Contains(tenant.Candidates(host), domain)
}
