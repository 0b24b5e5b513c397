package search

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

func TestQuery_ReportsCompletenessOfVisibleEvents(t *testing.T) {
	const (
		unknown  = searchv1.Completeness_COMPLETENESS_UNSPECIFIED
		finished = searchv1.Completeness_COMPLETENESS_FINISHED
		more     = searchv1.Completeness_COMPLETENESS_MORE
	)
	cfg := testConfig()
	cfg.MaxLimit = 5
	cfg.MaxResponseSize = 100_000
	s, db := newService(t, cfg)
	c := serve(t, s)
	community := db.Community(t, "open")
	alice := nostrtest.PubKey("alice")
	db.Channel(t, community, "secret", "private", alice)
	notes := nostrtest.Filler(t, "alice", 3)
	db.Insert(t, community, notes...)
	db.Insert(t, community, nostrtest.Filler(t, "alice", 4, nostrtest.Channel("secret"))...)
	db.Insert(t, community, nostrtest.Filler(t, "alice", 2, nostrtest.Kind(nostr.KindDirectMessage))...)
	db.Insert(t, community, nostrtest.Filler(t, "carol", 3, nostrtest.Content(strings.Repeat("x", 60_000)))...)

	by := func(author string, n int) nostr.Filter {
		return nostr.Filter{Authors: []nostr.PubKey{nostrtest.PubKey(author)}, Limit: &n}
	}
	in := func(h string) nostr.Filter {
		return nostr.Filter{Tags: []nostr.TagCondition{{Name: 'h', Values: []string{h}}}, Limit: limitOf(2)}
	}
	byID := nostr.Filter{IDs: []nostr.ID{notes[0].ID}, Limit: limitOf(1)}
	for name, tt := range map[string]struct {
		reader  string
		filters []nostr.Filter
		events  int
		want    searchv1.Completeness
	}{
		"under the limit":        {"bob", []nostr.Filter{by("alice", 4)}, 3, finished},
		"the rest is hidden":     {"bob", []nostr.Filter{by("alice", 3)}, 3, finished},
		"the rest is visible":    {"alice", []nostr.Filter{by("alice", 3)}, 3, more},
		"over the limit":         {"bob", []nostr.Filter{by("alice", 2)}, 2, more},
		"over the relay's limit": {"alice", []nostr.Filter{by("alice", 100)}, 5, more},
		"hidden channel":         {"bob", []nostr.Filter{in("secret")}, 0, finished},
		"missing channel":        {"bob", []nostr.Filter{in("missing")}, 0, finished},
		"one filter of two":      {"alice", []nostr.Filter{in("missing"), in("secret")}, 2, more},
		"sent by another filter": {"bob", []nostr.Filter{by("alice", 2), by("alice", 3)}, 3, unknown},
		"latest event":           {"bob", []nostr.Filter{by("alice", 1)}, 1, unknown},
		"event by ID":            {"bob", []nostr.Filter{byID}, 1, finished},
		"no limit to fill":       {"bob", []nostr.Filter{by("alice", 0), in("missing")}, 0, unknown},
		"over the size limit":    {"bob", []nostr.Filter{by("carol", 5)}, 2, unknown},
		"search":                 {"bob", []nostr.Filter{{Search: "absent"}}, 0, unknown},
	} {
		req := queryFor(community, principal(nostrtest.PubKey(tt.reader)), tt.filters...)
		plain := queryEvents(t, c, req)
		require.Len(t, plain, tt.events, name)
		req.WantCompleteness = true
		require.Equal(t, plain, queryEvents(t, c, req), name)
		responses, err := c.Query(t.Context(), req)
		require.NoError(t, err)
		require.Equal(t, tt.want, responses[0].GetCompleteness(), name)
	}
}
