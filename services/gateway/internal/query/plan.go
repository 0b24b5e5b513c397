package query

import (
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Topic is a live subscription target and the filters that apply to it.
type Topic struct {
	Channel string // empty for the community's global topic
	Filters []*commonv1.Filter
}

// Plan holds the validated filters of a request, grouped by the backend that serves them.
type Plan struct {
	// Topics are the live topics to subscribe to, in order of first appearance.
	Topics []Topic
	// Invites are the filters that request a new NIP-43 invite.
	Invites []*commonv1.Filter

	topicIndex      map[string]int     // position in Topics, by channel
	filters         []*commonv1.Filter // served by search
	paging          []*searchv1.Paging // parallel to filters; nil for first pages
	stored          bool               // at least one of filters has a positive limit
	presenceFilters []presenceFilter   // served by ingest
	presenceKeys    [][]byte           // distinct authors of presenceFilters
	graph           *nostr.Filter      // a graph query, which excludes all other fields
	dropped         bool               // a filter was omitted because it cannot match
}

// topicCost approximates the memory overhead of one topic, in filter values.
const topicCost = 16

// Empty reports whether no stored or future event can match.
func (p *Plan) Empty() bool { return len(p.filters) == 0 && len(p.Topics) == 0 && p.graph == nil }

// HasHistory reports whether Executor.Run may emit anything for this plan.
func (p *Plan) HasHistory() bool { return p.stored || len(p.presenceFilters) > 0 || p.graph != nil }

// Cost estimates the memory of a live subscription, in filter values. A filter counts once for each
// of its topics.
func (p *Plan) Cost() int64 {
	n := 0
	for _, t := range p.Topics {
		n += topicCost
		for _, f := range t.Filters {
			n += countValues(f)
		}
	}
	return int64(n)
}

func countValues(f *commonv1.Filter) int {
	n := len(f.GetIds()) + len(f.GetAuthors()) + len(f.GetKinds())
	for _, t := range f.GetTags() {
		n += len(t.GetValues())
	}
	return n
}

// Plan validates filters for a principal and derives their topics. NIP-50 search filters match only
// stored events and have their own result order, so they cannot be mixed with other filters. Errors
// are of type *fault.Error.
func (e *Executor) Plan(principal *commonv1.Principal, filters []nostr.Filter) (*Plan, error) {
	return e.plan(principal, filters, e.cfg.MaxChannels)
}

// PlanSubscription is like Plan for a REQ. It allows more channels if no filter needs a query.
func (e *Executor) PlanSubscription(principal *commonv1.Principal, filters []nostr.Filter) (*Plan, error) {
	if slices.ContainsFunc(filters, func(f nostr.Filter) bool { return f.Limit == nil || *f.Limit > 0 }) {
		return e.Plan(principal, filters)
	}
	return e.plan(principal, filters, e.cfg.MaxLiveChannels)
}

func (e *Executor) plan(principal *commonv1.Principal, filters []nostr.Filter, maxChannels int) (*Plan, error) {
	if slices.ContainsFunc(filters, isGraph) {
		if len(filters) > 1 {
			return nil, fault.New(fault.Invalid, "_graph must be the only filter")
		}
		return &Plan{graph: &filters[0]}, nil
	}
	p := &Plan{topicIndex: make(map[string]int)}
	if slices.ContainsFunc(filters, func(f nostr.Filter) bool { return isSearch(f) != isSearch(filters[0]) }) {
		return nil, fault.New(fault.Invalid, "mixed search and non-search filters not supported")
	}
	channels := 0
	total := 0
	paged := slices.ContainsFunc(filters, func(f nostr.Filter) bool { return f.BeforeID != nil })
	for i := range filters {
		f := &filters[i]
		values, scoped := f.Tag('h')
		channels += len(values)
		if channels > maxChannels {
			return nil, fault.New(fault.Invalid, fmt.Sprintf("too many explicit channels (maximum %d)", maxChannels))
		}
		if slices.ContainsFunc(values, func(h string) bool { return !nostr.ValidChannelID(h) }) {
			return nil, fault.New(fault.Invalid, "a value of #h is not a channel id")
		}
		if f.MatchesNothing {
			p.dropped = true
			continue
		}
		pb := nostrpb.FilterToProto(f)
		limit := uint32(e.cfg.DefaultLimit)
		if pb.Limit != nil {
			limit = min(uint32(e.cfg.MaxLimit), pb.GetLimit())
		}
		total += countValues(pb)
		if total > nostrpb.MaxValues {
			return nil, fault.New(fault.Invalid, fmt.Sprintf("filters hold more than %d values", nostrpb.MaxValues))
		}
		pb.Limit = &limit
		if isInviteFilter(f) {
			p.Invites = append(p.Invites, pb)
		}
		if isPresenceFilter(f) {
			if err := p.addPresenceFilter(f, limit); err != nil {
				return nil, err
			}
			p.addToTopic("", pb)
			continue
		}
		p.filters = append(p.filters, pb)
		if paged {
			p.paging = append(p.paging, cursorOf(f))
		}
		p.stored = p.stored || limit > 0
		switch {
		case f.Search != "":
		case !scoped:
			p.addToTopic("", pb)
		default:
			seen := make(map[string]bool, len(values))
			for _, h := range values {
				if !seen[h] {
					seen[h] = true
					p.addToTopic(h, narrowToChannel(pb, h))
				}
			}
		}
	}
	if err := checkAudience(principal, filters); err != nil {
		return nil, err
	}
	return p, nil
}

// checkAudience rejects filters for private kinds that are not restricted to the principal's own
// events. It exists to give a clear error: search and fanout enforce access regardless.
func checkAudience(principal *commonv1.Principal, filters []nostr.Filter) error {
	keys := make([]nostr.PubKey, 0, len(principal.GetPubkeys()))
	for _, k := range principal.GetPubkeys() {
		keys = append(keys, nostr.PubKey(k))
	}
	anonymous := slices.Contains(keys, nostr.PubKey{})
	for i := range filters {
		if anonymous && slices.ContainsFunc(filters[i].Kinds, isPrivateKind) {
			return fault.New(fault.AuthRequired, "private kinds require authentication")
		}
		if message := kind.FilterRejection(&filters[i], keys); message != "" {
			return fault.New(fault.Restricted, message)
		}
	}
	return nil
}

func isPrivateKind(k nostr.Kind) bool {
	readers := kind.Of(k).Readers
	return readers != kind.Public && readers != kind.Shared
}

// isInviteFilter reports whether f names the NIP-43 invite kind and could match a new invite.
func isInviteFilter(f *nostr.Filter) bool {
	return slices.Contains(f.Kinds, nostr.KindRelayInvite) && len(f.IDs) == 0 && len(f.Tags) == 0 && f.Search == "" &&
		(f.Limit == nil || *f.Limit > 0)
}

// cursorOf returns the paging options for f.BeforeID, which may be nil.
func cursorOf(f *nostr.Filter) *searchv1.Paging {
	if f.BeforeID == nil {
		return &searchv1.Paging{}
	}
	return &searchv1.Paging{AfterId: f.BeforeID[:]}
}

func isSearch(f nostr.Filter) bool { return f.Search != "" }

func (p *Plan) addToTopic(channel string, f *commonv1.Filter) {
	i, ok := p.topicIndex[channel]
	if !ok {
		i = len(p.Topics)
		p.topicIndex[channel] = i
		p.Topics = append(p.Topics, Topic{Channel: channel})
	}
	p.Topics[i].Filters = append(p.Topics[i].Filters, f)
}

// narrowToChannel returns a shallow copy of f whose #h condition has only one channel. This avoids
// sending the full channel list to every topic.
func narrowToChannel(f *commonv1.Filter, channel string) *commonv1.Filter {
	narrowed := &commonv1.Filter{
		Ids: f.GetIds(), Authors: f.GetAuthors(), Kinds: f.GetKinds(),
		Since: f.Since, Until: f.Until, Limit: f.Limit, Tags: slices.Clone(f.GetTags()),
	}
	for i, t := range narrowed.Tags {
		if t.GetName() == "h" {
			narrowed.Tags[i] = &commonv1.TagCondition{Name: "h", Values: [][]byte{[]byte(channel)}}
		}
	}
	return narrowed
}
