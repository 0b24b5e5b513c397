package company

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/lookup"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// me is the user who makes most requests.
const me = corpus.Typical

func (h *ageRun) keys(users ...int) (keys []string) {
	for _, user := range users {
		keys = append(keys, h.Keys[user])
	}
	return keys
}

func (h *ageRun) ids(channels ...int) (ids []string) {
	for _, n := range channels {
		ids = append(ids, h.Channels[n].ID)
	}
	return ids
}

// joined returns the IDs of my channels and conversations.
func (h *ageRun) joined() (ids []string) {
	for _, ch := range h.Channels {
		if ch.Has(me) {
			ids = append(ids, ch.ID)
		}
	}
	return ids
}

// latest returns the newest n messages at the top level of a channel.
func (h *ageRun) latest(channel, n int) []*message {
	return h.newest(n, func(m *message) bool { return m.Channel == h.Channels[channel] && m.isMessage() && !m.isReply() })
}

// mentions returns the newest 50 messages that mention me.
func (h *ageRun) mentions() []*message {
	return h.newest(50, h.selection(me, sim.Filter{"kinds": sim.MessageKinds, "#p": h.keys(me)}).selects)
}

// lastThread returns the root of the newest reply in Everyone, other than in the long thread.
func (h *ageRun) lastThread() *message {
	reply := h.newest(1, func(m *message) bool {
		return m.isReply() && m.Channel == h.Channels[corpus.Everyone] && m.Parent.ID != h.sample[0].ID
	})
	if len(reply) == 0 {
		return h.sample[0]
	}
	return &message{Event: *reply[0].Parent}
}

func idsOf(messages []*message) (ids []string) {
	for _, m := range messages {
		ids = append(ids, m.ID.String())
	}
	return ids
}

