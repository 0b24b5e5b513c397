package search

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// Request limits. These are a backstop: gateways enforce the limits advertised to clients.
const (
	maxFilters       = nostrpb.MaxFilters
	maxPrincipalKeys = 16
	maxValues        = nostrpb.MaxValues
	maxChannels      = 5000
	maxAccessKeys    = 4096
	maxPagedEvents   = nostrpb.MaxPaged
)

var errNoCommunity = errors.New("community is required")

// filtersRequest is implemented by QueryRequest and CountRequest.
type filtersRequest interface {
	GetCommunity() int64
	GetPrincipal() *commonv1.Principal
	GetFilters() []*commonv1.Filter
}

// parseRequest validates and converts req. For search queries, it updates the index and resolves names.
func (s *Service) parseRequest(ctx context.Context, req filtersRequest) (access.Reader, []*nostr.Filter, error) {
	bad := func(err error) (access.Reader, []*nostr.Filter, error) {
		return access.Reader{}, nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	if req.GetCommunity() <= 0 {
		return bad(errNoCommunity)
	}
	keys, err := parseKeys(req.GetPrincipal().GetPubkeys(), maxPrincipalKeys)
	if err != nil {
		return bad(fmt.Errorf("principal: %w", err))
	}
	_, isQuery := req.(*searchv1.QueryRequest) // without filters, it returns only a position
	if n := len(req.GetFilters()); n == 0 && !isQuery || n > maxFilters {
		return bad(fmt.Errorf("request has %d filters, want 1 to %d", n, maxFilters))
	}
	filters := make([]*nostr.Filter, len(req.GetFilters()))
	values := 0
	for i, m := range req.GetFilters() {
		if filters[i], err = nostrpb.FilterFromProto(m); err != nil {
			return bad(fmt.Errorf("filter %d: %w", i, err))
		}
		values += countValues(filters[i])
	}
	if values > maxValues {
		return bad(fmt.Errorf("filters have %d values, maximum is %d", values, maxValues))
	}
	r := access.Reader{Community: tenant.ID(req.GetCommunity()), Keys: keys, Now: s.now().Unix()}
	if slices.ContainsFunc(filters, func(f *nostr.Filter) bool { return f.Search != "" }) {
		s.index.CatchUp(ctx, r.Community)
	}
	for _, f := range filters {
		if err := s.resolveOperators(ctx, r, f); err != nil {
			return access.Reader{}, nil, err
		}
	}
	return r, filters, nil
}

func countValues(f *nostr.Filter) int {
	n := len(f.IDs) + len(f.Authors) + len(f.Kinds)
	for _, c := range f.Tags {
		n += len(c.Values)
	}
	return n
}

// parseKeys converts a list of at most limit 32-byte public keys.
func parseKeys(list [][]byte, limit int) ([]nostr.PubKey, error) {
	if len(list) > limit {
		return nil, fmt.Errorf("got %d public keys, maximum is %d", len(list), limit)
	}
	keys := make([]nostr.PubKey, len(list))
	for i, b := range list {
		if len(b) != len(keys[i]) {
			return nil, fmt.Errorf("public key has %d bytes, want 32", len(b))
		}
		keys[i] = nostr.PubKey(b)
	}
	return keys, nil
}

// parsePaging validates and converts the paging options for filters. Errors have reason Invalid.
func parsePaging(list []*searchv1.Paging, filters []*nostr.Filter) ([]plan.Page, error) {
	if len(list) == 0 {
		return nil, nil
	}
	if len(list) != len(filters) {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("got %d paging entries for %d filters", len(list), len(filters)))
	}
	pages := make([]plan.Page, len(list))
	for i, m := range list {
		f := filters[i]
		switch after := m.GetAfterId(); {
		case len(after) != 0 && len(after) != len(nostr.ID{}):
			return nil, fault.New(fault.Invalid, fmt.Sprintf("filter %d: cursor ID has %d bytes, want 32", i, len(after)))
		case len(after) != 0 && (f.Until == nil || f.Search != ""):
			return nil, fault.New(fault.Invalid, fmt.Sprintf("filter %d: a cursor ID requires until and no search", i))
		case m.GetOffset() > maxPagedEvents,
			m.GetOffset() > 0 && f.Limit != nil && int(m.GetOffset())+*f.Limit > maxPagedEvents:
			return nil, fault.New(fault.Invalid, fmt.Sprintf("filter %d: offset plus limit exceeds %d", i, maxPagedEvents))
		}
		pages[i] = plan.Page{
			After: m.GetAfterId(), Offset: int(m.GetOffset()), Prefix: m.GetPrefix(), NewestFirst: m.GetNewestFirst(),
			ByPrograms: m.ByPrograms,
		}
	}
	return pages, nil
}
