package e2e_test

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// deletionScene is a community with the open channel "lobby". Ada and Ben are in the private channel "plans", and
// Eve is not. All three follow the deletions that they may read.
type deletionScene struct {
	*testing.T
	host    string
	clients map[string]*e2e.Client
	live    map[string]map[string]*e2e.Sub // by person and channel
}

func newDeletionScene(t *testing.T, c *e2e.Cluster) *deletionScene {
	t.Helper()
	s := &deletionScene{T: t, clients: map[string]*e2e.Client{}, live: map[string]map[string]*e2e.Sub{}}
	host := c.CreateCommunity(t, uuid.New().String()+".example", user(t, "ada"))
	s.host = host
	c.PutMember(t, host, user(t, "ben"))
	c.PutMember(t, host, user(t, "eve"))
	for _, name := range []string{"ada", "ben", "eve"} {
		s.clients[name] = e2e.DialHost(t, c.Gateway(0), host, user(t, name))
	}
	s.send(nostr.KindCreateChannel, nostrtest.Channel("lobby"))
	s.send(nostr.KindCreateChannel, nostrtest.Channel("plans"), nostrtest.Tag("private"))
	s.send(nostr.KindPutUser, nostrtest.Channel("plans"), pTag(user(t, "ben")))
	for name, client := range s.clients {
		s.live[name] = map[string]*e2e.Sub{
			"":      client.SubscribeRaw(`{"kinds":[5,45099]}`),
			"lobby": client.SubscribeRaw(`{"kinds":[5,45099],"#h":["lobby"]}`),
		}
		if name != "eve" {
			s.live[name]["plans"] = client.SubscribeRaw(`{"kinds":[5,45099],"#h":["plans"]}`)
		}
	}
	return s
}

// send publishes an event of Ada's.
func (s *deletionScene) send(kind nostr.Kind, opts ...nostrtest.Option) *nostr.Event {
	s.Helper()
	return s.clients["ada"].MustPublish(append(opts, nostrtest.Kind(kind))...)
}

func (s *deletionScene) post(h string) nostrtest.Option {
	s.Helper()
	return nostrtest.Tag("e", s.send(nostr.KindChat, nostrtest.Channel(h), nostrtest.Content(rand.Text())).ID.String())
}

// told returns what each subscription has received so far, by person and channel, and requires that queries find the
// same. It describes an event by its content and the number of its targets, as in "oops e e".
func (s *deletionScene) told() map[string][]string {
	s.Helper()
	const marker = 45099 // it follows everything else in a subscription
	s.send(marker)
	s.send(marker, nostrtest.Channel("lobby"))
	s.send(marker, nostrtest.Channel("plans"))
	told := map[string][]string{}
	for name, subs := range s.live {
		var live, stored []nostr.ID
		for h, sub := range subs {
			for ev := sub.Next(); ev.Kind != marker; ev = sub.Next() {
				text := ev.Content + strings.Repeat(" e", ev.Tags.Count("e"))
				told[name+"/"+h] = append(told[name+"/"+h], text)
				live = append(live, ev.ID)
			}
			slices.Sort(told[name+"/"+h])
		}
		filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindDeletion}}
		for _, ev := range s.clients[name].Query(filter) {
			stored = append(stored, ev.ID)
		}
		require.ElementsMatch(s, live, stored, name)
		require.EqualValues(s, len(live), s.clients[name].Count(filter), name)
	}
	return told
}

