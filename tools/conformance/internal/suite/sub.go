package suite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
)

// Sub is an open subscription.
type Sub struct {
	// ID is the subscription ID.
	ID string
	// Stored holds the events received before EOSE.
	Stored []*nostr.Event

	user *User
	mark int // position after the last consumed frame
}

// Subscribe sends a REQ and reads the stored events. It fails the case unless they end with EOSE. A
// filter may be any JSON-encodable value.
func (u *User) Subscribe(filters ...any) *Sub {
	return u.SubscribeAs(u.conn.NewSub(), filters...)
}

// SubscribeAs is like Subscribe but uses the given subscription ID.
func (u *User) SubscribeAs(id string, filters ...any) *Sub {
	s, end := u.request(id, filters)
	u.t.Check(end.Label == client.LabelEOSE, "stored events, then EOSE", "%s", end)
	return s
}

// Request is like Subscribe but also allows CLOSED. It returns the final EOSE or CLOSED frame.
func (u *User) Request(filters ...any) (*Sub, *client.Frame) {
	return u.request(u.conn.NewSub(), filters)
}

func (u *User) request(id string, filters []any) (*Sub, *client.Frame) {
	s := &Sub{ID: id, user: u, mark: u.conn.Mark()}
	u.Send(append([]any{"REQ", id}, filters...)...)
	for {
		f, err := s.next()
		u.t.Check(err == nil, "EOSE or CLOSED in response to REQ", "%s", u.describeRequestError(err, "REQ", filters))
		switch f.Label {
		case client.LabelEvent:
			s.Stored = append(s.Stored, s.event(f))
		case client.LabelClosed:
			u.t.CheckClosed(f)
			return s, f
		default:
			return s, f
		}
	}
}

func (u *User) describeRequestError(err error, label string, filters []any) string {
	sent, _ := json.Marshal(filters) // already encoded successfully once
	return fmt.Sprintf("%s, after %s %s", u.describeError(err), label, client.Excerpt(sent))
}

// CheckClosed fails the case unless the CLOSED frame has a machine-readable prefix.
func (t *T) CheckClosed(f *client.Frame) {
	t.Check(prefix(f.Message) != "", "CLOSED with a machine-readable prefix", "%s", f)
}

// next waits for the next frame of the subscription.
func (s *Sub) next() (*client.Frame, error) {
	ctx, cancel := s.user.t.WithTimeout()
	defer cancel()
	return s.await(ctx)
}

func (s *Sub) await(ctx context.Context) (*client.Frame, error) {
	f, mark, err := s.user.conn.Await(ctx, s.mark, func(f *client.Frame) bool {
		return f.Sub == s.ID && f.Label != client.LabelCount
	})
	s.mark = mark
	return f, err
}

// event returns the event in f. It fails the case if the event is malformed or does not verify.
func (s *Sub) event(f *client.Frame) *nostr.Event {
	s.user.t.Check(f.Malformed == nil, "an event", "%s: %v", f, f.Malformed)
	err := f.Event.Verify()
	s.user.t.Check(err == nil, "an event with a valid ID and signature", "%s: %v", f, err)
	return f.Event
}

// Next waits for the next live event.
func (s *Sub) Next() *nostr.Event {
	f, err := s.next()
	s.user.t.Check(err == nil, "a live event", "%s", s.user.describeError(err))
	s.user.t.Check(f.Label == client.LabelEvent, "a live event", "%s", f)
	return s.event(f)
}

// Expect waits for the given live events in any order. Any other event fails the case.
func (s *Sub) Expect(events ...*nostr.Event) {
	wanted := map[nostr.ID]bool{}
	for _, e := range events {
		wanted[e.ID] = true
	}
	for len(wanted) > 0 {
		e := s.Next()
		s.user.t.Check(wanted[e.ID], "live, once each: "+FormatEvents(events), "%s", describe(e))
		delete(wanted, e.ID)
	}
}

// ExpectNothing fails the case if the subscription receives a frame within the quiet period.
func (s *Sub) ExpectNothing(expected string) {
	ctx, cancel := context.WithTimeout(s.user.t.ctx, s.user.t.opts.QuietPeriod)
	defer cancel()
	f, err := s.await(ctx)
	if err == nil {
		s.user.t.Fail(expected, "%s", f)
	}
	s.user.t.Check(errors.Is(err, context.DeadlineExceeded), "the connection stays open", "%v", err)
}

// ExpectOnly is like ExpectNothing but allows frames with the given label.
func (s *Sub) ExpectOnly(expected, label string) {
	ctx, cancel := context.WithTimeout(s.user.t.ctx, s.user.t.opts.QuietPeriod)
	defer cancel()
	for {
		f, err := s.await(ctx)
		if err != nil {
			return
		}
		s.user.t.Check(f.Label == label, expected, "%s", f)
	}
}

