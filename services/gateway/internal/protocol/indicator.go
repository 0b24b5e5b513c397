package protocol

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/gateway/internal/overload"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

const (
	// maxIndicator is the size in bytes above which presence and typing are handled like any other event.
	maxIndicator = 1 << 10
	// A status counts as a heartbeat if it follows the connection's previous one by at least minHeartbeat.
	// Faster ones go to ingest, which shares the work of verification fairly.
	minHeartbeat = 2 * time.Second
	// Apps send a typing indicator every few seconds, and do not wait for the OK. One that follows another
	// within minTyping is not batched, because its sender probably does wait.
	minTyping = time.Second
)

// inertTags are the tags that ingest ignores in a status.
var inertTags = []string{"nonce", "request", "client", "status"}

// indicators remembers a connection's latest status and typing indicator.
type indicators struct {
	status             string
	statusAt, typingAt time.Time
}

// decodeIndicator returns f's event if it is a small status or typing indicator, and nil otherwise.
func (s *Socket) decodeIndicator(f *wire.Frame) *nostr.Event {
	// Both kinds start with these digits, so few other events are decoded.
	if len(f.RawEvent) > maxIndicator || !bytes.Contains(f.RawEvent, []byte("2000")) {
		return nil
	}
	ev, err := s.decodeEvent(f)
	if err != nil || ev.Kind != nostr.KindPresence && ev.Kind != nostr.KindTyping {
		return nil
	}
	return ev
}

// answerIndicator answers a status or typing indicator that ingest need not see, and reports whether it
// did. ev may be nil.
func (s *Socket) answerIndicator(ev *nostr.Event, summary submit.Summary, now time.Time) bool {
	switch {
	case ev == nil:
		return false
	case ev.Kind == nostr.KindPresence:
		return s.answerHeartbeat(ev, summary, now)
	case s.srv.Overload.Sheds(overload.Typing):
		s.sendOK(summary.ID, submit.Rejection(overload.ErrShed)) // not a failed write, so not in their metrics
		return true
	}
	return false
}

// answerHeartbeat answers ev if it repeats a status that ingest holds, and reports whether it did. Such an event
// has no effect, so an overloaded gateway refuses it unverified. Only ingest judges an event invalid.
func (s *Socket) answerHeartbeat(ev *nostr.Event, summary submit.Summary, now time.Time) bool {
	last := &s.indicators
	repeated := ev.Content == last.status && now.Sub(last.statusAt) >= minHeartbeat
	last.status = strings.Clone(ev.Content)
	last.statusAt = now
	if !repeated || !s.isPlainStatus(ev, now) || !s.srv.Roster.HasStatus(s.community.ID, ev.PubKey, ev.Content) {
		return false
	}
	if !s.conn.IsProgram() && s.srv.Overload.Sheds(overload.Presence) {
		s.sendOK(summary.ID, submit.Rejection(overload.ErrShed))
		return true
	}
	if ev.Verify() != nil {
		return false
	}
	s.respond(summary, submit.Verdict{}, now)
	return true
}

// isPlainStatus reports whether ev is a current status of the connection's only key, which still has access.
func (s *Socket) isPlainStatus(ev *nostr.Event, now time.Time) bool {
	keys := s.Principal().GetPubkeys()
	if len(keys) != 1 || !bytes.Equal(keys[0], ev.PubKey[:]) {
		return false
	}
	if skew := s.srv.cfg.MaxClockSkew; ev.CreatedAt < 0 || skew > 0 && now.Sub(time.Unix(ev.CreatedAt, 0)).Abs() > skew {
		return false
	}
	if slices.ContainsFunc(ev.Tags, func(t nostr.Tag) bool { return !slices.Contains(inertTags, t.Key()) }) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.closing
}

// batchesTyping reports whether ev is a typing indicator that can wait for others. ev may be nil.
func (s *Socket) batchesTyping(ev *nostr.Event, now time.Time) bool {
	if ev == nil || ev.Kind != nostr.KindTyping {
		return false
	}
	previous := s.indicators.typingAt
	s.indicators.typingAt = now
	return now.Sub(previous) >= minTyping
}
