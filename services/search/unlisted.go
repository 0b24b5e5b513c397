package search

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// reserveUnlisted returns the channels whose member lists the filters would match if those lists named the
// reader. The gateway has such lists signed (ADR 109). They are dated now, so they come first, and reserveUnlisted
// lowers the filters' limits to leave room for them. pages is empty or parallel to filters.
func (s *Service) reserveUnlisted(
	ctx context.Context, r access.Reader, filters []*nostr.Filter, pages []plan.Page,
) (channels []string, err error) {
	var asking []*nostr.Filter
	for i, f := range filters {
		if s.limit(f) > 0 && asksForOwnLists(f, r) && (len(pages) == 0 || pages[i].Offset == 0) {
			asking = append(asking, f)
		}
	}
	if len(asking) == 0 {
		return nil, nil
	}
	unlisted, err := s.store.Unlisted(ctx, r)
	for _, u := range unlisted {
		// A state event matches #h by its channel.
		list := &nostr.Event{Kind: nostr.KindChannelMembers, PubKey: u.Signer, CreatedAt: r.Now, Tags: nostr.Tags{
			{"d", u.Channel}, {"h", u.Channel}, {"p", u.Member.String()},
		}}
		list.Tags = append(list.Tags, nostr.Tag{"t", u.Type}, nostr.Tag{"P", u.Creator.String()})
		for _, label := range u.Labels {
			list.Tags = append(list.Tags, nostr.Tag{"t", label})
		}
		needed := access.ReachFor(list, u.Type == access.SystemType)
		for _, f := range asking {
			if s.limit(f) > 0 && f.Match(list) && access.ReachOf(f).Has(needed) {
				f.Limit = new(s.limit(f) - 1)
				channels = append(channels, u.Channel)
			}
		}
	}
	return slices.Compact(channels), err
}

// asksForOwnLists reports whether f asks for the current member lists that name one of the reader's keys.
func asksForOwnLists(f *nostr.Filter, r access.Reader) bool {
	named, _ := f.Tag('p')
	return slices.Contains(f.Kinds, nostr.KindChannelMembers) && f.Until == nil && f.Search == "" &&
		slices.ContainsFunc(r.Keys, func(key nostr.PubKey) bool { return slices.Contains(named, key.String()) })
}