// ExpectClosed waits for the relay to close the subscription.
func (s *Sub) ExpectClosed() {
	f, err := s.next()
	s.user.t.Check(err == nil && f.Label == client.LabelClosed, "CLOSED", "%s", FrameOrError(f, err))
	s.user.t.CheckClosed(f)
}

// Collect returns live events. It waits for up to n events, then reads any more that arrive within
// the quiet period.
func (s *Sub) Collect(n int) []*nostr.Event {
	var events []*nostr.Event
	for {
		wait := s.user.t.opts.Timeout
		if len(events) >= n {
			wait = s.user.t.opts.QuietPeriod
		}
		ctx, cancel := context.WithTimeout(s.user.t.ctx, wait)
		f, err := s.await(ctx)
		cancel()
		if err != nil {
			return events
		}
		s.user.t.Check(f.Label == client.LabelEvent, "live events", "%s", f)
		events = append(events, s.event(f))
	}
}

// Close sends CLOSE.
func (s *Sub) Close() { s.user.Send("CLOSE", s.ID) }

// Query returns the stored events for filters and closes the subscription.
func (u *User) Query(filters ...any) []*nostr.Event {
	s := u.Subscribe(filters...)
	s.Close()
	return s.Stored
}

// Has reports whether a query by ID returns e.
func (u *User) Has(e *nostr.Event) bool {
	return len(u.Query(map[string]any{"ids": []string{e.ID.String()}})) > 0
}

// Count sends a COUNT (NIP-45) and returns the COUNT or CLOSED response.
func (u *User) Count(filters ...any) *client.Frame {
	id := u.conn.NewSub()
	f, err := u.Exchange(append([]any{"COUNT", id}, filters...), func(f *client.Frame) bool {
		return f.Sub == id && (f.Label == client.LabelCount || f.Label == client.LabelClosed)
	})
	u.t.Check(err == nil, "COUNT or CLOSED in response to COUNT", "%s", u.describeError(err))
	if f.Label == client.LabelClosed {
		u.t.CheckClosed(f)
	} else {
		u.t.Check(f.Malformed == nil, "a COUNT", "%s: %v", f, f.Malformed)
	}
	return f
}

// CheckOrdered fails the case unless got has the same event IDs as want, in the same order.
func (t *T) CheckOrdered(desc string, want, got []*nostr.Event) {
	for i := range max(len(want), len(got)) {
		switch {
		case i >= len(got):
			t.Fail(desc+": "+FormatEvents(want), "%s; event %d is missing: %s", FormatEvents(got), i+1, describe(want[i]))
		case i >= len(want):
			t.Fail(desc+": "+FormatEvents(want), "%s; event %d is unexpected: %s", FormatEvents(got), i+1, describe(got[i]))
		case want[i].ID != got[i].ID:
			t.Fail(desc+": "+FormatEvents(want), "%s; event %d is %s, not %s", FormatEvents(got), i+1, describe(got[i]),
				describe(want[i]))
		}
	}
}

// CheckUnordered fails the case unless got has each event in want exactly once, and no others.
func (t *T) CheckUnordered(desc string, want, got []*nostr.Event) {
	missing := map[nostr.ID]bool{}
	for _, e := range want {
		missing[e.ID] = true
	}
	for _, e := range got {
		t.Check(missing[e.ID], desc+": "+FormatEvents(want), "%s is unexpected in %s", e.ID, FormatEvents(got))
		delete(missing, e.ID)
	}
	t.Check(len(missing) == 0, desc+": "+FormatEvents(want), "%s", FormatEvents(got))
}

// CheckUnchanged fails the case unless got contains only e, with every field intact.
func (t *T) CheckUnchanged(e *nostr.Event, got []*nostr.Event) {
	t.CheckOrdered("the event", []*nostr.Event{e}, got)
	wantJSON := e.AppendJSON(nil)
	gotJSON := got[0].AppendJSON(nil)
	t.Check(string(wantJSON) == string(gotJSON), client.Excerpt(wantJSON), "%s", client.Excerpt(gotJSON))
}

// CheckUnchangedIfAccepted fails the case if the verdict for e is positive, but a query does not return e intact.
func (u *User) CheckUnchangedIfAccepted(e *nostr.Event, v client.Verdict) {
	if v.OK {
		u.t.CheckUnchanged(e, u.Query(ByID(e)))
	}
}

// FormatEvents summarizes events for a report.
func FormatEvents(events []*nostr.Event) string {
	const maxShown = 8
	var b strings.Builder
	for i, e := range events {
		if i == maxShown {
			fmt.Fprintf(&b, " … (%d total)", len(events))
			break
		}
		fmt.Fprintf(&b, " %.8s@%d", e.ID, e.CreatedAt)
	}
	if len(events) == 0 {
		return "none"
	}
	return "[" + strings.TrimSpace(b.String()) + "]"
}
