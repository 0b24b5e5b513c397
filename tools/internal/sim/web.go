package sim

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

// The kinds of services/web/src/state/timeline.ts and messages.ts.
var (
	// MessageKinds are the kinds that can mention a person.
	MessageKinds = []int{9, 40002, 40008, 45001, 45003}
	rowKinds     = append(slices.Clone(MessageKinds), 46010, 48100)
	liveKinds    = append(slices.Clone(rowKinds), 7, 40003, 5, 9005, 40099, 39005, 46011, 46012, 46006, 46007,
		48101, 48102, 48103, 20080)
)

// PageKinds returns the kinds in a page of a thread, or else of a channel.
func PageKinds(thread bool) (kinds []nostr.Kind) {
	for _, kind := range rowKinds {
		kinds = append(kinds, nostr.Kind(kind))
	}
	if thread {
		return kinds
	}
	return append(kinds, nostr.KindMessageEdit, nostr.KindSystemMessage)
}

// PageSize is the number of rows in a full page of a channel or thread.
const PageSize = 50

// maxPresences is the number of people whose presence the web app watches.
const maxPresences = 50

// Web sends what the web app sends. services/web/e2e/simulation.spec.ts compares the two.
//
// The caller connects the user, and then calls one of Start, Attach, Reconnect and Wake. Those methods
// must not run concurrently with each other.
type Web struct {
	*Browser
	// Channels are the user's channels, and Peers are the people in the sidebar. ListChannels sets both.
	Channels, Peers []string
	// Knows, if set, reports whether the tab had already looked up a person, as one that has been open for long.
	Knows func(key string) bool
	// HasLoaded, if set, reports whether such a tab had already loaded a channel.
	HasLoaded func(channel string) bool
	// Follow, if set, can add OnLive and OnEvent to each subscription for the messages of channels, and to that
	// for the typing in the channel on screen. channels is nil for the latter.
	Follow func(sub *Subscription, channels []string)

	subs []*Subscription
	// activity follows the channel on screen.
	activity atomic.Pointer[Subscription]
	memory   *memory
	// visible is the channel on screen. It is nil for a tab in the background.
	visible atomic.Pointer[string]
}

// NewWeb returns a web app that has not started. From then on, u logs in with the app's session.
func NewWeb(u *User) *Web {
	w := &Web{Browser: &Browser{User: u}, memory: newMemory()}
	u.Session = func(ctx context.Context) string {
		_ = w.StartSession(ctx) // without a session, the app signs, and the relay's answer says what is wrong
		return w.Token()
	}
	return w
}

// Start does what the web app does when it loads, except for opening a channel.
func (w *Web) Start(ctx context.Context) error {
	w.Age(0, 0)
	lookUpPeers := func(ctx context.Context) error { return w.lookUp(ctx, append([]string{w.me()}, w.Peers...)) }
	return wait.Steps(ctx, w.ListChannels, w.subscribeAll, lookUpPeers, w.announce, w.loadPresence, w.refresh,
		w.listGroups, w.loadPreferences)
}

// Attach puts the app in the state that follows Start, without its reads. The caller sets Channels.
func (w *Web) Attach(ctx context.Context) error {
	return wait.Steps(ctx, w.subscribeAll, w.announce)
}

// Reconnect follows a short absence. Live delivery comes first. Only a visible tab loads what is on screen.
func (w *Web) Reconnect(ctx context.Context) error {
	w.memory.doubt()
	if err := wait.Steps(ctx, w.Resume, w.announce, w.refresh); err != nil || w.visible.Load() == nil {
		return err
	}
	return wait.Steps(ctx, w.loadPresence, w.reloadPage)
}

// Visible returns the channel on screen, or "" for a tab in the background.
func (w *Web) Visible() string { return *cmp.Or(w.visible.Load(), new("")) }

// Show brings the tab to the foreground with a channel that it has loaded. It makes no request.
func (w *Web) Show(channel string) { w.visible.Store(&channel) }

// reloadPage loads the latest page of the channel on screen, if there is one (ADR 390).
func (w *Web) reloadPage(ctx context.Context) error {
	channel := w.visible.Load()
	if channel == nil {
		return nil
	}
	_, err := w.loadMessages(ctx, *channel, "", "")
	return err
}

// Wake follows an absence of over 15 minutes, after which the web app discards its cursors (ADR 79).
// The caller then opens a channel.
func (w *Web) Wake(ctx context.Context) error {
	w.memory.doubt()
	for _, sub := range w.subs {
		sub.cursor.Store("")
	}
	return wait.Steps(ctx, w.Resume, w.announce, w.loadPresence, w.refresh, w.listGroups, w.loadPreferences,
		w.ListChannels)
}

