package fleet

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

const (
	// maxLiveChannels is the number of channels per live-only subscription.
	maxLiveChannels = 2048
	basicPeers      = 10
	recoveryTimeout = 10 * time.Minute
)

// human is a user of a chat client.
type human struct {
	*user
	// At most one of desktop, recorded and web is set. Without any, the human uses a basic Nostr client.
	desktop  *desktop
	recorded *recordedApp
	web      *web
	started  atomic.Bool    // a session has loaded its data
	storm    chan time.Time // requests a reconnect
	view     atomic.Pointer[view]

	// These fields belong to the goroutine that runs the sessions.
	random  *rand.Rand
	renewAt time.Time    // zero if the client never renews
	renewed bool         // a renewal ended the previous session
	awaited *awaitedLoad // nil unless somebody has asked for the outcome of a load
}

// awaitedLoad is the outcome of the next load that gets to its end, which can take several sessions.
type awaitedLoad struct {
	outcome chan error
	// failures is the user's count at the first login, and is nil before it.
	failures *int64
}

// expectLoad returns a channel that receives nil when a later session has loaded its data, or errIncomplete
// if a read failed on the way. A login that the relay has deferred is not a failure.
func (h *human) expectLoad() <-chan error {
	h.awaited = &awaitedLoad{outcome: make(chan error, 1)}
	return h.awaited.outcome
}

func newHuman(u *user) *human {
	return &human{user: u, storm: make(chan time.Time, 1), random: u.Rand("session")}
}

func (h *human) live(ctx context.Context, due time.Time) {
	if h.Desktop {
		h.startDesktop(ctx)
		if renewal := h.run.Desktop.Renewal; renewal > 0 {
			h.renewAt = due.Add((renewal * scenario.Seconds(h.random.Float64())).Duration())
		}
	}
	if h.Web {
		h.web = newWeb(ctx, h.user)
	}
	h.startActivity(ctx)
	h.stayConnected(ctx, due, func(sessionCtx context.Context, s *socket) {
		storm := h.session(sessionCtx, s)
		if h.displaced.Load() && h.awaited == nil {
			storm = time.Now()
		}
		if !storm.IsZero() {
			h.measureRecovery(ctx, storm)
		}
	})
}

func (h *human) startDesktop(ctx context.Context) {
	if h.run.Desktop.Mode == scenario.ModeRecorded {
		h.recorded = newRecordedApp(ctx, h.user)
	} else {
		h.desktop = newDesktop(ctx, h.user)
	}
}

// whileOnline is like poisson, for what an app skips while it has no connection.
func (h *human) whileOnline(ctx context.Context, name string, perHour float64, fn func(time.Time, *rand.Rand) error) {
	h.poisson(ctx, name, perHour, func(due time.Time, random *rand.Rand) error {
		if !h.isOnline() {
			return nil
		}
		return fn(due, random)
	})
}

func (h *human) startActivity(ctx context.Context) {
	rates := h.run.Human
	if h.web == nil { // the web app announces its status once per connection
		h.whileOnline(ctx, "presence", rates.Presence.PerHour(), func(due time.Time, _ *rand.Rand) error {
			return h.publish(ctx, "presence", due, sdk.SetPresence("online"))
		})
	}
	h.whileOnline(ctx, "typing", rates.Typing, func(due time.Time, random *rand.Rand) error {
		return h.sendTyping(ctx, due, random)
	})
	h.startReading(ctx)
	h.startSearching(ctx)
	h.startRevising(ctx, h.publish, rates.Edits, rates.Deletes)
	h.poisson(ctx, "message", rates.Messages, func(due time.Time, random *rand.Rand) error {
		return h.write(ctx, due, random)
	})
	h.whileOnline(ctx, "reaction", rates.Reactions, func(due time.Time, random *rand.Rand) error {
		target := h.takeReactionTarget(h.pickChannel(random))
		if target == nil {
			return nil
		}
		// The relay rejects a repeated reaction, so each one is different.
		return h.publish(ctx, "reaction", due, sdk.React(target, due.Format("150405.000000")))
	})
}

func (h *human) sendTyping(ctx context.Context, due time.Time, random *rand.Rand) error {
	return h.publish(ctx, opTyping, due, sdk.Typing(sdk.NewMessage(h.pickChannel(random), "")))
}

