package sdk

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
)

// take returns the contents of a subscription's first n events.
func take(t *testing.T, cfg Config, filter nostr.Filter, opts SubscribeOptions, n int) (got []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for event, err := range connect(t, cfg).Subscribe(ctx, filter, opts) {
		require.NoError(t, err)
		if got = append(got, event.Content); len(got) == n {
			break
		}
	}
	return got
}

// expectCursor reads a REQ with the given cursor and returns its subscription ID.
func expectCursor(t *testing.T, r relaytest.Conn, cursor string) string {
	t.Helper()
	req := r.Read()
	if req.Cursor == nil || *req.Cursor != cursor || req.Filters[0].Since != nil {
		t.Errorf("got %+v, want cursor %q", req, cursor)
	}
	return req.SubID
}

// serveHistory responds to the two queries of a catch-up.
func serveHistory(r relaytest.Conn, events ...*nostr.Event) {
	for _, page := range [][]*nostr.Event{events, nil} {
		r.ReplyStored(page...)
		r.Read() // CLOSE
	}
}

func TestSubscribe_ResumesAcrossConnectionsAndProcesses(t *testing.T) {
	now := time.Now().Unix()
	one, two, backdated := note(t, "one", now), note(t, "two", now), note(t, "backdated", now-600)
	missed, last := note(t, "missed", now+60), note(t, "last", now)
	cfg := startRelay(t,
		func(r relaytest.Conn) {
			r.Authenticate()
			id := expectCursor(t, r, "")
			r.SendEvents(id, one)
			r.Send(wire.AppendCursor(nil, id, "a"))
			r.Send(wire.AppendEOSE(nil, id))
			r.SendEvents(id, two)
		},
		func(r relaytest.Conn) {
			r.Authenticate()
			id := expectCursor(t, r, "a")
			r.Send(wire.AppendEOSE(nil, id))
			r.SendEvents(id, one, two)
			r.Send(wire.AppendCursor(nil, id, "b"))
			r.SendEvents(id, backdated)
			r.Send(wire.AppendCursor(nil, id, "unread"))
			r.Wait()
		},
		func(r relaytest.Conn) {
			r.Authenticate()
			r.Send(wire.AppendClosed(nil, expectCursor(t, r, "b"), wire.CursorExpired))
			id := expectCursor(t, r, "")
			r.Send(wire.AppendCursor(nil, id, "c"))
			r.Send(wire.AppendEOSE(nil, id))
			r.SendEvents(id, backdated, missed, last)
			serveHistory(r, missed, two, one)
			r.Wait()
		},
	)
	var resumed []bool
	opts := SubscribeOptions{History: 1, Position: &Position{}, OnReady: func(r bool) { resumed = append(resumed, r) }}
	require.Equal(t, []string{"one", "two", "backdated"}, take(t, cfg, nostr.Filter{}, opts, 3))

	saved, err := json.Marshal(opts.Position)
	require.NoError(t, err)
	opts.Position = &Position{}
	require.NoError(t, json.Unmarshal(saved, opts.Position))
	require.Equal(t, []string{"missed", "last"}, take(t, cfg, nostr.Filter{}, opts, 2))
	require.Equal(t, "c", opts.Position.Cursor)
	require.Equal(t, []bool{false, true, false}, resumed)
}

func TestSubscribe_CatchesUpWithoutCursors(t *testing.T) {
	now := time.Now().Unix()
	one, missed, last := note(t, "one", now+90), note(t, "missed", now+60), note(t, "last", now)
	cfg := startRelay(t, func(r relaytest.Conn) {
		r.Authenticate()
		open := func() string {
			r.Send(wire.AppendClosed(nil, r.Read().SubID, "unsupported: cursors"))
			return r.ReplyStored().SubID
		}
		id := open()
		r.SendEvents(id, one)
		r.Send(wire.AppendClosed(nil, id, "error: lagged, resubscribe"))
		r.SendEvents(open(), last)
		serveHistory(r, one, missed)
		r.Wait()
	})
	require.Equal(t, []string{"one", "missed", "last"}, take(t, cfg, nostr.Filter{}, SubscribeOptions{}, 3))
}

func TestSubscribe_IgnoresForgeries(t *testing.T) {
	genuine, forged := note(t, "genuine", 1), note(t, "forged", 1)
	forged.Content = "tampered"
	cfg := startRelay(t, serveEvents(nil, forged, genuine))
	require.Equal(t, []string{"genuine"}, take(t, cfg, nostr.Filter{}, SubscribeOptions{}, 1))
}

func TestTracker_BoundsMemory(t *testing.T) {
	tracker := newTracker(&Position{})
	for i := range maxRecent + 10 {
		require.True(t, tracker.record(&nostr.Event{ID: nostr.ID{byte(i), byte(i >> 8)}}))
	}
	require.Len(t, tracker.Recent, maxRecent)
	require.Len(t, tracker.seen, maxRecent)
}

func TestDedupKey_ChangesWhenReminderIsDue(t *testing.T) {
	due := time.Unix(1_800_000_000, 0)
	reminder := &nostr.Event{Kind: nostr.KindReminder, Tags: nostr.Tags{{"not_before", "1800000000"}}}
	for offset, want := range map[time.Duration]bool{
		-time.Hour: false, -time.Minute: false, -time.Second: true, time.Hour: true,
	} {
		require.Equal(t, dedupKey{Due: want}, dedupKeyOf(reminder, due.Add(offset)), offset)
	}
	for _, neverDue := range []*nostr.Event{
		{Kind: nostr.KindText, Tags: reminder.Tags},
		{Kind: nostr.KindReminder},
		{Kind: nostr.KindReminder, Tags: nostr.Tags{{"not_before", "soon"}}},
	} {
		require.Equal(t, dedupKey{}, dedupKeyOf(neverDue, due.Add(time.Hour)))
	}
}

func TestMentions_WatchesNoMoreChannelsThanItsCapacity(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the subscriptions end at once
	m := &mentions{
		client: connect(t, Config{URL: "http://team.example"}), inbox: &Inbox{}, capacity: 1,
		watched: map[string]context.CancelFunc{}, waiting: map[string]bool{},
	}
	defer m.running.Wait()
	m.watch(ctx, "first")
	m.watch(ctx, "second")
	m.watchWaiting(ctx)
	require.Equal(t, map[string]bool{"second": true}, m.waiting)
	m.unwatch("first")
	m.watchWaiting(ctx)
	require.Contains(t, m.watched, "second")
}
