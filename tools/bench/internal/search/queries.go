package search

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// pageSize is the default number of hits per page.
const pageSize = 20

// workload is one type of query. Each call to run sends a random query and checks the response.
type workload struct {
	name, details string
	run           func(context.Context) error
}

// reader is a user who belongs to no private channel.
type reader struct {
	*corpus
	http *client.HTTPClient
}

func (r *reader) workloads() []workload {
	pick := func(from, to int) string { return r.words[from+r.rng.IntN(to-from)] }
	word := func(name string, from, to int) workload {
		details := fmt.Sprintf("a word with about %d to %d readable matches", r.visible[r.words[to]],
			r.visible[r.words[from]])
		return workload{name, details, func(ctx context.Context) error {
			w := pick(from, to)
			return r.search(ctx, w, " "+w+" ", r.visible[w])
		}}
	}
	return []workload{
		word("rare", 5000, 100_000),
		word("medium", 50, 500),
		word("common", 0, 50),
		{"prefix", "the first 1 to 4 letters of a word", func(ctx context.Context) error {
			w := pick(50, 5000)
			prefix := w[:1+r.rng.IntN(4)]
			return r.search(ctx, prefix+"*", " "+prefix, r.visible[w])
		}},
		{"phrase", "two common words in quotes, the worst case", func(ctx context.Context) error {
			phrase := pick(0, 50) + " " + pick(0, 50)
			return r.search(ctx, `"`+phrase+`"`, " "+phrase+" ", 0)
		}},
		{"channel", "a common word in one channel", func(ctx context.Context) error {
			w := pick(0, 50)
			return r.search(ctx, fmt.Sprint(w, " in:", 2*r.rng.IntN(channels/2)), " "+w+" ", 0)
		}},
		{"graph", "follows to depth 2", func(ctx context.Context) error { return r.graph(ctx, nostr.GraphOut, r.follows) }},
		{"graph_in", "followers to depth 2", func(ctx context.Context) error {
			return r.graph(ctx, nostr.GraphIn, r.followers)
		}},
	}
}

// search checks that every hit is readable and contains substring, and that none of the known
// matches is missing from a partial page.
func (r *reader) search(ctx context.Context, query, substring string, known int) error {
	resp, err := api.SearchText.Call(ctx, r.http, api.SearchRequest{Query: query})
	if err != nil {
		return err
	}
	if len(resp.Hits) < min(known, pageSize) {
		return fmt.Errorf("query %s: got %d hits, but %d messages match", query, len(resp.Hits), known)
	}
	for _, hit := range resp.Hits {
		var event struct {
			Content string     `json:"content"`
			Tags    nostr.Tags `json:"tags"`
		}
		if err := json.Unmarshal(hit.Event, &event); err != nil {
			return err
		}
		h, _ := event.Tags.First("h")
		channel, err := strconv.Atoi(h)
		if err != nil || isHidden(channel) || !strings.Contains(" "+event.Content+" ", substring) {
			return fmt.Errorf("query %s: unexpected hit %q in channel %s", query, event.Content, h)
		}
	}
	return nil
}

func (r *reader) graph(ctx context.Context, direction string, edges map[nostr.PubKey][]nostr.PubKey) error {
	q := &nostr.Graph{Seed: r.randomUser(), Depth: 2, Edge: nostr.GraphPubKeyPubKey, Direction: direction}
	events, err := r.http.Query(ctx, nostr.Filter{Graph: q})
	if err != nil {
		return err
	}
	want := map[nostr.PubKey]bool{}
	for _, first := range edges[q.Seed] {
		want[first] = true
		for _, second := range edges[first] {
			want[second] = true
		}
	}
	delete(want, q.Seed)
	var got struct {
		Total int `json:"total_pubkeys"`
	}
	if len(events) != 1 || json.Unmarshal([]byte(events[0].Content), &got) != nil || got.Total != len(want) {
		return fmt.Errorf("seed %s: got %d keys, want %d", q.Seed, got.Total, len(want))
	}
	return nil
}
