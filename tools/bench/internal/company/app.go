package company

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// The kinds of services/web/src/state/timeline.ts and messages.ts.
var (
	rowKinds  = []int{9, 40002, 40008, 45001, 45003, 46010}
	liveKinds = append(slices.Clone(rowKinds), 7, 40003, 5, 9005, 40099, 39005, 46011, 46012, 46006, 46007, 20002,
		48101, 48103)
)

// maxPresences is the number of people whose presence the web app watches.
const maxPresences = 50

// app sends what the web app sends. Keep it in step with services/web/src/state.
type app struct {
	*client
	channels []string
	peers    []string // the other participants of its conversations
}

func (r *relay) app(user int) *app { return &app{client: r.client(user)} }

// start does what the web app does when it loads, except for opening a channel.
func (a *app) start(ctx context.Context) {
	a.connect(ctx)
	a.listChannels(ctx)
	me := []string{a.me}
	a.subscribe(ctx, object{"kinds": []int{0, 8000, 8001, 8002}, "limit": 0},
		object{"kinds": []int{0}, "authors": me, "limit": 1},
		object{"kinds": []int{30078}, "authors": me, "#d": []string{"channel-mutes", "channel-stars"}},
		object{"kinds": []int{44100, 44101}, "#p": me, "limit": 0}, object{"kinds": []int{20078}, "#p": me, "limit": 0})
	for ids := range slices.Chunk(a.channels, 100) {
		a.subscribe(ctx, object{"kinds": []int{39000, 39005}, "#h": ids, "limit": 0},
			object{"kinds": []int{39000}, "#d": ids, "limit": 1000}, object{"kinds": []int{39005}, "#d": ids, "limit": 1000})
		a.subscribe(ctx, object{"kinds": liveKinds, "#h": ids, "limit": 0})
	}
	if len(a.peers) > 0 {
		a.lookUp(ctx, a.peers)
		a.subscribe(ctx, object{"kinds": []int{20001}, "authors": a.watched(), "limit": 0},
			object{"kinds": []int{20001}, "#p": a.watched(), "limit": 0})
	}
	a.comeOnline(ctx)
}

// watched returns the people whose presence is on screen.
func (a *app) watched() []string { return a.peers[:min(len(a.peers), maxPresences)] }

func (a *app) listChannels(ctx context.Context) {
	a.channels = nil
	a.peers = nil
	query := api.ChannelQuery{Joined: true, Paging: api.Paging{Limit: 500}}
	for ctx.Err() == nil {
		page := get(ctx, a.client, api.ListChannels, query)
		for _, ch := range page.Channels {
			a.channels = append(a.channels, ch.ID)
			for _, key := range ch.Participants {
				if key.String() != a.me {
					a.peers = append(a.peers, key.String())
				}
			}
		}
		query.Cursor = page.Next
		if query.Cursor == "" {
			return
		}
	}
}

// comeOnline is what follows every connection.
func (a *app) comeOnline(ctx context.Context) {
	a.publish(ctx, nostr.KindPresence, "online")
	if len(a.peers) > 0 {
		a.query(ctx, object{"kinds": []int{20001}, "authors": a.watched()})
	}
	a.call(ctx, http.MethodGet, "/api/members?pubkey="+a.me, nil, nil)
	get(ctx, a.client, api.ListGroups, api.GroupQuery{})
	get(ctx, a.client, api.GetUnread, api.UnreadQuery{})
}

// reconnect follows a short absence.
func (a *app) reconnect(ctx context.Context) {
	a.resume(ctx)
	a.comeOnline(ctx)
}

// wake follows an absence of over 15 minutes, after which the web app discards its cursors (ADR 117).
func (a *app) wake(ctx context.Context, channel string) {
	a.mu.Lock()
	clear(a.cursors)
	a.mu.Unlock()
	a.reconnect(ctx)
	a.listChannels(ctx)
	a.open(ctx, channel, "")
}

func (a *app) lookUp(ctx context.Context, keys []string) {
	a.query(ctx, object{"kinds": []int{0}, "authors": keys}, object{"kinds": []int{8002}, "#p": keys})
	a.call(ctx, http.MethodPost, api.LookUpNames.Path(), object{"pubkeys": keys}, nil)
}

// open shows a channel, or a thread in it, and returns the IDs of the messages.
func (a *app) open(ctx context.Context, channel, thread string) (ids []string) {
	request := object{"channel": channel, "kinds": append(slices.Clone(rowKinds), 5, 9005), "limit": 50}
	if thread != "" {
		request["thread"] = thread
		request["kinds"] = rowKinds
	} else {
		a.query(ctx, object{
			"kinds": []int{48100, 48101, 48102, 48103}, "#h": []string{channel}, "since": time.Now().Unix() - day, "limit": 500,
		})
	}
	var page struct{ Messages []struct{ ID, PubKey string } }
	a.call(ctx, http.MethodPost, "/api/history", request, &page)
	var authors []string
	for _, m := range page.Messages {
		ids = append(ids, m.ID)
		authors = append(authors, m.PubKey)
	}
	slices.Sort(authors)
	if len(authors) > 0 {
		a.lookUp(ctx, slices.Compact(authors))
	}
	return ids
}

// get performs an operation that has no body.
func get[In, Out any](ctx context.Context, c *client, op api.Operation[In, Out], in In) (out Out) {
	request, err := op.Encode(in)
	c.check(err)
	c.call(ctx, http.MethodGet, request.Path, nil, &out)
	return out
}

// each calls fn for the elements of list, with a limit on concurrent calls.
func each[T any](list []T, concurrency int, fn func(T)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for _, element := range list {
		slots <- struct{}{}
		running.Go(func() {
			fn(element)
			<-slots
		})
	}
	running.Wait()
}
