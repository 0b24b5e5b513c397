package search

import (
	"encoding/hex"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
)

// seedEvents seeds the database and returns the event count. -short uses a smaller data set as a
// smoke test.
func seedEvents(b *testing.B, db *fixture.DB) int {
	b.Helper()
	n := 100_000
	if testing.Short() {
		n = 5_000
	}
	db.Seed(b, n)
	return n
}

// BenchmarkQuery measures history queries over gRPC against 100,000 events in 12 partitions.
func BenchmarkQuery(b *testing.B) {
	s, db := newService(b, DefaultConfig())
	s.now = func() time.Time { return time.Unix(fixture.End, 0) }
	n := seedEvents(b, db)
	c := serve(b, s)
	reader := principal(fixture.Author(1))
	tag := func(name byte, value string) []nostr.TagCondition {
		return []nostr.TagCondition{{Name: name, Values: []string{value}}}
	}
	root, me := fixture.EventID(n/2), fixture.Author(1)
	authors := make([]nostr.PubKey, 50)
	for i := range authors {
		authors[i] = fixture.Author(i + 1)
	}
	channels := make([]string, 20)
	for i := range channels {
		channels[i] = "c" + strconv.Itoa(i+1)
	}
	for _, bm := range []struct {
		name    string
		filters []nostr.Filter
	}{
		{"channel/50", []nostr.Filter{{Kinds: []nostr.Kind{9}, Tags: tag('h', "c1"), Limit: limitOf(50)}}},
		{"channel/500", []nostr.Filter{{Kinds: []nostr.Kind{9}, Tags: tag('h', "c1")}}},
		{"thread", []nostr.Filter{{Kinds: []nostr.Kind{9}, Tags: tag('e', hex.EncodeToString(root[:]))}}},
		{"mentions/50", []nostr.Filter{{Tags: tag('p', hex.EncodeToString(me[:])), Limit: limitOf(50)}}},
		{"id", []nostr.Filter{{IDs: []nostr.ID{root}}}},
		{"articles by 50 authors/50", []nostr.Filter{{Kinds: []nostr.Kind{30023}, Authors: authors, Limit: limitOf(50)}}},
		{"messages by 50 authors/50", []nostr.Filter{{Kinds: []nostr.Kind{9}, Authors: authors, Limit: limitOf(50)}}},
		{"all channels/500", []nostr.Filter{
			{Kinds: []nostr.Kind{9}, Tags: []nostr.TagCondition{{Name: 'h', Values: channels}}},
		}},
		{"kinds/500", []nostr.Filter{{Kinds: []nostr.Kind{7, 9}}}},
		{"three filters", []nostr.Filter{
			{Kinds: []nostr.Kind{9}, Tags: tag('h', "c1"), Limit: limitOf(50)},
			{Kinds: []nostr.Kind{7}, Tags: tag('h', "c1"), Limit: limitOf(50)},
			{Kinds: []nostr.Kind{30023}, Authors: authors[:1]},
		}},
		{"live only", []nostr.Filter{{Kinds: []nostr.Kind{9}, Tags: tag('h', "c1"), Limit: limitOf(0)}}},
	} {
		b.Run(bm.name, func(b *testing.B) {
			req := queryFor(fixture.Seeded, reader, bm.filters...)
			events := 0
			for b.Loop() {
				responses, err := c.Query(b.Context(), req)
				require.NoError(b, err)
				for _, resp := range responses {
					events += len(resp.GetEvents())
				}
			}
			b.ReportMetric(float64(events)/float64(b.N), "events/op")
		})
	}
}

// BenchmarkTopLevel reads 50 top-level events from a channel whose newest 10,000 events are
// replies.
func BenchmarkTopLevel(b *testing.B) {
	s, db := newService(b, DefaultConfig())
	s.now = func() time.Time { return time.Unix(fixture.End, 0) }
	seedEvents(b, db)
	c := serve(b, s)
	db.Load(b, fixture.Seeded, `
SELECT sha256(('hot' || n)::bytea), sha256('hot'), 9, $2::bigint - n, 2, '{}'::bytea
FROM generate_series(1, 10000) n`, fixture.End)
	db.Exec(b, `UPDATE ingest.events SET in_thread = true WHERE pubkey = sha256('hot')`)
	req := windowOf(fixture.Seeded, fixture.Author(1), "c2", nostr.Filter{
		Kinds: []nostr.Kind{9}, Limit: limitOf(50),
	})
	for b.Loop() {
		resp, err := c.ReadPage(b.Context(), req)
		require.NoError(b, err)
		require.Len(b, resp.GetRows(), 50)
	}
}

// BenchmarkCount measures a large count near the limit and a small count of one thread.
func BenchmarkCount(b *testing.B) {
	s, db := newService(b, DefaultConfig())
	n := seedEvents(b, db)
	c := serve(b, s)
	root := fixture.EventID(n / 2)
	for name, f := range map[string]nostr.Filter{
		"kind":   {Kinds: []nostr.Kind{9}},
		"thread": {Tags: []nostr.TagCondition{{Name: 'e', Values: []string{hex.EncodeToString(root[:])}}}},
	} {
		b.Run(name, func(b *testing.B) {
			req := countFor(fixture.Seeded, principal(fixture.Author(1)), f)
			var n uint64
			for b.Loop() {
				resp, err := c.Count(b.Context(), req)
				require.NoError(b, err)
				n = resp.GetCount()
			}
			b.ReportMetric(float64(n), "events")
		})
	}
}