// Resume waits until all subscriptions have caught up from their cursors.
func (w *Web) Resume(ctx context.Context) error {
	var group errgroup.Group
	for _, sub := range w.subs {
		group.Go(func() error { return w.Subscribe(ctx, sub) })
	}
	return group.Wait()
}

// subscribeAll opens the subscriptions. After an interrupted start, they keep their cursors.
func (w *Web) subscribeAll(ctx context.Context) error {
	if w.subs == nil {
		w.planSubscriptions()
	}
	for _, sub := range w.subs {
		if err := w.Subscribe(ctx, sub); err != nil {
			return err
		}
	}
	return nil
}

func (w *Web) planSubscriptions() {
	add := func(filters ...Filter) *Subscription {
		sub := &Subscription{Filters: filters, Resumable: true}
		w.subs = append(w.subs, sub)
		return sub
	}
	me := []string{w.me()}
	own := add(Filter{"kinds": []int{0, 8000, 8001, 8002, 30315}, "limit": 0},
		Filter{"kinds": []int{30078}, "authors": me, "#d": []string{
			"channel-mutes", "channel-sections", "channel-stars", "dismissed-sends",
		}},
		Filter{"kinds": []int{44100, 44101, 20078, 20079, 30361}, "#p": me, "limit": 0},
		Filter{"kinds": append(slices.Clone(MessageKinds), 40003), "#p": me, "mentions": true, "limit": 0},
		Filter{"kinds": []int{30360}, "authors": me, "limit": 200},
		Filter{"kinds": []int{30622}, "#p": me},
		Filter{"kinds": []int{30300}, "authors": me, "limit": 200})
	own.Initial = []Filter{
		{"kinds": []int{0}, "authors": me, "limit": 1},
		statuses(me),
		{"kinds": []int{44100, 44101}, "#p": me, "since": time.Now().Add(-30 * time.Second).Unix(), "limit": 50},
	}
	for ids := range slices.Chunk(w.Channels, 100) {
		add(Filter{"kinds": []int{39000}, "#h": ids, "limit": 0},
			Filter{"kinds": []int{39000, 39005}, "#d": ids, "limit": 1000})
		// The second filter selects the events that can give the user another role.
		messages := add(Filter{"kinds": liveKinds, "#h": ids, "limit": 0},
			Filter{"kinds": []int{9000, 39001}, "#h": ids, "#p": me, "limit": 0})
		if w.Follow != nil {
			w.Follow(messages, ids)
		}
	}
	if len(w.Peers) > 0 {
		add(Filter{"kinds": []int{20001}, "authors": w.watched(), "limit": 0},
			Filter{"kinds": []int{20001}, "#p": w.watched(), "limit": 0})
	}
}

func statuses(keys []string) Filter {
	return Filter{"kinds": []int{30315}, "#d": []string{"general"}, "authors": keys}
}

func (w *Web) me() string { return w.Config.PubKey().String() }

// watched returns the people whose presence is on screen.
func (w *Web) watched() []string { return w.Peers[:min(len(w.Peers), maxPresences)] }

// ListChannels loads the user's channels, and the other participants of the user's conversations.
func (w *Web) ListChannels(ctx context.Context) error {
	w.Channels = nil
	w.Peers = nil
	query := api.ChannelQuery{Joined: true, Paging: api.Paging{Limit: 500}}
	for {
		page, err := api.ListChannels.Call(ctx, w, query)
		for _, ch := range page.Channels {
			w.Channels = append(w.Channels, ch.ID)
			for _, key := range ch.Participants {
				if key != w.Config.PubKey() {
					w.Peers = append(w.Peers, key.String())
				}
			}
		}
		if err != nil || page.Next == "" {
			return err
		}
		query.Cursor = page.Next
	}
}

func (w *Web) announce(ctx context.Context) error {
	return w.onSocket(ctx, "presence", func(ctx context.Context, _ *Socket) error {
		_, err := w.Publish(ctx, nostr.KindPresence, "online", Nonce())
		return err
	})
}

func (w *Web) loadPresence(ctx context.Context) error {
	if len(w.Peers) == 0 {
		return nil
	}
	return w.Stored(ctx, Filter{"kinds": []int{20001}, "authors": w.watched()})
}

// refresh reads what a resumed subscription does not replay: the user's role and unread counts.
func (w *Web) refresh(ctx context.Context) error {
	if err := w.Call(ctx, http.MethodGet, "/api/members?pubkey="+w.me(), nil, nil); err != nil {
		return err
	}
	return w.loadUnread(ctx)
}