func authorsOf(messages []*message) (keys []string) {
	for _, m := range messages {
		keys = append(keys, m.PubKey.String())
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// webReads are the requests of services/web/src.
func (h *ageRun) webReads(ctx context.Context) []read {
	c := h.as(ctx, me)
	long := h.sample[0]
	page := h.latest(corpus.Everyone, 50)
	authors := authorsOf(page)
	early := h.newest(1, func(m *message) bool {
		return m.Channel == h.Channels[corpus.Everyone] && m.isMessage() && !m.isReply() && m.CreatedAt < h.Start(h.Silence())
	})[0]
	edits := []nostr.Kind{nostr.KindMessageEdit}
	return []read{
		counted("Web: start the app", len(h.joined()), func(ctx context.Context) (int, error) {
			app := h.relay.client(me)
			app.Measure = c.Measure
			defer app.Close()
			if err := app.Connect(ctx); err != nil {
				return 0, err
			}
			err := app.Start(ctx)
			return len(app.Channels), err
		}),
		counted("Web: open a channel", 50, func(ctx context.Context) (int, error) {
			ids, err := c.Open(ctx, h.Channels[corpus.Everyone].ID, "")
			return len(ids), err
		}),
		h.page(ctx, "Web: page of a channel", me, corpus.Everyone, nil, nil),
		h.page(ctx, "Web: scroll back", me, corpus.Everyone, nil, page[len(page)-1]),
		h.page(ctx, "Web: page from the first third", me, corpus.Everyone, nil, early),
		h.page(ctx, "Web: page of the bot's channel", me, corpus.Builds, nil, nil),
		h.page(ctx, "Web: page of an abandoned channel", me, corpus.Abandoned, nil, nil),
		h.page(ctx, "Web: page of a conversation", me, corpus.Conversation, nil, nil),
		h.page(ctx, "Web: page of the guest's channel", corpus.Guest, corpus.GuestRoom, nil, nil),
		h.page(ctx, "Web: a thread", me, corpus.Everyone, h.lastThread(), nil),
		h.page(ctx, "Web: a thread with replies on every day", me, corpus.Everyone, long, nil),
		h.req(ctx, "Web: a page's authors", me, sim.Filter{"kinds": []int{0}, "authors": authors},
			sim.Filter{"kinds": []int{8002}, "#p": authors},
			sim.Filter{"kinds": []int{30315}, "#d": []string{"general"}, "authors": authors}),
		h.query(ctx, "Web: notices about unknown people", me, sim.Filter{"kinds": []int{40099}, "#p": authors}),
		h.query(ctx, "Web: inbox", me, sim.Filter{"kinds": sim.MessageKinds, "#p": h.keys(me), "limit": 50},
			sim.Filter{"kinds": []int{46010}, "#p": h.keys(me), "limit": 50}),
		h.query(ctx, "Web: edits of the inbox's messages", me, sim.Filter{"kinds": edits, "#e": idsOf(h.mentions())}),
		h.req(ctx, "Web: poll for mentions", me, sim.Filter{
			"kinds": append(slices.Clone(sim.MessageKinds), 40003), "#p": h.keys(me), "since": h.End - corpus.Day, "limit": 20,
		}),
		h.query(ctx, "Web: an old pinned message", me,
			sim.Filter{"kinds": sim.MessageKinds, "#h": h.ids(corpus.Everyone), "ids": []string{long.ID.String()}},
			sim.Filter{"kinds": edits, "#h": h.ids(corpus.Everyone), "#e": []string{long.ID.String()}}),
		h.req(ctx, "Web: an old canvas", me, sim.Filter{"kinds": []int{40100}, "#h": h.ids(corpus.Engineering), "limit": 1}),
		h.req(ctx, "Web: votes of a forum's page", me, sim.Filter{
			"kinds": []int{45002}, "#h": h.ids(corpus.Forum), "#e": idsOf(append(h.latest(corpus.Forum, 50), long)),
		}),
		h.query(ctx, "Web: outcomes of an old request and huddle", me,
			sim.Filter{"kinds": []int{46006, 46007}, "#h": h.ids(corpus.Everyone), "since": h.Start(0)},
			sim.Filter{"kinds": []int{48101}, "#h": h.ids(corpus.Everyone), "#p": h.keys(me), "since": h.Start(0)}),
		h.query(ctx, "Web: workflows and repositories", me, sim.Filter{"kinds": []nostr.Kind{nostr.KindWorkflow}},
			sim.Filter{"kinds": []nostr.Kind{nostr.KindGitRepository}, "limit": 500}),
		h.unread(ctx, "Web: unread summary", me, 1),
		h.unread(ctx, "Web: unread summary, veteran", corpus.Veteran, 0),
		h.unread(ctx, "Web: unread summary, 11 unread channels", corpus.Absent, 11),
		h.unread(ctx, "Web: unread summary, 99 unread channels", corpus.Owner, 50),
		h.unread(ctx, "Web: unread summary, guest", corpus.Guest, 0),
		counted("Web: find a person", 1, func(ctx context.Context) (int, error) {
			found, err := api.FindUsers.Call(ctx, c, api.Paging{Search: corpus.Name(corpus.Users - 1)})
			return len(found.Users), err
		}),
	}
}

// unread returns a read of the unread summary, which must list at least least channels. Its size is the number of
// messages that it counts or names.
func (h *ageRun) unread(ctx context.Context, name string, user, least int) read {
	c := h.as(ctx, user)
	return counted(name, least, func(ctx context.Context) (int, error) {
		summary, err := api.GetUnread.Call(ctx, c, api.UnreadQuery{})
		if err == nil && len(summary.Channels) < least {
			err = fmt.Errorf("%d channels are unread, want at least %d", len(summary.Channels), least)
		}
		size := len(summary.Following) + len(summary.Unanswered)
		for _, unread := range slices.Concat(summary.Channels, summary.Threads) {
			if ch := h.channels[unread.Channel]; ch == nil || !ch.Has(user) {
				return 0, fmt.Errorf("the user is not in the listed channel %s", unread.Channel)
			}
			size += unread.Count
		}
		return size, err
	})
}

// buzzReads are the requests of Buzz's apps, as in package fleet.
func (h *ageRun) buzzReads(ctx context.Context) []read {
	posts := []int{9, 40002, 45001, 45003}
	mentioning := append([]int{1, 1618, 1619, 1621, 1630, 1631, 1632, 1633}, posts...)
	window := sim.Filter{
		"kinds": posts, "#h": h.ids(corpus.Everyone), "limit": 50,
		"top_level": true, "include_aux": true, "include_summaries": true,
	}
	thread := sim.Filter{"kinds": posts, "#h": h.ids(corpus.Everyone), "limit": 50, "include_aux": true}
	var lastMessages, mentioned []sim.Filter
	for _, id := range h.joined() {
		lastMessages = append(lastMessages, sim.Filter{"kinds": posts, "#h": []string{id}, "limit": 1})
		mentioned = append(mentioned, sim.Filter{
			"kinds": posts, "#h": []string{id}, "#p": h.keys(me), "limit": 50,
			"since": h.End - corpus.Day,
		})
	}
	return []read{
		h.query(ctx, "Buzz: channel window", me, window),
		h.query(ctx, "Buzz: window from the first third", me, window.With("until", h.Start(h.Silence())).
			With("before_id", nostr.ID{}.String())),
		h.query(ctx, "Buzz: thread window", me, thread.With("#e", idsOf(h.sample[:1])).With("thread_window", true)),
		h.query(ctx, "Buzz: thread page", me, thread.With("#e", []string{h.lastThread().ID.String()}).
			With("depth_limit", 64).With("limit", 100)),
		h.query(ctx, "Buzz: notices of a channel", me,
			sim.Filter{"kinds": []int{40099}, "#h": h.ids(corpus.Everyone), "limit": 50}),
		h.query(ctx, "Buzz: last message of each channel", me, lastMessages...),
		h.query(ctx, "Buzz: new mentions in each channel", me, mentioned...),
		h.query(ctx, "Buzz: channel list", me, sim.Filter{"kinds": []int{39002}, "#p": h.keys(me), "limit": 500},
			sim.Filter{"kinds": []int{39000}, "#d": h.joined(), "limit": 500},
			sim.Filter{"kinds": []int{30622}, "#p": h.keys(me), "limit": 1}),
		h.query(ctx, "Buzz: inbox", me,
			sim.Filter{"kinds": mentioning, "#p": h.keys(me), "limit": 50},
			sim.Filter{"kinds": []int{46010, 46011, 46012}, "#p": h.keys(me), "limit": 20}),
		h.query(ctx, "Buzz: messages of the last hours", me,
			sim.Filter{"kinds": posts, "#h": h.joined(), "since": h.End - 3*60*60, "limit": 500}),
		h.req(ctx, "Buzz: a veteran's agents and settings", corpus.Veteran,
			sim.Filter{"kinds": []int{30175, 30176, 30177, 5}, "authors": h.keys(corpus.Veteran), "limit": 500},
			sim.Filter{"kinds": []int{30078}, "authors": h.keys(corpus.Veteran), "#t": []string{"read-state"}, "limit": 500},
			sim.Filter{"kinds": []int{30300}, "authors": h.keys(corpus.Veteran), "limit": 200}),
		h.req(ctx, "Buzz: membership notices", me, sim.Filter{"kinds": []int{44100, 44101}, "#p": h.keys(me), "limit": 50}),
	}
}

// sdkReads call the functions behind the commands of "apiary client" and the MCP tools.
func (h *ageRun) sdkReads(ctx context.Context) []read {
	connect := func(user int) *sdk.Client {
		c := sdk.New(h.relay.config(user))
		context.AfterFunc(ctx, c.Close)
		return c
	}
	c := connect(me)
	guest := connect(corpus.Guest)
	everyone := h.Channels[corpus.Everyone].ID
	feed := func(c *sdk.Client, types ...string) func(context.Context) (int, error) {
		return func(ctx context.Context) (int, error) { return length(c.Feed(ctx, 20, types...)) }
	}
	return []read{
		counted("CLI: read a channel", 50, func(ctx context.Context) (int, error) {
			page, err := c.History(ctx, everyone, sdk.Page{Limit: 50})
			return len(page.Messages), err
		}),
		counted("CLI: read a long thread", 50, func(ctx context.Context) (int, error) {
			page, err := c.Thread(ctx, h.sample[0].ID, sdk.Page{Limit: 50})
			return len(page.Messages), err
		}),
		counted("CLI: unread messages", 1, func(ctx context.Context) (int, error) {
			return length(c.UnreadMessages(ctx, api.Timeline{Channel: everyone}, 20))
		}),
		counted("CLI: feed of mentions and requests", 20, feed(c)),
		counted("CLI: feed of activity", 20, feed(c, "activity")),
		counted("CLI: feed of activity, guest", 12, feed(guest, "activity")),
		counted("CLI: list the channels", 60, func(ctx context.Context) (int, error) { return length(c.Channels(ctx)) }),
		counted("CLI: list the channels, guest", 1, func(ctx context.Context) (int, error) {
			return length(guest.Channels(ctx))
		}),
		counted("CLI: huddles of a channel", 0, func(ctx context.Context) (int, error) {
			return length(c.Huddles(ctx, everyone))
		}),
		counted("CLI: find a person by name", 1, func(ctx context.Context) (int, error) {
			_, err := lookup.User(ctx, c, corpus.Name(corpus.Veteran))
			return 1, err
		}),
		counted("CLI: search, with reactions and names", 20, func(ctx context.Context) (int, error) {
			found, err := c.Search(ctx, "the", 20)
			return len(found.Messages), err
		}),
		counted("CLI: complete an old ID", 1, func(ctx context.Context) (int, error) {
			found, err := api.CompleteID.Call(ctx, c, api.IDPrefix{Prefix: h.sample[0].ID.String()[:8]})
			return len(found.IDs), err
		}),
		counted("CLI: count a quiet author's messages", 5, func(ctx context.Context) (int, error) {
			var count api.Count
			filters := []sim.Filter{{"kinds": []int{9}, "authors": h.keys(corpus.Lurker)}}
			err := h.as(ctx, me).Call(ctx, http.MethodPost, api.CountEvents.Route.Path(), filters, &count)
			return int(count.Count), err
		}),
	}
}

func length[T any](list []T, err error) (int, error) { return len(list), err }

// filters combines conditions of which each selects many events, and all together select few.
func (h *ageRun) filters(ctx context.Context) (reads []read) {
	type f = sim.Filter
	chat := []int{9}
	bot := h.keys(corpus.Bot)
	veteran := h.keys(corpus.Veteran)
	topic := []string{corpus.Topic}
	everyone := h.ids(corpus.Everyone)
	type request struct {
		name   string
		user   int
		filter f
	}
	indexed := []request{
		{"everything", me, f{}},
		{"a kind", me, f{"kinds": chat}},
		{"a kind, until the first third", me, f{"kinds": chat, "until": h.Start(h.Silence())}},
		{"an author who has left", me, f{"authors": h.keys(corpus.Former)}},
		{"a quiet author and a kind", me, f{"authors": h.keys(corpus.Lurker), "kinds": chat}},
		{"author and kind: the bot's reactions", me, f{"authors": bot, "kinds": []int{7}}},
		{"author and kind: the bot's profile", me, f{"authors": bot, "kinds": []int{0}}},
		{"author and channel: the bot", me, f{"authors": bot, "#h": everyone}},
		{"author and channel: a veteran", me, f{"authors": veteran, "#h": h.ids(corpus.Engineering), "kinds": chat}},
		{"kind and channel: reactions, abandoned", me, f{"kinds": []int{7}, "#h": h.ids(corpus.Abandoned)}},
		{"kind and channel: forum posts", me, f{"kinds": []int{45001}, "#h": everyone}},
		{"kind and tag: reactions with a topic", me, f{"kinds": []int{7}, "#t": topic}},
		{"tag and channel: mentions, quiet", me, f{"#p": veteran, "#h": h.ids(corpus.Quiet), "kinds": chat}},
		{"a hidden channel", me, f{"#h": h.ids(corpus.Secret), "kinds": chat}},
		{"quiet channels", me, f{"#h": h.ids(corpus.Quiet, corpus.Abandoned, corpus.GuestRoom), "kinds": chat}},
		{"guest: a kind", corpus.Guest, f{"kinds": chat}},
		{"guest: reactions", corpus.Guest, f{"kinds": []int{7}}},
		{"guest: everything until yesterday", corpus.Guest, f{"until": h.End - corpus.Day, "since": h.Start(1)}},
		{"guest: the bot's messages", corpus.Guest, f{"authors": bot, "kinds": chat}},
		{"guest: a colleague's messages", corpus.Guest, f{"authors": h.keys(me), "kinds": chat}},
		{"guest: a topic", corpus.Guest, f{"#t": topic}},
		{"guest: a colleague's mentions", corpus.Guest, f{"#p": h.keys(me), "kinds": chat}},
		{"guest in a busy channel: a kind", corpus.Contractor, f{"kinds": chat}},
		{"guest in a busy channel: the bot", corpus.Contractor, f{"authors": bot, "kinds": chat}},
	}
	unindexed := []request{
		{"kind and channel: chat in a forum", me, f{"kinds": chat, "#h": h.ids(corpus.Forum)}},
		{"an author who writes in private", me, f{"authors": h.keys(corpus.Insider), "kinds": chat}},
		{"author and tag: the bot's mentions", me, f{"authors": bot, "#p": h.keys(me)}},
		{"author and tag: a veteran's topic", me, f{"authors": veteran, "#t": topic}},
		{"tag and channel: a topic", me, f{"#t": topic, "#h": everyone}},
		{"tag and channel: mentions, busy", me, f{"#p": veteran, "#h": h.ids(corpus.Engineering), "kinds": chat}},
		{"two tags: a topic and a mention", me, f{"#t": topic, "#p": h.keys(me)}},
	}
	for i, r := range slices.Concat(indexed, unindexed) {
		op := h.req(ctx, "Filter: "+r.name, r.user, r.filter.With("limit", 20))
		op.whole = i >= len(indexed)
		reads = append(reads, op)
	}
	return reads
}