func TestDeletion_BelongsToItsTarget(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t)
	oops := nostrtest.Content("oops")
	reminder := func(s *deletionScene) *nostr.Event {
		return s.send(nostr.KindReminder, nostrtest.Tag("d", "dentist"), nostrtest.Content("sealed"))
	}
	for name, tt := range map[string]struct {
		tags func(*deletionScene) []nostrtest.Option
		want map[string][]string
	}{
		"in its channel": {
			func(s *deletionScene) []nostrtest.Option {
				return []nostrtest.Option{s.post("plans"), nostrtest.Channel("plans")}
			},
			map[string][]string{"ada/plans": {"oops e"}, "ben/plans": {"oops e"}},
		},
		"with another channel's tag": {
			func(s *deletionScene) []nostrtest.Option {
				return []nostrtest.Option{s.post("plans"), nostrtest.Channel("lobby")}
			},
			map[string][]string{"ada/": {"oops e"}, "ada/plans": {" e"}, "ben/plans": {" e"}},
		},
		"in two channels": {
			func(s *deletionScene) []nostrtest.Option { return []nostrtest.Option{s.post("lobby"), s.post("plans")} },
			map[string][]string{
				"ada/": {"oops e e"}, "ada/plans": {" e"}, "ben/plans": {" e"},
				"ada/lobby": {" e"}, "ben/lobby": {" e"}, "eve/lobby": {" e"},
			},
		},
		"beside a missing one": {
			func(s *deletionScene) []nostrtest.Option {
				return []nostrtest.Option{s.post("plans"), nostrtest.Tag("e", nostr.ID{1}.String())}
			},
			map[string][]string{"ada/plans": {" e"}, "ben/plans": {" e"}},
		},
		"a public note": {
			func(s *deletionScene) []nostrtest.Option {
				return []nostrtest.Option{nostrtest.Tag("e", s.send(nostr.KindText).ID.String())}
			},
			map[string][]string{"ada/": {"oops e"}, "ben/": {"oops e"}, "eve/": {"oops e"}},
		},
		"a reminder by its ID": {
			func(s *deletionScene) []nostrtest.Option {
				return []nostrtest.Option{nostrtest.Tag("e", reminder(s).ID.String())}
			},
			map[string][]string{"ada/": {"oops e"}},
		},
		"a reminder by its address": {
			func(s *deletionScene) []nostrtest.Option {
				return []nostrtest.Option{nostrtest.Tag("a", "30300:"+reminder(s).PubKey.String()+":dentist")}
			},
			map[string][]string{"ada/": {"oops"}},
		},
		"an address without an event": {
			func(s *deletionScene) []nostrtest.Option {
				author := nostrtest.PubKey(user(s.T, "ada")).String()
				return []nostrtest.Option{nostrtest.Tag("a", "30023:"+author+":layoffs")}
			},
			map[string][]string{"ada/": {"oops"}},
		},
		"a direct message": {
			func(s *deletionScene) []nostrtest.Option {
				message := s.send(nostr.KindDirectMessage, pTag(user(s.T, "ben")), nostrtest.Content("sealed"))
				return []nostrtest.Option{nostrtest.Tag("e", message.ID.String())}
			},
			map[string][]string{"ada/": {"oops e"}, "ben/": {"oops e"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDeletionScene(t, c)
			s.send(nostr.KindDeletion, append(tt.tags(s), oops)...)
			require.Equal(t, tt.want, s.told())
			require.Empty(t, s.clients["ada"].Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}}))
		})
	}
}

func TestDeletion_OfAnEarlierReleaseKeepsOnlyKnownReaders(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t)
	s := newDeletionScene(t, c)
	address := func(kind nostr.Kind) nostrtest.Option {
		ev := s.send(kind, nostrtest.Tag("d", "x"), nostrtest.Content("sealed"))
		return nostrtest.Tag("a", fmt.Sprintf("%d:%s:x", kind, ev.PubKey))
	}
	note := nostrtest.Tag("e", s.send(nostr.KindText).ID.String())
	requests := map[string]struct {
		tags []nostrtest.Option
		// storedIn is where the earlier release put the request.
		storedIn string
	}{
		"tagged":       {[]nostrtest.Option{s.post("lobby"), s.post("lobby"), nostrtest.Channel("lobby")}, "lobby"},
		"unaudited":    {[]nostrtest.Option{s.post("plans"), nostrtest.Channel("plans")}, "plans"},
		"inherited":    {[]nostrtest.Option{s.post("plans")}, "plans"},
		"article":      {[]nostrtest.Option{address(nostr.KindArticle)}, ""},
		"wrong tag":    {[]nostrtest.Option{s.post("plans"), nostrtest.Channel("lobby")}, "lobby"},
		"two channels": {[]nostrtest.Option{s.post("lobby"), s.post("plans")}, "lobby"},
		"reminder":     {[]nostrtest.Option{address(nostr.KindReminder)}, ""},
		"unknown kind": {[]nostrtest.Option{note}, ""},
	}
	exec := func(statement string, args ...any) {
		const community = `(SELECT community_id FROM ingest.community_hosts WHERE host = $1)`
		_, err := c.DB().Exec(t.Context(), strings.ReplaceAll(statement, "@community", community),
			append([]any{s.host}, args...)...)
		require.NoError(t, err)
	}
	for name, r := range requests {
		ev := s.send(nostr.KindDeletion, append(r.tags, nostrtest.Content(name))...)
		exec(`UPDATE ingest.events SET audience = NULL,
			channel_id = (SELECT id FROM ingest.channels WHERE community_id = @community AND h = $3)
			WHERE community_id = @community AND id = $2`, ev.ID[:], r.storedIn)
	}
	c.Settle(t, s.host)
	exec(`SELECT public.convert_00771(@community)`)

	for name, want := range map[string][]string{
		"ada": slices.Collect(maps.Keys(requests)),
		"ben": {"tagged", "inherited", "article"},
		"eve": {"tagged", "article"},
	} {
		var got []string
		for _, ev := range s.clients[name].Query(nostr.Filter{
			Kinds: []nostr.Kind{nostr.KindDeletion}, Authors: []nostr.PubKey{nostrtest.PubKey(user(t, "ada"))},
		}) {
			got = append(got, ev.Content)
		}
		require.ElementsMatch(t, want, got, name)
	}
}
