package sim

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

const (
	// batchDelay is how long a lookup waits for others to share its request.
	batchDelay = 30 * time.Millisecond
	// paceInterval and paceBurst are the rate limit of services/web/src/relay/pace.ts.
	paceInterval = 4 * time.Second
	paceBurst    = 2
	// slowRefresh is the minimum time between two refreshes that Return causes.
	slowRefresh = 30 * time.Minute
	// maxKept is the number of channels that a tab keeps.
	maxKept = 100
)

// memory is what a tab has loaded, and when.
type memory struct {
	// turn has an element while a paced lookup waits for pace or is in flight.
	turn chan struct{}
	pace *rate.Limiter
	// preferencesInDoubt is true if the tab has reconnected since it loaded the preferences.
	preferencesInDoubt atomic.Bool

	mu sync.Mutex
	// requested has the people whose lookup is queued, in flight or complete.
	requested map[string]bool
	queued    []string
	// refreshedAt is the time of the latest slow refresh.
	refreshedAt time.Time
	// kept has the loaded channels, the one that was visited last at the end.
	kept []keptChannel
	// reconnected is true after the first reconnect.
	reconnected bool
}

// keptChannel is a channel that a tab has loaded.
type keptChannel struct {
	channel string
	ids     []string
	// inDoubt is true if the tab has reconnected since.
	inDoubt bool
}

func newMemory() *memory {
	return &memory{
		turn: make(chan struct{}, 1), pace: rate.NewLimiter(rate.Every(paceInterval), paceBurst),
		requested: map[string]bool{},
	}
}

// Age makes the tab one that has been open for long, and whose window gets the focus every gap on average. phase is
// between 0 and 1, and says how much of the time between two refreshes on focus has passed. With random phases,
// the tabs refresh at their long-term rate from the start.
func (w *Web) Age(phase float64, gap time.Duration) {
	w.memory.mu.Lock()
	defer w.memory.mu.Unlock()
	w.memory.refreshedAt = time.Now().Add(-time.Duration(phase * float64(slowRefresh+gap)))
}

// keep records the latest page of a channel.
func (m *memory) keep(channel string, ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.keepLocked(keptChannel{channel: channel, ids: ids})
}

func (m *memory) keepLocked(k keptChannel) {
	m.kept = append(slices.DeleteFunc(m.kept, func(other keptChannel) bool { return other.channel == k.channel }), k)
	m.kept = m.kept[max(len(m.kept)-maxKept, 0):]
}

// recall returns what the tab has of a channel. hasLoaded is Web.HasLoaded.
func (m *memory) recall(channel string, hasLoaded func(string) bool) (k keptChannel, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch i := slices.IndexFunc(m.kept, func(k keptChannel) bool { return k.channel == channel }); {
	case i >= 0:
		k = m.kept[i]
	case hasLoaded != nil && hasLoaded(channel):
		k = keptChannel{channel: channel, inDoubt: m.reconnected}
	default:
		return k, false
	}
	m.keepLocked(k)
	return k, true
}

// doubt follows a reconnect, during which the tab may have missed notices.
func (m *memory) doubt() {
	m.preferencesInDoubt.Store(true)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reconnected = true
	for i := range m.kept {
		m.kept[i].inDoubt = true
	}
}

func (w *Web) refreshPreferences(ctx context.Context) error {
	if !w.memory.preferencesInDoubt.Swap(false) {
		return nil
	}
	return w.loadPreferences(ctx)
}

// Return follows a switch back to the app's window. It probes the socket, and rarely loads what has no live signal.
func (w *Web) Return(ctx context.Context) error {
	m := w.memory
	m.mu.Lock()
	due := time.Since(m.refreshedAt) >= slowRefresh
	if due {
		m.refreshedAt = time.Now()
	}
	m.mu.Unlock()
	if err := w.probe(ctx); err != nil || !due {
		return err
	}
	return wait.Steps(ctx, w.loadUnread, w.listGroups, w.loadPreferences)
}

func (w *Web) probe(ctx context.Context) error {
	return w.onSocket(ctx, "web_probe", func(ctx context.Context, s *Socket) error { return s.Probe(ctx) })
}

// ReportActivity says whether the user is here. The app does so only for a user who gets push or email: when its tab
// is hidden or shown, and each minute while the user is active.
func (w *Web) ReportActivity(ctx context.Context, active bool) error {
	_, err := api.ReportActivity.Call(ctx, w, api.Activity{Active: active})
	return err
}

// Receive makes the requests that live messages and typing indicators cause, apart from read marks. It can block for
// seconds, so each call needs its own goroutine.
func (w *Web) Receive(ctx context.Context, events ...*nostr.Event) (err error) {
	var drawn []string
	for _, event := range events {
		author := event.PubKey.String()
		channel, _ := event.Channel()
		onScreen := channel != "" && channel == w.Visible()
		// A message in a conversation names its recipient too.
		forUser := event.Tags.Has("p", w.me()) || event.Tags.Has("mention", "channel")
		switch {
		case author == w.me():
		case event.Kind == nostr.KindChat && forUser:
			err = errors.Join(err, w.refreshPreferences(ctx))
			drawn = append(drawn, author)
		case onScreen && (event.Kind == nostr.KindChat || event.Kind == nostr.KindTyping):
			drawn = append(drawn, author)
		}
	}
	return errors.Join(err, w.lookUpLive(ctx, w.claim(drawn)))
}

// claim returns those of the keys that the tab does not know and has not requested. The caller must fetch them.
func (w *Web) claim(keys []string) (unknown []string) {
	w.memory.mu.Lock()
	defer w.memory.mu.Unlock()
	for _, key := range keys {
		if !w.memory.requested[key] && (w.Knows == nil || !w.Knows(key)) {
			w.memory.requested[key] = true
			unknown = append(unknown, key)
		}
	}
	return unknown
}

// lookUpLive adds claimed keys to the next lookup. The call that adds the first ones sends it.
func (w *Web) lookUpLive(ctx context.Context, keys []string) error {
	m := w.memory
	m.mu.Lock()
	first := len(m.queued) == 0 && len(keys) > 0
	m.queued = append(m.queued, keys...)
	m.mu.Unlock()
	if !first {
		return nil
	}
	m.turn <- struct{}{}
	defer func() { <-m.turn }()
	lifecycle.Sleep(ctx, max(batchDelay, m.pace.Reserve().Delay()))
	m.mu.Lock()
	keys = m.queued
	m.queued = nil
	m.mu.Unlock()
	return w.fetchPeople(ctx, keys)
}

func (w *Web) lookUp(ctx context.Context, keys []string) error {
	return w.fetchPeople(ctx, w.claim(keys))
}

// fetchPeople loads the profiles and names of claimed keys. After a failure, they can be claimed again.
func (w *Web) fetchPeople(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	lookup := map[string]any{"pubkeys": keys, "profiles": true}
	err := w.Call(ctx, http.MethodPost, api.LookUpNames.Route.Path(), lookup, nil)
	if err != nil {
		w.memory.mu.Lock()
		defer w.memory.mu.Unlock()
		for _, key := range keys {
			delete(w.memory.requested, key)
		}
	}
	return err
}
