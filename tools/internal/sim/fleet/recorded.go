package fleet

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// These values match Buzz's desktop app at commit 040b203.
const (
	channelListInterval = time.Minute
	inboxInterval       = 30 * time.Second
	// inboxMentions is the number of mentions whose edits and authors the inbox reads.
	inboxMentions = 8
)

var (
	postKinds = kinds(nostr.KindChat, 40002, 45001, 45003)
	// timelineKinds are the posts, their changes and the notices of huddles.
	timelineKinds = append(kinds(5, 7, 9005, 40001, 40003, 40008, 40099, 48100, 48101, 48102, 48103), postKinds...)
	// mentionKinds are the posts, notes, and the issues and patches of Git.
	mentionKinds = append(kinds(1, 1618, 1619, 1621, 1630, 1631, 1632, 1633), postKinds...)
	// syncedSettings are the d tags of the settings that the app keeps on the relay.
	syncedSettings = []string{
		"community-theme", "channel-sections", "channel-sort", "channel-mutes", "channel-stars",
		"project-sidebar-membership",
	}
)

// recordedApp sends the requests that Buzz's desktop app at commit 040b203 was seen to make in a browser, while
// its window had the focus. Kinds that Apiary does not interpret appear as numbers.
type recordedApp struct {
	*user
	// channelList and inbox hold the HTTP queries of the two polls. Each query is a list of filters.
	channelList, inbox [][]filter
}

func newRecordedApp(ctx context.Context, u *user) *recordedApp {
	var latest []filter
	for _, channel := range u.channels {
		latest = append(latest, filter{"kinds": postKinds, "#h": []string{channel}, "limit": 1})
	}
	var mentions []string
	for i := range inboxMentions {
		mentions = append(mentions, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, u.self, i))))
	}
	a := &recordedApp{
		user: u,
		channelList: [][]filter{
			{{"kinds": kinds(nostr.KindChannelMembers), "#p": u.self, "limit": pageSize}},
			{{"kinds": kinds(nostr.KindChannelMetadata), "#d": u.channels, "limit": len(u.channels)}},
			{{"kinds": kinds(nostr.KindChannelMembers), "#d": u.channels, "limit": len(u.channels)}},
			latest,
			{{"kinds": kinds(30622), "#p": u.self, "limit": 1}},
		},
		inbox: [][]filter{
			{{"kinds": mentionKinds, "#p": u.self, "limit": 50}},
			{{"kinds": kinds(46010, 46011, 46012), "#p": u.self, "limit": 20}},
			{{"kinds": kinds(nostr.KindMessageEdit), "#e": mentions}},
			{{"kinds": kinds(nostr.KindMetadata), "authors": u.peers(inboxMentions)}},
		},
	}
	u.every(ctx, channelListInterval, func() { a.poll(ctx, "desktop_channel_list", a.channelList) })
	u.every(ctx, inboxInterval, func() {
		a.poll(ctx, "desktop_inbox", a.inbox)
		if s := u.currentSocket(); s != nil {
			a.readStored(ctx, s, a.reminders())
		}
	})
	return a
}

// poll sends queries one after another, while the app has a connection.
func (a *recordedApp) poll(ctx context.Context, op string, queries [][]filter) {
	for _, filters := range queries {
		if a.isOnline() && ctx.Err() == nil {
			_ = a.try(ctx, op, time.Now(), requestTimeout, a.fetch(filters...)) // try records a failure
		}
	}
}

func (a *recordedApp) readStored(ctx context.Context, s *socket, f filter) {
	_ = a.open(ctx, s, "desktop_replay_eose", &subscription{filters: []filter{f}, oneShot: true}) // likewise
}

func (a *recordedApp) reminders() filter {
	return filter{"kinds": kinds(nostr.KindReminder), "authors": a.self, "limit": 200}
}

// followed returns the filters that the app both reads at its start and follows live, with the limit of that read.
func (a *recordedApp) followed() []filter {
	filters := []filter{
		{"kinds": kinds(30175, 30176, 30177, nostr.KindDeletion), "authors": a.self, "limit": pageSize},
		{"kinds": kinds(nostr.KindEmojiSet), "#d": []string{"buzz:custom-emoji"}, "limit": pageSize},
	}
	for _, name := range syncedSettings {
		filters = append(filters,
			filter{"kinds": kinds(nostr.KindReadState), "authors": a.self, "#d": []string{name}, "limit": 1})
	}
	return filters
}

// storedReads returns the filters of the REQs that the app closes at EOSE when it starts.
func (a *recordedApp) storedReads() []filter {
	return append(a.followed(),
		filter{"kinds": kinds(nostr.KindUserStatus), "authors": a.self, "#d": []string{"general"}, "limit": 1},
		filter{"kinds": kinds(30621), "limit": pageSize},
		filter{"kinds": kinds(30617), "limit": pageSize},
		filter{"kinds": kinds(nostr.KindReadState), "authors": a.self, "#t": []string{"read-state"}, "limit": pageSize},
		a.reminders())
}

// subscriptions returns those that stay open: 14, and two for each channel.
func (a *recordedApp) subscriptions() (subs []*subscription) {
	now := time.Now().Unix()
	filters := []filter{
		{"kinds": kinds(30175), "limit": 0},
		{"kinds": kinds(nostr.KindUserStatus), "#d": []string{"general"}, "limit": 0},
		{"kinds": kinds(nostr.KindPresence), "authors": a.self, "limit": 0},
		{"kinds": kinds(nostr.KindMemberAdded, nostr.KindMemberRemoved), "#p": a.self, "limit": 50, "since": now},
		{"kinds": kinds(46010, 40007), "#p": a.self, "limit": 50, "since": now},
		a.reminders().With("limit", 50).With("since", now),
	}
	for _, f := range a.followed() {
		filters = append(filters, f.With("limit", 0))
	}
	for channel := range slices.Chunk(a.channels, 1) {
		timeline := filter{"kinds": timelineKinds, "#h": channel, "limit": 1000, "since": now}
		subs = append(subs, &subscription{filters: []filter{timeline}, channels: channel})
		filters = append(filters, filter{"kinds": postKinds, "#h": channel, "#p": a.self, "limit": 50, "since": now})
	}
	for _, f := range filters {
		subs = append(subs, &subscription{filters: []filter{f}})
	}
	return subs
}

// load subscribes, and unless the app is preloaded also reads. It reports whether it got to the end on this
// connection.
func (a *recordedApp) load(ctx context.Context, s *socket, preloaded bool) bool {
	var requests sync.WaitGroup
	start := func(request func()) {
		requests.Go(func() {
			defer a.run.catchPanic()
			request()
		})
	}
	for _, sub := range a.subscriptions() {
		start(func() { _ = a.open(ctx, s, "desktop_live_eose", sub) })
	}
	if !preloaded {
		for _, f := range a.storedReads() {
			start(func() { a.readStored(ctx, s, f) })
		}
		a.poll(ctx, "desktop_channel_list", a.channelList)
		a.poll(ctx, "desktop_inbox", a.inbox)
	}
	requests.Wait()
	return ctx.Err() == nil && !isClosed(s.Done())
}