// latestLike returns the last message seen in the wide channels or in the others, whichever has channel. It
// returns nil if there is none.
func (h *human) latestLike(channel string) *nostr.Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.latest[h.reactsAsWide(channel)]
}

// takeReactionTarget is like latestLike, but returns nil instead of the message that it returned last.
func (h *human) takeReactionTarget(channel string) *nostr.Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	target := h.latest[h.reactsAsWide(channel)]
	if target == nil || target == h.reacted {
		return nil
	}
	h.reacted = target
	return target
}

// notice makes a stored message the latest one seen, unless there is one.
func (h *human) notice(channel string, frame wire.RelayFrame) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if wide := h.reactsAsWide(channel); h.latest[wide] == nil {
		h.latest[wide], _ = wire.DecodeEvent(frame.RawEvent, wire.Limits{}) // nil if it is corrupt
	}
}

// write sends a direct message, a reply or a new message in a channel.
func (h *human) write(ctx context.Context, due time.Time, random *rand.Rand) error {
	rates := h.run.Human
	position := h.run.PickChannel(h.Member, random)
	channel := h.channels[position]
	op := "message"
	message := sdk.NewMessage(channel, "")
	if h.run.Shape.ThreadRoots > 0 && random.Float64() < rates.ReplyFraction && h.isOnline() {
		parent, err := h.pickParent(ctx, channel, random)
		if err != nil {
			return err
		}
		if parent != nil {
			op = "reply"
			message = sdk.Reply(parent, "")
		}
	}
	if random.Float64() < rates.MentionFraction {
		colleague := scenario.PickHuman(h.run.rosters[h.Community][h.Channels[position]], random)
		message.Tags = append(message.Tags, nostr.Tag{"p", h.run.pubKey(colleague)})
	}
	if random.Float64() < rates.DirectFraction && h.web.conversation.Load() != nil {
		op = "direct_message"
		message = sdk.NewMessage(*h.web.conversation.Load(), "")
		message.Tags = append(message.Tags, nostr.Tag{"p", h.partner()})
	}
	return h.say(ctx, h.publish, op, due, message, random)
}

// pickParent returns a message to reply to. A preloaded human answers one that is on screen, which needs no query
// and can be nil.
func (h *human) pickParent(ctx context.Context, channel string, random *rand.Rand) (*nostr.Event, error) {
	if h.Preloaded {
		return h.latestLike(channel), nil
	}
	roots, err := h.findRoots(ctx, "http_query", channel, scenario.ThreadTag)
	if err != nil {
		return nil, err
	}
	return pick(random, roots), nil
}

func (h *human) pickChannel(random *rand.Rand) string {
	return h.channels[h.run.PickChannel(h.Member, random)]
}

// session loads the client's data and waits for a reason to disconnect. If that is a reconnect
// storm, it returns the time of the storm.
func (h *human) session(ctx context.Context, s *socket) (storm time.Time) {
	load := h.load
	renewed := h.renewed
	if h.web != nil {
		load = h.web.load
	}
	if h.recorded != nil {
		preloaded := h.Preloaded && !h.started.Load()
		load = func(ctx context.Context, s *socket) bool { return h.recorded.load(ctx, s, preloaded) }
	}
	if h.desktop != nil {
		session := h.desktop.beginSession(s, renewed)
		defer session.end()
		load = func(ctx context.Context, _ *socket) bool { return session.load(ctx) }
	}
	h.startLoad(func() bool { return load(ctx, s) })
	var expiry, renewal <-chan time.Time
	if mean := h.run.Human.MeanSession; mean > 0 {
		expiry = time.After(exponential(h.random, mean))
	}
	if !h.renewAt.IsZero() {
		renewal = time.After(time.Until(h.renewAt))
	}
	h.renewed = false
	select {
	case <-renewal:
		h.renewed = true
		h.renewAt = time.Now().Add(h.run.Desktop.Renewal.Duration())
	case storm = <-h.storm:
	case <-expiry:
	case <-s.Done():
	case <-ctx.Done():
	}
	return storm
}

