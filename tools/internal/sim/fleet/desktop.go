package fleet

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// These values match the Buzz desktop app.
const (
	desktopPeers     = 1024
	watchedPeers     = 256
	statusPeers      = 100
	polledPeers      = 50
	channelsPerBatch = 10
	replayLimit      = 500
	maxSetups        = 4
	probeTimeout     = 10 * time.Second
	// A resumed subscription starts resumeOverlap before the previous session ended, but at most
	// startOverlap before the client started.
	resumeOverlap = 960 * time.Second
	startOverlap  = 300 * time.Second
)

// channelKinds are the kinds that the app follows in each of its channels.
var channelKinds = kinds(5, 7, 9, 9005, 20002, 39000, 39002, 39005, 40002, 40003, 40008, 40099, 40100, 45001, 45003,
	45010, 48100, 48101, 48102, 48103)

// Positions in a session's list of subscriptions.
const (
	profileSub = iota
	membershipSub
	presenceSub
	firstChannelSub
)

// desktopPacer doubles its delay from 1 to 30 seconds. Like Buzz's apps, it ignores the relay's hint.
type desktopPacer struct{ backoff.ExponentialBackOff }

func newDesktopPacer() *desktopPacer {
	return &desktopPacer{backoff.ExponentialBackOff{
		InitialInterval: time.Second, Multiplier: 2, MaxInterval: 30 * time.Second, RandomizationFactor: 0.25,
	}}
}

func (p *desktopPacer) Wait(ctx context.Context, _ error) bool {
	return lifecycle.Sleep(ctx, p.NextBackOff())
}

// desktop models the subscriptions of the Buzz desktop app across connections.
type desktop struct {
	*user
	reads   *reader
	legacy  bool
	started time.Time
	// batches groups the channels by subscription. If replaysApart is set, those subscriptions are
	// live-only.
	batches      [][]string
	replaysApart bool

	previous *desktopSession                // owned by the goroutine that runs the sessions
	active   atomic.Pointer[desktopSession] // the latest session that has subscribed
}

// desktopSession is the state of one connection.
type desktopSession struct {
	*desktop
	socket        *socket
	cold, renewed bool
	subs          []*subscription
	// resumed marks the subscriptions that the previous session caught up.
	resumed  []bool
	caughtUp []atomic.Bool
	since    int64 // the start of the replays
	ended    time.Time

	// Once the session is active, the recovery tick owns subs and these fields.
	replaced   time.Time
	lastFrames int64
}

func newDesktop(ctx context.Context, u *user) *desktop {
	d := &desktop{
		user: u, reads: newReader(ctx, u), legacy: u.run.Desktop.Mode == scenario.ModeLegacy, started: time.Now(),
	}
	size := channelsPerBatch
	d.replaysApart = !d.legacy && len(u.channels) > channelsPerBatch
	if d.replaysApart {
		size = maxLiveChannels
	}
	d.batches = slices.Collect(slices.Chunk(u.channels, size))
	u.every(ctx, u.run.Desktop.Tick.Duration(), func() {
		if s := d.active.Load(); s != nil && !isClosed(s.socket.Done()) {
			s.tick(ctx)
		}
	})
	return d
}

