package cases

import (
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

func expires(at int64) nostr.Tag { return nostr.Tag{"expiration", strconv.FormatInt(at, 10)} }

// publishAndExpire publishes a short-lived event, checks that it is served, and waits for it to
// expire.
func publishAndExpire(t *suite.T, alice *suite.User) *nostr.Event {
	// Scale the TTL with the timeout, so that a slow relay has time to serve the event.
	ttl := max(3, int64(t.Options().Timeout/(4*time.Second)))
	e := alice.Note("for a moment", expires(t.Now()+ttl), nostr.Tag{"t", "expiring"})
	alice.MustPublish(e)
	if t.Now() < e.CreatedAt+ttl-1 {
		t.Check(alice.Has(e), "the event before it expires", "no events")
	}
	t.Sleep(time.Until(time.Unix(e.CreatedAt+ttl+1, 0)))
	return e
}

var nip40 = []suite.Case{
	{
		ID: "served-before-expiry", Required: true,
		Title: "an event that expires in an hour is served",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(suite.ByAuthor(alice))
			e := alice.Note("for an hour", expires(t.Now()+3600))
			alice.MustPublish(e)
			sub.Expect(e)
			t.CheckUnchanged(e, bob.Query(suite.ByID(e)))
		},
	},
	{
		ID: "expired-on-arrival", Required: true,
		Title: "an event that has expired is not stored and not delivered",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(suite.ByAuthor(alice))
			e := alice.Note("too late", expires(t.Now()-1))
			alice.Publish(e)
			t.Check(!alice.Has(e), "no events", "the expired event")
			sub.ExpectNothing("no live delivery of an expired event")
		},
	},
	{
		ID:    "expired-on-arrival-rejected",
		Title: "an event that has expired gets OK false",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.ExpectRejected(alice.Note("too late", expires(t.Now()-1)))
		},
	},
	{
		ID: "not-served", Required: true,
		Title: "a stored event is no longer served after it expires",
		Run: func(t *suite.T) {
			alice := t.User()
			e := publishAndExpire(t, alice)
			t.Check(!alice.Has(e), "no events by id", "the expired event")
			t.CheckOrdered("no events by author", nil, alice.Query(suite.ByAuthor(alice)))
			f := suite.ByTag("t", "expiring")
			f.Authors = []string{alice.Hex}
			t.CheckOrdered("no events by tag", nil, alice.Query(f))
		},
	},
	{
		ID: "excluded-from-limit", Required: true,
		Title: "an expired event does not count toward a filter's limit",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Event(t.Now()-20, nostr.KindText, "stays")
			alice.MustPublish(e)
			publishAndExpire(t, alice)
			f := suite.ByAuthor(alice)
			f.Limit = new(1)
			t.CheckOrdered("the unexpired event", []*nostr.Event{e}, alice.Query(f))
		},
	},
	{
		ID: "not-counted", Required: true, Needs: []int{45},
		Title: "an expired event is not counted (NIP-45)",
		Run: func(t *suite.T) {
			alice := t.User()
			publishAndExpire(t, alice)
			f := alice.Count(suite.ByAuthor(alice))
			t.Check(f.Label == client.LabelCount && *f.Count.Count == 0, "0", "%s", f)
		},
	},
	{
		ID: "not-a-number", Required: true,
		Title: "an event with a non-numeric expiration is rejected or stored unchanged",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("some day", nostr.Tag{"expiration", "tomorrow"})
			alice.CheckUnchangedIfAccepted(e, alice.Publish(e))
		},
	},
}
