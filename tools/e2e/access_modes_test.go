package e2e_test

import (
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// queryMode is a filter with extension fields. shows selects the events that it must return if they
// are readable.
type queryMode struct {
	name, fields string
	shows        func(e *scopedEvent) bool
}

// queryModes returns every mode of /query.
func (mx *accessMatrix) queryModes() []queryMode {
	inThread := func(channel string, kinds ...nostr.Kind) func(e *scopedEvent) bool {
		return func(e *scopedEvent) bool {
			return e.channel == channel && e.ID != mx.roots[channel].ID && slices.Contains(kinds, e.Kind)
		}
	}
	searchable := func(e *scopedEvent) bool { return kind.Of(e.Kind).Searchable }
	list := []queryMode{
		{"search", `"search":"` + searchWord + `"`, searchable},
		{"search_mode", `"search":"` + searchWord[:5] + `","search_mode":"prefix"`, searchable},
		{"search_from", `"search":"` + searchWord + `","search_sort":"newest","search_from":"agents"`, searchable},
		{"feed_types", `"feed_types":["activity"],"limit":100`, func(e *scopedEvent) bool {
			return kind.Of(e.Kind).Feeds&kind.Activity != 0
		}},
		{"feed_types", `"feed_types":["needs_action","mentions"],"limit":100`, func(*scopedEvent) bool { return false }},
	}
	for channel, root := range mx.roots {
		h, e := `"#h":["`+channel+`"]`, `"#e":["`+root.ID.String()+`"]`
		replies := inThread(channel, nostr.KindChat)
		withAux := inThread(channel, nostr.KindChat, nostr.KindReaction, nostr.KindMessageEdit)
		rows := func(e *scopedEvent) bool {
			return e.channel == channel && !replies(e) && kind.Of(e.Kind).Class != kind.Ephemeral
		}
		list = append(list,
			queryMode{"depth_limit", e + `,"depth_limit":100`, replies},
			queryMode{"depth_limit and include_aux", e + `,"depth_limit":100,"include_aux":true`, withAux},
			queryMode{
				"thread_cursor", e + `,"depth_limit":100,"thread_cursor":0,"thread_cursor_id":"` + nostr.ID{}.String() + `"`,
				replies,
			},
			queryMode{"thread_window", h + `,` + e + `,"thread_window":true`, replies},
			queryMode{"thread_window and include_aux", h + `,` + e + `,"thread_window":true,"include_aux":true`, withAux},
			queryMode{"top_level", h + `,"top_level":true,"limit":200`, rows},
			queryMode{
				"top_level and all", h + `,"top_level":true,"limit":200,"include_aux":true,"include_summaries":true`, rows,
			},
		)
	}
	return list
}

func (mx *accessMatrix) checkModes() {
	mx.Helper()
	searchable := 0
	for _, e := range mx.events {
		if kind.Of(e.Kind).Searchable && e.Content == searchWord {
			searchable++
		}
	}
	require.Positive(mx, searchable)
	found := nostr.Filter{Search: searchWord, Authors: byAuthor(user(mx.T, "author")).Authors}
	require.Len(mx, mx.clients["author"].Query(found), searchable)
	for _, reader := range matrixReaders {
		for _, m := range mx.queryModes() {
			got := mx.query(reader, "{"+m.fields+"}")
			for i := range mx.events {
				e := &mx.events[i]
				if canRead := mx.canRead(reader, e); reader != "nonmember" && (!canRead || m.shows(e)) {
					require.Equal(mx, canRead, slices.Contains(got, e.ID.String()), "%s, %s: kind %d in %q", m.name, reader,
						e.Kind, e.channel)
				}
			}
		}
	}
}
