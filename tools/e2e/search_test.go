package e2e_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

var searchCases = []testCase{
	{"search follows edits and deletions", testSearchCurrentText},
	{"graph queries agree with a model", testGraphModel},
}

func testSearchCurrentText(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	search := func(body string) (int, string) {
		return e2e.Post(t, c.Gateway(0), "localhost", user(t, "owner"), "/search", body)
	}
	message := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("café on tuesday"))
	edit := h.mustPublish(h.owner, nostr.KindMessageEdit, eTag(message), nostrtest.Content("café on Thursday"))
	h.owner.QueryUntil(func(found []*nostr.Event) bool { return len(found) == 1 },
		nostr.Filter{Search: "thursday in:" + h.id})
	require.Empty(t, h.owner.Query(nostr.Filter{Search: "tuesday in:" + h.id}))

	status, body := search(fmt.Sprintf(`{"query":"cafe thu","prefix":true,"channels":[%q]}`, h.id))
	require.Equal(t, http.StatusOK, status, body)
	require.JSONEq(t, fmt.Sprintf(`{"hits":[{"event":%s,"edit":%s,"snippet":
		[{"text":"café","match":true},{"text":" on "},{"text":"Thursday","match":true}]}]}`,
		nostrtest.Raw(message), nostrtest.Raw(edit)), body)
	for _, bad := range []string{
		`{}`, `{"query":"x","sort":"x"}`, `{"query":"x","cursor":"x"}`, `{"query":"x","page":2}`,
	} {
		status, _ := search(bad)
		require.Equal(t, http.StatusBadRequest, status, bad)
	}

	leaver := e2e.Dial(t, c.Gateway(0), user(t, "leaver"))
	profile := leaver.MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"Leaver"}`))
	leaver.QueryUntil(func(found []*nostr.Event) bool { return len(found) == 1 }, nostr.Filter{Search: "from:me"})
	leaver.MustPublish(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS"))
	h.mustPublish(h.owner, nostr.KindDeletion, eTag(message))
	jobtest.Eventually(t, func() bool {
		tag, err := c.DB().Exec(t.Context(), `SELECT FROM search.documents WHERE (community_id, seq) NOT IN (
			SELECT community_id, seq FROM ingest.events WHERE id NOT IN ($1, $2))`, message.ID[:], profile.ID[:])
		return err == nil && tag.RowsAffected() == 0
	}, 30*time.Second, 50*time.Millisecond, "deleted text must leave the index")
}

// graphModel holds the stored events of a random graph. The first graphMembers users are members of
// a private channel, whose owner is not part of the graph.
type graphModel struct {
	users  []*e2e.Client
	keys   []nostr.PubKey
	events []*nostr.Event
	// private holds the IDs of the stored events that belong to the channel.
	private map[string]bool
}

const graphUsers, graphMembers = 8, 4

func newGraphModel(t *testing.T, c *e2e.Cluster, rng *rand.Rand, name string) *graphModel {
	t.Helper()
	m := &graphModel{private: map[string]bool{}}
	channel := nostrtest.Channel(channelID(t) + name)
	owner := e2e.Dial(t, c.Gateway(0), user(t, "owner"))
	owner.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), channel, nostrtest.Tag("private"))
	for i := range graphUsers {
		u := user(t, fmt.Sprint(name, i))
		m.users, m.keys = append(m.users, e2e.Dial(t, c.Gateway(i%2), u)), append(m.keys, nostrtest.PubKey(u))
		if i < graphMembers {
			owner.MustPublish(nostrtest.Kind(nostr.KindPutUser), channel, pTag(u))
		}
	}
	for i := range 40 {
		author, opts := rng.IntN(graphUsers), []nostrtest.Option{nostrtest.Content(strconv.Itoa(i))}
		if i < graphUsers {
			author, opts = i, append(opts, nostrtest.Kind(nostr.KindContacts))
		} else if author < graphMembers && rng.IntN(3) > 0 {
			opts = append(opts, nostrtest.Kind(nostr.KindChat), channel)
		}
		for range 1 + rng.IntN(2) {
			opts = append(opts, nostrtest.Tag("p", m.keys[rng.IntN(graphUsers)].String()))
			if i >= graphUsers {
				opts = append(opts, nostrtest.Tag("e", m.events[rng.IntN(i)].ID.String(), "", "mention"))
			}
		}
		m.events = append(m.events, m.users[author].Sign(opts...))
	}
	// In random order, many targets arrive after the events that refer to them.
	for _, i := range rng.Perm(len(m.events)) {
		e := m.events[i]
		author := m.users[slices.Index(m.keys, e.PubKey)]
		require.Empty(t, author.Publish(e).Message)
		// A member's note belongs to the channel if it names an event that is already there.
		namesPrivate := slices.ContainsFunc(e.Tags, func(tag nostr.Tag) bool { return m.private[tag.Value()] })
		isPrivate := e.Kind == nostr.KindChat || namesPrivate && slices.Contains(m.keys[:graphMembers], e.PubKey)
		if rng.IntN(6) == 0 {
			opts := []nostrtest.Option{nostrtest.Kind(nostr.KindDeletion), eTag(e)}
			if e.Kind == nostr.KindChat {
				opts = append(opts, channel)
			}
			m.events[i] = author.MustPublish(opts...)
		}
		m.private[m.events[i].ID.String()] = isPrivate
	}
	return m
}

// visible returns the events that a user can read.
func (m *graphModel) visible(reader int) []*nostr.Event {
	return slices.DeleteFunc(slices.Clone(m.events), func(e *nostr.Event) bool {
		return m.private[e.ID.String()] && reader >= graphMembers
	})
}

// graphEdges returns the start nodes and the directed edges of a query over events.
func graphEdges(q *nostr.Graph, events []*nostr.Event) (start []string, edges [][2]string) {
	start = []string{q.Seed.String()}
	for _, e := range events {
		id, author := e.ID.String(), e.PubKey.String()
		if q.Edge == "pe" {
			edges = append(edges, [2]string{author, id})
		} else if q.Edge == "ee" && e.PubKey == q.Seed {
			start = append(start, id)
		}
		for _, tag := range e.Tags {
			stored := slices.ContainsFunc(events, func(o *nostr.Event) bool { return o.ID.String() == tag[1] })
			if q.Edge == "pp" && e.Kind == nostr.KindContacts {
				edges = append(edges, [2]string{author, tag[1]})
			} else if q.Edge == "pe" && tag[0] == "p" || q.Edge == "ee" && stored {
				edges = append(edges, [2]string{id, tag[1]})
			}
		}
	}
	return start, edges
}

// graphContent returns the expected content of the response to f.
func graphContent(f nostr.Filter, events []*nostr.Event) map[string]any {
	q := f.Graph
	seen, edges := graphEdges(q, events)
	levels, total, truncated := [][]string{}, 0, false
	for depth := 1; depth <= q.Depth && (depth == 1 || q.Edge != "pe"); depth++ {
		next := map[string]bool{}
		for _, e := range edges {
			for from, opposite := range []string{"in", "out"} {
				if q.Direction != opposite && slices.Contains(seen, e[from]) && !slices.Contains(seen, e[1-from]) {
					next[e[1-from]] = true
				}
			}
		}
		level := slices.Sorted(maps.Keys(next))[:min(len(next), *f.Limit-total)]
		if truncated = truncated || len(level) < len(next); len(level) > 0 {
			levels, seen, total = append(levels, level), append(seen, level...), total+len(level)
		}
	}
	if q.Edge == "pp" {
		return map[string]any{"pubkeys_by_depth": levels, "total_pubkeys": total, "truncated": truncated}
	}
	return map[string]any{"events_by_depth": levels, "total_events": total, "truncated": truncated}
}

func testGraphModel(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	seed := rand.Uint64()
	t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for _, name := range []string{"a", "b"} {
		m := newGraphModel(t, c, rng, name)
		for i := range 9 * graphUsers {
			q := &nostr.Graph{
				Seed: m.keys[rng.IntN(graphUsers)], Depth: 1 + rng.IntN(5),
				Edge: []string{"pp", "pe", "ee"}[i%3], Direction: []string{"out", "in", "both"}[i/3%3],
			}
			if q.Edge == "pe" && q.Direction != "out" { // the model omits the relay's events about members
				q.Seed = m.keys[graphMembers+rng.IntN(graphUsers-graphMembers)]
			}
			f, reader := nostr.Filter{Graph: q, Limit: new([]int{4, 100, 100}[rng.IntN(3)])}, i/9
			want, err := json.Marshal(graphContent(f, m.visible(reader)))
			require.NoError(t, err)
			got := m.users[reader].Query(f)
			require.Len(t, got, 1)
			require.NoError(t, got[0].Verify())
			require.Equal(t, nostr.KindGraphResult, got[0].Kind)
			require.Equal(t, string(want), got[0].Content, "reader %d: %s", reader, f.AppendJSON(nil))
		}
	}
}