// startLoad runs load in the background. If load returns false, the next session tries again.
func (h *human) startLoad(load func() bool) {
	awaited := h.awaited
	if awaited != nil && awaited.failures == nil {
		awaited.failures = new(h.failures.Load())
	}
	h.run.spawn(func() {
		if !load() {
			return
		}
		h.started.Store(true)
		switch {
		case awaited == nil:
		case h.failures.Load() > *awaited.failures:
			offer(awaited.outcome, errIncomplete)
		default:
			offer(awaited.outcome, nil)
		}
	})
}

// measureRecovery records the time from a storm until a later session has loaded its data.
func (h *human) measureRecovery(ctx context.Context, storm time.Time) {
	recovered := h.expectLoad()
	stopped := ctx.Done()
	h.run.spawn(func() {
		defer h.displaced.Store(false)
		_ = h.complete(ctx, OpRecovery, storm, recoveryTimeout, func(ctx context.Context) error {
			select {
			case err := <-recovered:
				return err
			case <-stopped:
				return errUnfinished
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
}

// load opens the basic client's subscriptions and fetches its history. It reports whether it got to
// the end on this connection.
func (h *human) load(ctx context.Context, s *socket) bool {
	subs := []*subscription{
		{filters: []filter{h.notices(nostr.KindAgentFrame)}},
		{filters: []filter{{"kinds": kinds(nostr.KindPresence), "authors": h.peers(basicPeers), "limit": 0}}},
	}
	for channels := range slices.Chunk(h.channels, maxLiveChannels) {
		subs = append(subs, liveOnly(channels, nostr.KindChat, nostr.KindReaction, nostr.KindDeletion, nostr.KindMessageEdit),
			&subscription{filters: liveOnly(channels, nostr.KindTyping).filters})
	}
	for _, sub := range subs {
		if err := h.open(ctx, s, "subscribe_eose", sub); err != nil && !errors.Is(err, errTimeout) {
			return false
		}
	}
	if h.Preloaded && !h.started.Load() {
		return true
	}
	for _, channel := range h.channels {
		if limit := h.run.Human.HistoryLimit; limit > 0 && ctx.Err() == nil && !isClosed(s.Done()) {
			history := filter{"kinds": kinds(nostr.KindChat), "#h": []string{channel}, "limit": limit}
			err := h.complete(ctx, "history", time.Now(), requestTimeout, func(ctx context.Context) error {
				return s.subscribe(ctx, &subscription{
					filters: []filter{history}, oneShot: true, onStored: func(frame wire.RelayFrame) { h.notice(channel, frame) },
				})
			})
			_ = h.countFailure("history", err)
		}
	}
	return ctx.Err() == nil && !isClosed(s.Done())
}

// notices returns a live-only filter for the user's membership notices, and for other kinds that are addressed to them.
func (u *user) notices(others ...nostr.Kind) filter {
	all := append(kinds(nostr.KindMemberAdded, nostr.KindMemberRemoved), others...)
	return filter{"kinds": all, "#p": u.self, "limit": 0}
}

func liveOnly(channels []string, k ...nostr.Kind) *subscription {
	return &subscription{filters: []filter{{"kinds": k, "#h": channels, "limit": 0}}, channels: channels}
}

// open measures the time to a subscription's EOSE.
func (u *user) open(ctx context.Context, s *socket, op string, sub *subscription) error {
	return u.try(ctx, op, time.Now(), eoseTimeout, func(ctx context.Context) error { return s.subscribe(ctx, sub) })
}

// peers returns the public keys of up to n humans that share a channel with u, or else u's own.
func (u *user) peers(n int) (keys []string) {
	seen := map[int]bool{u.Index: true}
	for _, channel := range slices.Backward(u.Channels) { // wide channels last
		roster := u.run.rosters[u.Community][channel]
		for i := 0; i < len(roster) && len(keys) < n; i++ {
			if m := roster[(u.Index+i)%len(roster)]; m.Role == scenario.Human && !seen[m.Index] {
				seen[m.Index] = true
				keys = append(keys, u.run.pubKey(m.Index))
			}
		}
	}
	if keys == nil {
		return u.self
	}
	return keys
}

// pubKey returns a human's public key in hex.
func (r *Fleet) pubKey(index int) string {
	cached, _ := r.pubKeys.Load(index)
	key, ok := cached.(string)
	if !ok {
		key = r.Key(scenario.Human, index).PubKey().String()
		r.pubKeys.Store(index, key)
	}
	return key
}
