package sdk

import (
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const (
	// overlap is how much older than a received event a later event can be. The relay accepts 15
	// minutes of clock skew in each direction.
	overlap = 30 * time.Minute
	// maxRecent is the maximum number of deliveries tracked to suppress duplicates.
	maxRecent = 16_384
	// dueMargin allows for clock skew when deciding whether a reminder is due.
	dueMargin = 5 * time.Second
)

// Position is the progress of a subscription. Save it as JSON to continue in another process, with
// the same filter. The zero value starts at the current time.
type Position struct {
	// Cursor is the relay's latest resume token, if any.
	Cursor string `json:"cursor,omitempty"`
	// Since is the Unix time from which stored events are read if there is no valid cursor. Set it in
	// a new Position to start in the past.
	Since int64 `json:"since"`
	// Recent lists the deliveries that the relay could repeat, oldest first.
	Recent []Delivery `json:"recent,omitempty"`
}

// Delivery records that an event was received.
type Delivery struct {
	dedupKey
	// At is the later of the event's timestamp and its arrival, in Unix seconds.
	At int64 `json:"at"`
}

// dedupKey identifies a delivery. The relay delivers a reminder (NIP-ER) twice: when it is
// published and when it is due.
type dedupKey struct {
	ID  nostr.ID `json:"id"`
	Due bool     `json:"due,omitempty"`
}

func dedupKeyOf(event *nostr.Event, now time.Time) dedupKey {
	key := dedupKey{ID: event.ID}
	if event.Kind == nostr.KindReminder {
		at, ok, err := event.NotBefore()
		key.Due = err == nil && ok && at <= now.Add(dueMargin).Unix()
	}
	return key
}

// tracker updates a Position. It never overwrites elements of Recent, so a copy of the Position is
// a stable snapshot.
type tracker struct {
	*Position
	seen   map[dedupKey]bool // index of Recent
	newest int64             // latest timestamp received
}

func newTracker(p *Position) *tracker {
	t := &tracker{Position: p, seen: map[dedupKey]bool{}}
	p.Recent = slices.Clip(p.Recent)
	for _, d := range p.Recent {
		t.seen[d.dedupKey] = true
	}
	return t
}

// record reports whether an event is new, and marks it as delivered.
func (t *tracker) record(event *nostr.Event) bool {
	now := time.Now()
	key := dedupKeyOf(event, now)
	if t.seen[key] {
		return false
	}
	for len(t.Recent) >= maxRecent || len(t.Recent) > 0 && t.Recent[0].At < t.Since {
		delete(t.seen, t.Recent[0].dedupKey)
		t.Recent = t.Recent[1:]
	}
	t.seen[key] = true
	t.Recent = append(t.Recent, Delivery{key, max(event.CreatedAt, now.Unix())})
	t.newest = max(t.newest, min(event.CreatedAt, now.Unix()))
	return true
}

// advance records that nothing before cursor is outstanding.
func (t *tracker) advance(cursor string) {
	t.Cursor = cursor
	t.Since = max(t.Since, t.newest-int64(overlap/time.Second))
}