func (d *desktop) beginSession(conn *socket, renewed bool) *desktopSession {
	n := firstChannelSub + len(d.batches)
	floor := d.started.Add(-startOverlap).Unix()
	s := &desktopSession{
		desktop: d, socket: conn, cold: d.previous == nil, renewed: renewed && !d.legacy,
		resumed: make([]bool, n), caughtUp: make([]atomic.Bool, n), replaced: time.Now(), since: floor,
	}
	if !s.cold {
		s.since = max(floor, d.previous.ended.Add(-resumeOverlap).Unix())
		for i := range n {
			s.resumed[i] = d.previous.caughtUp[i].Load()
		}
	}
	replaying := func(filters ...filter) *subscription {
		for _, f := range filters {
			f["since"] = s.since
			f["limit"] = replayLimit
		}
		return &subscription{filters: filters}
	}
	s.subs = []*subscription{
		profileSub: replaying(filter{"kinds": kinds(nostr.KindMetadata, 10100, 30177)}, statuses(), emojiSet()),
		membershipSub: replaying(d.notices(), d.notices().With("#t", []string{"system"}),
			filter{"kinds": kinds(nostr.KindReadState), "authors": d.self, "#t": []string{"read-state"}},
			filter{"kinds": kinds(nostr.KindReminder), "authors": d.self}),
		presenceSub: {filters: []filter{
			{"kinds": kinds(nostr.KindPresence), "authors": d.reads.firstAuthors(watchedPeers), "since": s.since, "limit": 0},
		}},
	}
	for _, batch := range d.batches {
		s.subs = append(s.subs, d.followChannels(batch, s.since, replayLimit))
	}
	d.previous = s
	return s
}

func (s *desktopSession) end() { s.ended = time.Now() }

// followChannels returns the subscription of a batch. limit is that of each channel's replay, if the batch has any.
func (d *desktop) followChannels(batch []string, since int64, limit int) *subscription {
	sub := liveOnly(batch, channelKinds...)
	sub.filters[0]["since"] = since
	if !d.replaysApart {
		sub.filters = perChannel(batch, since, limit)
	}
	return sub
}

func perChannel(channels []string, since int64, limit int) (filters []filter) {
	for _, channel := range channels {
		filters = append(filters, filter{"kinds": channelKinds, "#h": []string{channel}, "since": since, "limit": limit})
	}
	return filters
}

// inParallel calls fn for 0 to n-1, maxSetups at a time, until the session ends.
func (s *desktopSession) inParallel(ctx context.Context, n int, fn func(int)) {
	var group errgroup.Group
	group.SetLimit(maxSetups)
	for i := range n {
		group.Go(func() error {
			defer s.run.catchPanic()
			if s.isOpen(ctx) {
				fn(i)
			}
			return nil
		})
	}
	_ = group.Wait() // always nil
}

func (s *desktopSession) isOpen(ctx context.Context) bool {
	return ctx.Err() == nil && !isClosed(s.socket.Done())
}

// attach puts a preloaded app in the state that follows its start, without the reads and replays.
func (s *desktopSession) attach(ctx context.Context) bool {
	s.inParallel(ctx, len(s.subs), func(i int) {
		sub := s.subs[i]
		for _, f := range sub.filters {
			f["limit"] = 0
		}
		s.caughtUp[i].Store(s.open(ctx, s.socket, "desktop_live_eose", sub) == nil)
	})
	_ = s.publish(ctx, "presence", time.Now(), sdk.SetPresence("online")) // publish records a failure
	s.replaced = s.lastTime("backstop", s.run.Desktop.Backstop.Duration())
	s.reads.assume(s.replaced, readRoster, readState)
	if s.isOpen(ctx) {
		s.active.Store(s)
	}
	return s.isOpen(ctx)
}