func (w *Web) loadUnread(ctx context.Context) error {
	_, err := api.GetUnread.Call(ctx, w, api.UnreadQuery{})
	return err
}

func (w *Web) loadPreferences(ctx context.Context) error {
	w.memory.preferencesInDoubt.Store(false)
	_, err := api.GetNotifications.Call(ctx, w, api.Empty{})
	return err
}

func (w *Web) listGroups(ctx context.Context) error {
	_, err := api.ListGroups.Call(ctx, w, api.GroupQuery{})
	return err
}

// Open shows a channel that the tab has not loaded, or a thread in it, and returns the IDs of the messages.
// Like the app's ChannelView, it loads a channel's activity and its messages at the same time. It fails if any of its
// requests does.
func (w *Web) Open(ctx context.Context, channel, thread string) (ids []string, err error) {
	var group errgroup.Group
	if thread == "" {
		w.Show(channel)
		group.Go(func() error { return w.watchChannel(ctx, channel, false) })
	}
	ids, err = w.loadMessages(ctx, channel, thread, "")
	return ids, cmp.Or(group.Wait(), err)
}

// Visit is Open for any channel. If the tab has kept the channel, it only subscribes, and returns the IDs of the page
// that it loaded last, if any.
func (w *Web) Visit(ctx context.Context, channel string) (ids []string, err error) {
	kept, ok := w.memory.recall(channel, w.HasLoaded)
	if !ok {
		return w.Open(ctx, channel, "")
	}
	w.Show(channel)
	var group errgroup.Group
	group.Go(func() error { return w.watchChannel(ctx, channel, true) })
	if kept.inDoubt {
		kept.ids, err = w.loadMessages(ctx, channel, "", "")
	}
	return kept.ids, cmp.Or(group.Wait(), err)
}

// ScrollBack loads the page of a channel that precedes a message, and returns its IDs, oldest first.
func (w *Web) ScrollBack(ctx context.Context, channel, before string) (ids []string, err error) {
	return w.loadMessages(ctx, channel, "", before)
}

// loadMessages loads a page of a channel or thread, and its new authors. Without before, it is the latest page.
func (w *Web) loadMessages(ctx context.Context, channel, thread, before string) (ids []string, err error) {
	request := map[string]any{"channel": channel, "kinds": PageKinds(thread != ""), "limit": PageSize}
	if before != "" {
		request["before"] = before
	}
	if thread != "" {
		request["thread"] = thread
	}
	var page struct {
		Messages []struct {
			ID, PubKey string
			Kind       nostr.Kind
		}
		Placeholders []api.Placeholder
	}
	if err := w.Call(ctx, http.MethodPost, api.GetHistory.Route.Path(), request, &page); err != nil {
		return nil, err
	}
	var authors []string
	for _, m := range page.Messages {
		ids = append(ids, m.ID)
		if m.Kind != nostr.KindSystemMessage { // the app knows the relay's key
			authors = append(authors, m.PubKey)
		}
	}
	for _, p := range page.Placeholders {
		ids = slices.Insert(ids, p.Index, p.ID.String())
	}
	if thread == "" && before == "" {
		w.memory.keep(channel, ids)
	}
	return ids, w.lookUp(ctx, authors)
}

// MarkRead records that the user has read a channel up to a message, or else all of it.
func (w *Web) MarkRead(ctx context.Context, channel string, message nostr.ID) error {
	mark := api.Mark{Timeline: api.Timeline{Channel: channel}, Message: message}
	update := api.ReadUpdate{Marks: []api.Mark{mark}, Client: "tab"}
	if s := w.Socket(); s != nil && s.Err() == nil {
		return w.onSocket(ctx, "web_read", func(ctx context.Context, s *Socket) error { return s.MarkRead(ctx, update) })
	}
	_, err := api.MarkRead.Call(ctx, w, update)
	return err
}

// watchChannel follows a channel's typing and its agents' progress, in place of the previous channel's.
func (w *Web) watchChannel(ctx context.Context, channel string, withStatus bool) error {
	kinds := []nostr.Kind{nostr.KindTurnProgress, nostr.KindTyping}
	sub := &Subscription{
		Resumable: true, Status: withStatus, Filters: []Filter{{"kinds": kinds, "#h": []string{channel}, "limit": 0}},
	}
	if w.Follow != nil {
		w.Follow(sub, nil)
	}
	err := w.Subscribe(ctx, sub)
	previous := w.activity.Swap(sub)
	if s := w.Socket(); previous != nil && s != nil {
		s.Unsubscribe(ctx, previous)
	}
	return err
}
