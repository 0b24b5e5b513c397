package load

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	// overlap is how far before its newest event a client resubscribes. It is needed because events
	// are not delivered in created_at order.
	overlap      = 60 * time.Second
	writeTimeout = 10 * time.Second
)

// subscriber is one user with one connection at a time. Its goroutine owns all fields except member
// and added.
type subscriber struct {
	load *Load
	name string
	key  *nostr.SecretKey
	next int // index of the next gateway to try
	subs []*subscription
	// delays paces the reconnects with Config.Cursors.
	delays sdk.Backoff

	// member is the expected channel membership. added is signaled when it becomes true.
	member atomic.Bool
	added  lifecycle.Trigger
}

// subscription is a logical subscription that survives reconnects.
type subscription struct {
	filter  nostr.Filter
	log     *checker.Subscription
	newest  int64 // latest created_at received, or 0
	since   int64 // of the latest REQ without a cursor
	cursor  string
	opened  func()
	private bool

	// State of the current connection.
	id      string                     // ID of the open REQ, or empty
	periods map[string]*checker.Period // by REQ ID, including closed ones
	retryAt time.Duration              // when to resubscribe, on the log's clock; 0 means never
}

// timedFrame is a frame with its arrival time on the log's clock.
type timedFrame struct {
	wire.RelayFrame
	At time.Duration
}

func (l *Load) newSubscriber(n int, t *topic) *subscriber {
	name := "subscriber " + strconv.Itoa(n+1)
	s := &subscriber{load: l, name: name, key: sim.NewKey(), next: n, added: lifecycle.NewTrigger()}
	s.addSubscription(sdk.Tagged('h', []string{t.name}, nostr.KindChat, nostr.KindTyping), t)
	if n%4 == 0 {
		notes := nostr.Filter{Kinds: []nostr.Kind{nostr.KindText}, Authors: []nostr.PubKey{l.owner.key.PubKey()}}
		s.addSubscription(notes, &topic{name: global})
	}
	return s
}

func (s *subscriber) addSubscription(filter nostr.Filter, t *topic) {
	s.load.opened.Add(1)
	s.subs = append(s.subs, &subscription{
		filter: filter, private: t.private, opened: sync.OnceFunc(s.load.opened.Done),
		log: s.load.cfg.Log.Subscribe(s.name, t.name, t.private),
	})
}

// notifyAdded tells the subscriber, out of band, that it was added to its channel.
func (s *subscriber) notifyAdded() {
	s.member.Store(true)
	s.added.Fire()
}

// run connects and reconnects until ctx is done.
func (s *subscriber) run(ctx context.Context) {
	dial := s.load.dialInTurn
	for ctx.Err() == nil {
		gateway := s.load.cfg.Gateways[s.next%len(s.load.cfg.Gateways)]
		s.next++
		dialed := s.load.cfg.Log.Now()
		conn, err := dial(ctx, gateway, s.key)
		if err != nil {
			s.backOff(ctx, err)
			continue
		}
		frames := make(chan timedFrame, 64)
		var readErr error // valid once frames is closed
		go func() {
			defer close(frames)
			defer conn.Close()
			readErr = s.read(ctx, conn, frames)
		}()
		timedOut := s.serve(ctx, conn, frames, gateway.Name, dialed)
		switch {
		case ctx.Err() != nil || timedOut:
		case s.load.cfg.Restarts && websocket.CloseStatus(readErr) == websocket.StatusServiceRestart:
			s.load.cfg.Log.Restarted()
		default:
			s.load.cfg.Log.Disconnected(gateway.Name, dialed, s.load.cfg.Log.Now(), readErr.Error())
		}
		if s.load.cfg.Cursors {
			dial = s.load.dial
			s.backOff(ctx, readErr)
		}
	}
}

func (s *subscriber) backOff(ctx context.Context, err error) {
	if s.load.cfg.Cursors {
		s.delays.Wait(ctx, err)
	} else {
		lifecycle.Sleep(ctx, retryDelay)
	}
}

