package cases

import (
	"net/url"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// forgery modifies a valid AUTH event so that the relay must reject it.
type forgery struct {
	id, title string
	required  bool
	forge     func(t *suite.T, u *suite.User, e *nostr.Event)
}

func setTag(e *nostr.Event, name, value string) {
	for i := range e.Tags {
		if e.Tags[i].Key() == name {
			e.Tags[i] = nostr.Tag{name, value}
		}
	}
}

func dropTag(e *nostr.Event, name string) {
	var tags nostr.Tags
	for _, existing := range e.Tags {
		if existing.Key() != name {
			tags = append(tags, existing)
		}
	}
	e.Tags = tags
}

var forgeries = []forgery{
	{"wrong-kind", "with the wrong kind", true, func(_ *suite.T, _ *suite.User, e *nostr.Event) { e.Kind = 22_243 }},
	{
		"wrong-relay", "for another relay", true, func(_ *suite.T, _ *suite.User, e *nostr.Event) {
			setTag(e, "relay", "wss://another-relay.example")
		},
	},
	{"no-relay", "without a relay", true, func(_ *suite.T, _ *suite.User, e *nostr.Event) { dropTag(e, "relay") }},
	{
		"wrong-challenge", "with the wrong challenge", true, func(_ *suite.T, _ *suite.User, e *nostr.Event) {
			setTag(e, "challenge", "guessed")
		},
	},
	{
		"empty-challenge", "with an empty challenge", true, func(_ *suite.T, _ *suite.User, e *nostr.Event) {
			setTag(e, "challenge", "")
		},
	},
	{
		"no-challenge", "without a challenge", true, func(_ *suite.T, _ *suite.User, e *nostr.Event) {
			dropTag(e, "challenge")
		},
	},
	{
		"challenge-of-another-connection", "with another connection's challenge", true,
		func(t *suite.T, _ *suite.User, e *nostr.Event) {
			setTag(e, "challenge", t.Unauthenticated().Challenge())
		},
	},
	{"too-old", "dated an hour ago", true, func(_ *suite.T, _ *suite.User, e *nostr.Event) { e.CreatedAt -= 3600 }},
	{"too-new", "dated an hour ahead", true, func(_ *suite.T, _ *suite.User, e *nostr.Event) { e.CreatedAt += 3600 }},
}

func nip42() []suite.Case {
	list := authCases[:len(authCases):len(authCases)]
	for _, f := range forgeries {
		list = append(list, suite.Case{
			ID: "rejects-" + f.id, Required: f.required,
			Title: "an AUTH " + f.title + " gets OK false and does not authenticate",
			Run: func(t *suite.T) {
				u := t.Unauthenticated()
				e := u.AuthEvent(u.Challenge())
				f.forge(t, u, e)
				if err := e.Sign(u.Key); err != nil {
					t.Fail("a signature", "%v", err)
				}
				v := u.Authenticate(e)
				t.Check(!v.OK, "OK false", "%s", v)
				checkUnauthenticated(t, u)
			},
		})
	}
	return list
}

// checkUnauthenticated requires that a failed AUTH did not grant access.
func checkUnauthenticated(t *suite.T, u *suite.User) {
	if !t.Relay().RequiresAuth {
		return
	}
	select {
	case <-u.Conn().Done():
		return // disconnecting also denies access
	default:
	}
	_, end := u.Request(suite.ByAuthor(u))
	t.Check(end.Label == client.LabelClosed, "CLOSED for an unauthenticated client", "%s", end)
}

// equivalentURLs returns alternative forms of a relay URL.
func equivalentURLs(raw string) []string {
	u, err := url.Parse(raw)
	if err != nil {
		return nil
	}
	upper := *u
	upper.Host = strings.ToUpper(u.Host)
	return []string{strings.TrimSuffix(raw, "/") + "/", strings.TrimSuffix(raw, "/"), upper.String()}
}

var authCases = []suite.Case{
	{
		ID:    "challenge",
		Title: "the relay sends a challenge as soon as a client connects",
		Run: func(t *suite.T) {
			t.Check(t.Relay().ChallengesOnConnect, "AUTH", "no challenge before the first request")
		},
	},
	{
		ID: "challenge-differs", Required: true,
		Title: "each connection gets a different challenge",
		Run: func(t *suite.T) {
			a := t.Unauthenticated().Challenge()
			b := t.Unauthenticated().Challenge()
			t.Check(a != b && a != "" && b != "", "two different challenges", "%q and %q", a, b)
		},
	},
	{
		ID: "unknown-key", Required: true,
		Title: "an unknown key can authenticate",
		Run: func(t *suite.T) {
			u := t.Unauthenticated()
			v := u.Authenticate(u.AuthEvent(u.Challenge()))
			if !v.OK && strings.HasPrefix(v.Message, "restricted:") {
				t.Skip("the relay allows only members: %s", v.Message)
			}
			t.Check(v.OK, "OK true", "%s", v)
		},
	},
	{
		ID:    "repeated",
		Title: "a key may authenticate twice on a connection",
		Run: func(t *suite.T) {
			u := t.Unauthenticated()
			for range 2 {
				u.MustAuthenticate()
			}
		},
	},
	{
		ID: "several-keys", Required: true,
		Title: "multiple keys can authenticate on one connection",
		Run: func(t *suite.T) {
			alice := t.Unauthenticated()
			var events []*nostr.Event
			var tags []nostr.Tag
			if t.Supports(70) {
				tags = append(tags, nostr.Tag{"-"}) // only its author may send it
			}
			for range 3 {
				user := alice.WithKey(t.Key())
				v := user.Authenticate(user.AuthEvent(user.Challenge()))
				t.Check(v.OK, "OK true for each key", "%s", v)
				events = append(events, user.Note("one of several", tags...))
			}
			for _, e := range events {
				alice.MustPublish(e)
			}
		},
	},
	{
		ID:    "retry-after-failure",
		Title: "a failed AUTH can be retried on an authenticated connection",
		Run: func(t *suite.T) {
			u := t.Unauthenticated()
			u.MustAuthenticate()
			user := u.WithKey(t.Key())
			v := user.Authenticate(user.AuthEvent("guessed"))
			t.Check(!v.OK, "OK false", "%s", v)
			v = user.Authenticate(user.AuthEvent(user.Challenge()))
			t.Check(v.OK, "OK true", "%s", v)
		},
	},
	{
		ID:    "equivalent-urls",
		Title: "the relay URL may differ in host case and trailing slash",
		Run: func(t *suite.T) {
			for i := range equivalentURLs(t.Relay().URL) {
				u := t.Unauthenticated()
				relayURL := equivalentURLs(u.Conn().URL())[i]
				v := u.Authenticate(u.Event(t.Now(), nostr.KindAuth, "", nostr.Tag{"relay", relayURL},
					nostr.Tag{"challenge", u.Challenge()}))
				t.Check(v.OK, "OK true for "+relayURL, "%s", v)
			}
		},
	},
	{
		ID: "rejects-bad-signature", Required: true,
		Title: "an AUTH with a wrong signature gets OK false and does not authenticate",
		Run: func(t *suite.T) {
			u := t.Unauthenticated()
			e := u.AuthEvent(u.Challenge())
			e.Sig[40] ^= 1
			v := u.Authenticate(e)
			t.Check(!v.OK, "OK false", "%s", v)
			checkUnauthenticated(t, u)
		},
	},
	{
		ID: "rejects-another-author", Required: true,
		Title: "an AUTH for a key that did not sign it gets OK false",
		Run: func(t *suite.T) {
			alice := t.Unauthenticated()
			mallory := t.Unauthenticated()
			e := mallory.AuthEvent(mallory.Challenge())
			e.PubKey = alice.Pub
			e.ID = e.ComputeID()
			v := mallory.Authenticate(e)
			t.Check(!v.OK, "OK false", "%s", v)
			checkUnauthenticated(t, mallory)
		},
	},
	{
		ID: "not-published", Required: true,
		Title: "an AUTH is neither stored nor delivered, sent as AUTH or as EVENT",
		Run: func(t *suite.T) {
			reader := t.User()
			u := t.Unauthenticated()
			sub, end := reader.Request(model.Filter{Kinds: []nostr.Kind{nostr.KindAuth}, Authors: []string{u.Hex}})
			e := u.AuthEvent(u.Challenge())
			u.Authenticate(e)
			u.Publish(e)
			if end.Label == client.LabelEOSE {
				sub.ExpectNothing("nothing of kind 22242")
			}
			t.Check(!reader.Has(e), "nothing stored", "the AUTH")
		},
	},
	{
		ID: "required-for-event", Required: true,
		Title: "an EVENT before authentication is rejected with auth-required:",
		Run: func(t *suite.T) {
			skipUnlessAuthRequired(t)
			u := t.Unauthenticated()
			u.ExpectRejected(u.Note("too early"), "auth-required")
		},
	},
	{
		ID: "required-for-req", Required: true,
		Title: "a REQ before authentication is rejected with auth-required:",
		Run: func(t *suite.T) {
			skipUnlessAuthRequired(t)
			u := t.Unauthenticated()
			_, end := u.Request(suite.ByAuthor(u))
			t.Check(end.Label == client.LabelClosed && strings.HasPrefix(end.Message, "auth-required:"),
				"CLOSED auth-required:", "%s", end)
		},
	},
	{
		ID: "required-for-count", Required: true, Needs: []int{45},
		Title: "a COUNT before authentication is rejected with auth-required:",
		Run: func(t *suite.T) {
			skipUnlessAuthRequired(t)
			u := t.Unauthenticated()
			f := u.Count(suite.ByAuthor(u))
			t.Check(f.Label == client.LabelClosed && strings.HasPrefix(f.Message, "auth-required:"),
				"CLOSED auth-required:", "%s", f)
		},
	},
	{
		ID: "served-after-auth", Required: true,
		Title: "a rejected request succeeds on the same connection after authentication",
		Run: func(t *suite.T) {
			skipUnlessAuthRequired(t)
			u := t.Unauthenticated()
			e := u.Note("twice")
			u.ExpectRejected(e)
			u.MustAuthenticate()
			u.MustPublish(e)
			t.CheckOrdered("the event", []*nostr.Event{e}, u.Query(suite.ByAuthor(u)))
		},
	},
}

func skipUnlessAuthRequired(t *suite.T) {
	if !t.Relay().RequiresAuth {
		t.Skip("the relay does not require authentication")
	}
}
