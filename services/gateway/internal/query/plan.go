package query

import (
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Plan holds the validated filters of a request, grouped by the backend that serves them.
type Plan struct {
	// Live are the filters that apply to live events.
	Live []*commonv1.Filter
	// Topics are their distinct channels, sorted. The global topic is "".
	Topics []string
	// Invites are the filters that request a new NIP-43 invite.
	Invites []*commonv1.Filter
	// wantStatus asks for Result.Status.
	wantStatus bool

	subscription    bool               // live delivery follows, so a query is needed even without stored events
	liveValues      int                // values in Live, counted once for each topic of their filter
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

// AskForStatus makes Executor.Run return the status of the subscription's channel. It fails unless the subscription
// has one channel, and asks only for live events.
func (p *Plan) AskForStatus() error {
	if len(p.Topics) != 1 || p.Topics[0] == "" || p.HasHistory() {
		return fault.New(fault.Invalid, "status needs a subscription to one channel, with a limit of 0")
	}
	p.wantStatus = true
	return nil
}

// WantsStatus reports whether AskForStatus has succeeded.
func (p *Plan) WantsStatus() bool { return p.wantStatus }

// Cost estimates the memory of a live subscription, in filter values. A filter counts once for each
// of its topics.
func (p *Plan) Cost() int64 { return int64(topicCost*len(p.Topics) + p.liveValues) }

// ExpectsLiveEvents reports whether a subscription must be registered before its EOSE, given the
// result of its query. That is the case if it asked only for live events, or if an ephemeral event
// can match.
func (p *Plan) ExpectsLiveEvents(r Result) bool {
	if !p.stored {
		return true
	}
	if len(p.Live) == 1 && len(p.Live[0].GetIds()) > 0 && r.Events >= len(p.Live[0].GetIds()) {
		return false // every ID belongs to a stored event
	}
	return slices.ContainsFunc(p.Live, func(f *commonv1.Filter) bool {
		isEphemeral := func(k uint32) bool { return nostr.Kind(k).IsEphemeral() }
		return len(f.GetKinds()) == 0 || slices.ContainsFunc(f.GetKinds(), isEphemeral)
	})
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

// PlanSubscription is like Plan for a REQ. It allows more channels if no filter asks for stored
// events.
func (e *Executor) PlanSubscription(principal *commonv1.Principal, filters []nostr.Filter) (*Plan, error) {
	maxChannels := e.cfg.MaxLiveChannels
	if slices.ContainsFunc(filters, func(f nostr.Filter) bool { return f.Limit == nil || *f.Limit > 0 }) {
		maxChannels = e.cfg.MaxChannels
	}
	p, err := e.plan(principal, filters, maxChannels)
	if err != nil {
		return nil, err
	}
	p.subscription = len(p.Topics) > 0
	return p, nil
}

func (e *Executor) plan(principal *commonv1.Principal, filters []nostr.Filter, maxChannels int) (*Plan, error) {
	if slices.ContainsFunc(filters, isGraph) {
		if len(filters) > 1 {
			return nil, fault.New(fault.Invalid, "_graph must be the only filter")
		}
		return &Plan{graph: &filters[0]}, nil
	}
	p := &Plan{}
	if slices.ContainsFunc(filters, func(f nostr.Filter) bool { return isSearch(f) != isSearch(filters[0]) }) {
		return nil, fault.New(fault.Invalid, "mixed search and non-search filters not supported")
	}
	channels := 0
	total := 0
	paged := slices.ContainsFunc(filters, func(f nostr.Filter) bool { return f.BeforeID != nil })
	for i := range filters {
		f := &filters[i]
		values, _ := f.Tag('h')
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
			p.addLive(pb, nil)
			continue
		}
		p.filters = append(p.filters, pb)
		if paged {
			p.paging = append(p.paging, cursorOf(f))
		}
		p.stored = p.stored || limit > 0
		if f.Search == "" {
			p.addLive(pb, values)
		}
	}
	slices.Sort(p.Topics)
	p.Topics = slices.Compact(p.Topics)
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
		if filters[i].Mentions && !asksForOwnMentions(&filters[i], keys) {
			return fault.New(fault.Invalid, "a filter with mentions needs your own key in #p, and no #h")
		}
		if message := kind.FilterRejection(&filters[i], keys); message != "" {
			return fault.New(fault.Restricted, message)
		}
	}
	return nil
}

// asksForOwnMentions reports whether f names only keys. Otherwise one subscription could make fanout check access
// for the mentions of everybody.
func asksForOwnMentions(f *nostr.Filter, keys []nostr.PubKey) bool {
	isForeign := func(value string) bool {
		return !slices.ContainsFunc(keys, func(key nostr.PubKey) bool { return !key.IsZero() && key.String() == value })
	}
	named, _ := f.Tag('p')
	_, hasChannels := f.Tag('h')
	return len(named) > 0 && !hasChannels && !slices.ContainsFunc(named, isForeign)
}

func isPrivateKind(k nostr.Kind) bool { return kind.Of(k).Readers.IsPrivate() }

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

// addLive adds a live filter whose #h condition has the given values.
func (p *Plan) addLive(f *commonv1.Filter, channels []string) {
	p.Live = append(p.Live, f)
	if len(channels) == 0 {
		p.Topics = append(p.Topics, "")
		p.liveValues += countValues(f)
		return
	}
	p.Topics = append(p.Topics, channels...)
	p.liveValues += len(channels) * (countValues(f) - len(channels) + 1)
}
