package fleet

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

const (
	// webPeers is the number of people in the sidebar of a web app that is preloaded.
	webPeers = 10
	// loadedShare is the share of its channels that a preloaded tab has loaded. It assumes that 60 of a person's 75
	// opens in an hour are of a channel that they have opened before.
	loadedShare = 0.8
)

// web runs the web app's profile across connections.
type web struct {
	*user
	app *sim.Web
	// caughtUp is the latest socket on which the app has loaded.
	caughtUp atomic.Pointer[socket]
	// loading keeps a session's load from overlapping with the end of the previous one.
	loading sync.Mutex
	// conversation is the ID of the one with the human's partner, once the app has it in its sidebar.
	conversation atomic.Pointer[string]
}

func newWeb(ctx context.Context, u *user) *web {
	w := &web{user: u, app: sim.NewWeb(u.device)}
	if u.Preloaded {
		w.app.Age(u.Rand("focus").Float64(), scenario.Seconds(3600/max(u.run.Human.Opens, 1)).Duration())
		w.app.Knows = w.knows
		w.app.HasLoaded = w.hasLoaded
	}
	if u.token != "" {
		w.app.UseToken(u.token)
	}
	in := &inbox{resumes: true, online: w.isCaughtUp}
	w.app.Follow = func(sub *sim.Subscription, channels []string) {
		sub.OnLive = func() { u.run.ledger.subscribe(in, channels) }
		sub.OnEvent = func(frame wire.RelayFrame, live bool) {
			u.receive(in, frame, live)
			if live {
				w.respond(ctx, frame.RawEvent)
			}
		}
	}
	w.app.Measure = func(ctx context.Context, op string, attempt action) error {
		err := u.try(ctx, op, time.Now(), requestTimeout, attempt)
		if errors.Is(err, errTimeout) {
			return context.DeadlineExceeded // which the app retries
		}
		return err
	}
	return w
}

// inForeground reports whether the human keeps the app's window in front. Half of them do.
func (w *web) inForeground() bool { return w.Index%2 == 0 }

// knows reports whether a preloaded tab had already looked up a person. Each tab knows other people.
func (w *web) knows(key string) bool {
	hash := sha256.Sum256([]byte(w.self[0] + key))
	return key == w.self[0] || float64(hash[0]) < 256*w.run.Web.Known
}

// hasLoaded reports whether a preloaded tab had already loaded a channel.
func (w *web) hasLoaded(channel string) bool {
	hash := sha256.Sum256([]byte(w.self[0] + channel))
	return float64(hash[0]) < 256*loadedShare
}

// respond starts the requests that a live event causes. Measure records their failures.
func (w *web) respond(ctx context.Context, raw []byte) {
	event, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	if err != nil {
		return // a corrupt message counts as lost
	}
	w.run.spawn(func() { _ = w.app.Receive(ctx, event) })
	if w.isWatching(event) {
		w.run.spawn(func() { w.markRead(ctx, w.app.Visible()) })
	}
}

// isWatching reports whether the human reads an event as it arrives, because it is another person's message in the
// channel on screen.
func (w *web) isWatching(event *nostr.Event) bool {
	channel, _ := event.Channel()
	return w.run.Human.Opens > 0 && w.inForeground() && event.Kind == nostr.KindChat && channel == w.app.Visible() &&
		sdk.Parent(event).IsZero() && event.PubKey.String() != w.self[0]
}

func (w *web) isCaughtUp() bool {
	s := w.caughtUp.Load()
	return s != nil && s.Err() == nil
}

// load starts or resumes the app. It reports whether it got to the end on this connection.
func (w *web) load(ctx context.Context, s *socket) bool {
	w.loading.Lock()
	defer w.loading.Unlock()
	if err := w.catchUp(ctx); err != nil {
		if ctx.Err() == nil {
			s.Close(err)
		}
		return false
	}
	w.caughtUp.Store(s)
	return true
}

func (w *web) catchUp(ctx context.Context) error {
	if w.caughtUp.Load() != nil {
		return w.app.Reconnect(ctx)
	}
	if w.Preloaded {
		w.app.Channels = w.channels
		w.app.Peers = w.peers(webPeers)
		if w.run.Human.Conversations > 0 {
			id, err := w.findConversation(ctx)
			if err != nil {
				return err
			}
			w.app.Channels = append(slices.Clone(w.channels), id)
		}
		if w.inForeground() { // the other tabs are in the background until their human opens a channel
			w.app.Show(w.channels[w.Wide])
		}
		return w.app.Attach(ctx)
	}
	if err := w.app.Start(ctx); err != nil {
		return err
	}
	_, err := w.loadPage(ctx, view{channel: w.channels[w.Wide]})
	return err
}