// read timestamps frames as they arrive, until ctx is done or a read fails.
func (s *subscriber) read(ctx context.Context, conn *client.Conn, frames chan<- timedFrame) error {
	for {
		frame, err := conn.Read(ctx)
		if err != nil {
			return err
		}
		frames <- timedFrame{frame, s.load.cfg.Log.Now()}
	}
}

// serve opens the subscriptions and records frames until the channel is closed. It reports whether
// a write timed out, in which case the client rather than the relay closed the connection.
func (s *subscriber) serve(
	ctx context.Context, conn *client.Conn, frames <-chan timedFrame, gateway string, dialed time.Duration,
) (timedOut bool) {
	now := s.load.cfg.Log.Now
	requests := 0
	defer func() {
		if ctx.Err() != nil {
			return // the end of the run is not a disconnect
		}
		for _, sub := range s.subs {
			for _, period := range sub.periods {
				period.Ended(now())
			}
		}
	}()
	request := func(sub *subscription) {
		requests++
		sub.id = strconv.Itoa(requests)
		sub.retryAt = 0
		storedSince := int64(math.MaxInt64) // a resume sends no stored events
		if sub.cursor == "" {
			sub.since = max(s.load.start-1, sub.newest-int64(overlap/time.Second))
			storedSince = sub.since
		}
		filter := sub.filter
		filter.Since = new(sub.since)
		frame := wire.AppendReq(nil, sub.id, filter)
		if s.load.cfg.Cursors {
			frame = wire.AppendResumableReq(nil, sub.id, sub.cursor, filter)
		}
		sub.periods[sub.id] = sub.log.Request(gateway, dialed, storedSince)
		writeCtx, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		if err := conn.Write(writeCtx, frame); err != nil {
			sub.id = "" // the reader will report the disconnect
			timedOut = timedOut || errors.Is(err, context.DeadlineExceeded)
		}
	}
	for _, sub := range s.subs {
		sub.periods = make(map[string]*checker.Period)
		request(sub)
	}
	tick := time.NewTicker(retryDelay)
	defer tick.Stop()
	for {
		select {
		case frame, ok := <-frames:
			if !ok {
				return timedOut
			}
			s.record(frame)
		case <-s.added.Fired():
			for _, sub := range s.subs {
				if sub.id == "" && sub.private {
					request(sub)
				}
			}
		case <-tick.C:
			for _, sub := range s.subs {
				if sub.id == "" && sub.retryAt != 0 && sub.retryAt <= now() {
					request(sub)
				}
			}
		}
	}
}

// record logs a frame, even if its REQ is already closed.
func (s *subscriber) record(frame timedFrame) {
	for _, sub := range s.subs {
		period := sub.periods[frame.SubID]
		if period == nil {
			continue
		}
		switch frame.Label { //nolint:exhaustive // other frames do not belong to a REQ
		case wire.LabelEvent:
			period.Event(frame.EventID, frame.At)
			if event, err := wire.DecodeEvent(frame.RawEvent, wire.DefaultLimits()); err == nil {
				sub.newest = max(sub.newest, event.CreatedAt)
			}
		case wire.LabelEOSE:
			period.EOSE(frame.At)
			sub.opened()
		case wire.LabelCursor:
			sub.cursor = frame.Cursor
			s.delays.Reset()
		case wire.LabelClosed:
			period.Closed(frame.Message, frame.At)
			if frame.Message == wire.CursorExpired || strings.HasPrefix(frame.Message, "restricted:") {
				sub.cursor = ""
			}
			if sub.id == frame.SubID {
				sub.id = ""
			}
			if !strings.HasPrefix(frame.Message, "restricted:") || s.member.Load() {
				sub.retryAt = frame.At + retryDelay
			}
		}
	}
}

// release unblocks the wait for subscriptions that never received EOSE.
func (s *subscriber) release() {
	for _, sub := range s.subs {
		sub.opened()
	}
}