// load subscribes and reads. It reports whether it got to the end on this connection.
func (s *desktopSession) load(ctx context.Context) bool {
	if s.cold && s.Preloaded {
		return s.attach(ctx)
	}
	if s.cold {
		s.reads.start(readMetadata, readSidebar)
	}
	if !s.renewed {
		s.reads.start(readNIP11)
	}
	if s.legacy {
		for i := range firstChannelSub + 1 {
			s.establish(i, true)
		}
	}
	// A replay that may have missed events is truncated.
	truncated := make([]bool, len(s.subs))
	s.inParallel(ctx, len(s.subs), func(i int) {
		err := s.open(ctx, s.socket, "desktop_live_eose", s.subs[i])
		s.caughtUp[i].Store(err == nil)
		truncated[i] = i != presenceSub && (err != nil || !s.resumed[i] ||
			s.subs[i].replayed.Load() >= replayLimit || i >= firstChannelSub && s.replaysApart)
		if !s.legacy && !s.renewed && (err == nil || errors.Is(err, errTimeout)) {
			s.establish(i, truncated[i])
		}
	})
	// After a renewal, the app reads nothing unless some replay was truncated.
	if s.renewed && slices.Contains(truncated, true) && s.isOpen(ctx) {
		for i := range firstChannelSub + 1 {
			s.establish(i, truncated[i])
		}
	}
	if s.replaysApart {
		batches := slices.Collect(slices.Chunk(s.channels, channelsPerBatch))
		s.inParallel(ctx, len(batches), func(i int) {
			filters := perChannel(batches[i], s.since, replayLimit)
			_ = s.open(ctx, s.socket, "desktop_replay_eose", &subscription{filters: filters, oneShot: true})
		})
	}
	if s.isOpen(ctx) {
		s.active.Store(s)
		s.reads.wait()
	}
	return s.isOpen(ctx)
}

// establish starts the reads that follow the EOSE of subscription i.
func (d *desktop) establish(i int, truncated bool) {
	switch {
	case i == profileSub && truncated:
		d.reads.start(readProfiles, readStatuses, readEmoji)
	case i == profileSub:
		d.reads.retry(readProfiles, readStatuses, readEmoji)
	case i == membershipSub && truncated:
		d.reads.start(readRoster, readState, readUnread, readReminders)
	case i == membershipSub:
		d.reads.retry(readRoster, readState)
		d.reads.start(readUnread)
	case i == firstChannelSub:
		d.reads.startViews()
	}
}

// tick runs the app's periodic recovery, and its poll of the statuses on screen.
func (s *desktopSession) tick(ctx context.Context) {
	if s.run.Desktop.PresencePolls {
		s.reads.start(readPresence)
	}
	overdue := func(last time.Time) bool { return s.legacy || time.Since(last) >= s.run.Desktop.Backstop.Duration() }
	if roster := s.reads.status(readRoster); roster.failed || overdue(roster.requested) {
		s.reads.start(readRoster)
	}
	if state := s.reads.status(readState); state.failed || overdue(state.requested) {
		s.reads.start(readState, readUnread)
	} else {
		s.reads.retry(readUnread)
	}
	frames := s.socket.Frames()
	if frames == s.lastFrames {
		s.probe(ctx)
	}
	s.lastFrames = frames
	now := time.Now()
	if overdue(s.replaced) && s.replaceChannels(ctx) {
		s.replaced = now
	}
}

// replaceChannels reports whether it replaced every channel subscription with a live-only one.
func (s *desktopSession) replaceChannels(ctx context.Context) bool {
	var failed atomic.Bool
	s.inParallel(ctx, len(s.batches), func(i int) {
		sub := s.followChannels(s.batches[i], time.Now().Unix(), 0)
		if s.open(ctx, s.socket, "desktop_live_eose", sub) == nil {
			sub, s.subs[firstChannelSub+i] = s.subs[firstChannelSub+i], sub
		} else {
			failed.Store(true)
		}
		s.socket.Unsubscribe(ctx, sub.sent)
	})
	return !failed.Load()
}

// probe sends a REQ and closes the connection unless some frame arrives in time.
func (s *desktopSession) probe(ctx context.Context) {
	answered := s.socket.NextFrame()
	s.run.spawn(func() {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		added := s.notices().With("kinds", kinds(nostr.KindMemberAdded))
		_ = s.socket.subscribe(ctx, &subscription{filters: []filter{added}, oneShot: true})
	})
	err := s.try(ctx, "desktop_probe", time.Now(), probeTimeout, func(ctx context.Context) error {
		select {
		case <-answered:
			return nil
		case <-s.socket.Done():
			return errAbandoned
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if errors.Is(err, errTimeout) {
		s.socket.Close(client.ErrClosed)
	}
}
