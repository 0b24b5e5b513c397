package suite

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
)

// User is a key pair with a connection. Its methods fail the case if the relay does not respond as
// the protocol requires.
type User struct {
	// Key signs the user's events.
	Key *nostr.SecretKey
	// Pub is the public key, and Hex is its hex encoding.
	Pub nostr.PubKey
	Hex string

	t    *T
	conn *client.Conn
}

// User connects with a new key, and authenticates if the relay requests it.
func (t *T) User() *User {
	u := t.Unauthenticated()
	u.login()
	return u
}

// Users returns n users.
func (t *T) Users(n int) []*User {
	users := make([]*User, n)
	for i := range users {
		users[i] = t.User()
	}
	return users
}

// Unauthenticated connects with a new key but does not authenticate.
func (t *T) Unauthenticated() *User {
	key := t.Key()
	return &User{Key: key, Pub: key.PubKey(), Hex: key.PubKey().String(), t: t, conn: t.Dial()}
}

// NewConn returns a copy of u with a new connection, authenticated if the relay requests it.
func (u *User) NewConn() *User {
	clone := *u
	clone.conn = u.t.Dial()
	clone.login()
	return &clone
}

// WithKey returns a user with another key on the same connection.
func (u *User) WithKey(key *nostr.SecretKey) *User {
	return &User{Key: key, Pub: key.PubKey(), Hex: key.PubKey().String(), t: u.t, conn: u.conn}
}

// Conn returns the user's connection.
func (u *User) Conn() *client.Conn { return u.conn }

// login authenticates if the relay requests it. A rejection fails the case only if the relay
// requires authentication.
func (u *User) login() {
	if !u.t.relay.ChallengesOnConnect && !u.t.relay.RequiresAuth {
		return
	}
	v := u.roundTrip(client.LabelAuth, u.AuthEvent(u.Challenge()))
	u.t.Check(v.OK || !u.t.relay.RequiresAuth, "an unknown key can authenticate", "%s", v)
}

// Challenge returns the latest challenge on the connection. If the relay does not send one on
// connect, Challenge provokes it by requesting private messages.
func (u *User) Challenge() string {
	isAuth := func(f *client.Frame) bool { return f.Label == client.LabelAuth }
	if !u.t.relay.ChallengesOnConnect {
		ctx, cancel := u.t.WithTimeout()
		defer cancel()
		_ = u.conn.SendJSON(ctx, "REQ", u.conn.NewSub(),
			map[string]any{"kinds": []int{4, 1059}, "#p": []string{u.Hex}, "limit": 1})
	}
	ctx, cancel := u.t.WithTimeout()
	defer cancel()
	f, _, err := u.conn.Await(ctx, 0, isAuth)
	if err != nil && !u.t.relay.RequiresAuth {
		u.t.Skip("the relay sends no challenge")
	}
	u.t.Check(err == nil, "a challenge", "%v", err)
	for _, later := range u.conn.Since(0) {
		if isAuth(&later) {
			f = &later
		}
	}
	return f.Message
}

// AuthEvent returns a signed NIP-42 response to challenge.
func (u *User) AuthEvent(challenge string) *nostr.Event {
	return u.Event(u.t.Now(), nostr.KindAuth, "", nostr.Tag{"relay", u.conn.URL()}, nostr.Tag{"challenge", challenge})
}

// Authenticate sends e in an AUTH frame and returns the verdict.
func (u *User) Authenticate(e *nostr.Event) client.Verdict {
	return u.submit(client.LabelAuth, e)
}

// MustAuthenticate responds to the relay's challenge, and fails the case if the relay rejects that.
func (u *User) MustAuthenticate() {
	v := u.Authenticate(u.AuthEvent(u.Challenge()))
	u.t.Check(v.OK, "authentication", "%s", v)
}

// Event signs an event.
func (u *User) Event(at int64, kind nostr.Kind, content string, tags ...nostr.Tag) *nostr.Event {
	e := &nostr.Event{CreatedAt: at, Kind: kind, Content: content, Tags: tags}
	err := e.Sign(u.Key)
	u.t.Check(err == nil, "a signature", "%v", err)
	return e
}

// Note signs a text note with the current time.
func (u *User) Note(content string, tags ...nostr.Tag) *nostr.Event {
	return u.Event(u.t.Now(), nostr.KindText, content, tags...)
}

// submit is like roundTrip but also requires a rejection to have a machine-readable prefix.
func (u *User) submit(label string, e *nostr.Event) client.Verdict {
	v := u.roundTrip(label, e)
	u.t.checkVerdict(v)
	return v
}

// roundTrip sends e and waits for its OK.
func (u *User) roundTrip(label string, e *nostr.Event) client.Verdict {
	ctx, cancel := u.t.WithTimeout()
	defer cancel()
	v, err := u.conn.Submit(ctx, label, e.ID, e.AppendJSON(nil))
	u.t.Check(err == nil, "an OK for the "+label, "%s", u.describeError(err))
	return v
}

// describeError formats err with the last few NOTICE and CLOSED frames, which often explain a
// missing response.
func (u *User) describeError(err error) string {
	if err == nil {
		return ""
	}
	text := FrameOrError(nil, err)
	var messages []string
	for _, f := range u.conn.Since(0) {
		if f.Label == client.LabelNotice || f.Label == client.LabelClosed {
			messages = append(messages, f.String())
		}
	}
	if len(messages) > 0 {
		text += "; the relay sent " + strings.Join(messages[max(0, len(messages)-3):], ", ")
	}
	return text
}

// FrameOrError formats the result of client.Conn.Await for a report.
func FrameOrError(f *client.Frame, err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "no response"
	case err != nil:
		return err.Error()
	default:
		return f.String()
	}
}

// prefixes lists the machine-readable prefixes in NIP-01 and NIP-42. "unsupported" appears only in
// a NIP-01 example.
var prefixes = []string{
	"duplicate", "pow", "blocked", "rate-limited", "invalid", "restricted", "mute", "error",
	"auth-required", "unsupported",
}

var prefixPattern = regexp.MustCompile(`^([a-z-]+): ?\S`)

// prefix returns message's machine-readable prefix, or "" if it is missing or unknown.
func prefix(message string) string {
	m := prefixPattern.FindStringSubmatch(message)
	if m == nil || !slices.Contains(prefixes, m[1]) {
		return ""
	}
	return m[1]
}

func (t *T) checkVerdict(v client.Verdict) {
	t.Check(v.OK || prefix(v.Message) != "", "a rejection that begins with a machine-readable prefix", "%s", v)
}

// Publish sends e and returns the verdict.
func (u *User) Publish(e *nostr.Event) client.Verdict { return u.submit(client.LabelEvent, e) }

// maxInFlight limits the unacknowledged events in PublishAll, to stay within relay limits.
const maxInFlight = 64

// MustPublish publishes events and fails the case if any is rejected.
func (u *User) MustPublish(events ...*nostr.Event) {
	for i, v := range u.PublishAll(events...) {
		u.t.Fail("OK true for "+describe(events[i]), "%s", v)
	}
}

// PublishAll publishes events in batches and returns the rejections, keyed by index.
func (u *User) PublishAll(events ...*nostr.Event) map[int]client.Verdict {
	rejected := map[int]client.Verdict{}
	for from := 0; from < len(events); from += maxInFlight {
		batch := events[from:min(from+maxInFlight, len(events))]
		mark := u.conn.Mark()
		ctx, cancel := u.t.WithTimeout()
		for _, e := range batch {
			err := u.conn.Send(ctx, []byte(`["EVENT",`+string(e.AppendJSON(nil))+`]`))
			u.t.Check(err == nil, "to be able to send an EVENT", "%v", err)
		}
		cancel()
		for i, e := range batch {
			ctx, cancel := u.t.WithTimeout()
			v, err := u.conn.Verdict(ctx, mark, e.ID)
			cancel()
			u.t.Check(err == nil, "an OK for the EVENT", "%s", u.describeError(err))
			u.t.checkVerdict(v)
			if !v.OK {
				rejected[from+i] = v
			}
		}
	}
	return rejected
}

// PublishOrSkip publishes e and skips the case if it is rejected.
func (u *User) PublishOrSkip(e *nostr.Event) {
	if v := u.Publish(e); !v.OK {
		u.t.Skip("the relay rejects kind %d: %s", e.Kind, v.Message)
	}
}

// ExpectRejected publishes e and fails the case if it is accepted. If any allowed prefixes are
// given, the rejection must use one of them.
func (u *User) ExpectRejected(e *nostr.Event, allowed ...string) {
	v := u.Publish(e)
	u.t.Check(!v.OK, "OK false for "+describe(e), "%s", v)
	u.t.Check(len(allowed) == 0 || slices.Contains(allowed, prefix(v.Message)),
		"a rejection with "+strings.Join(allowed, " or "), "%s", v)
}

// describe formats e for a report.
func describe(e *nostr.Event) string {
	return "the event " + client.Excerpt(e.AppendJSON(nil))
}

// PublishRaw sends raw in an EVENT frame and returns the verdict for the given ID.
func (u *User) PublishRaw(id nostr.ID, raw []byte) client.Verdict {
	return u.PublishFrame(id, []byte(`["EVENT",`+string(raw)+`]`))
}

// PublishThenSend sends events followed immediately by frame, and returns the events' verdicts. The
// relay must send all of them, even if it then disconnects.
func (u *User) PublishThenSend(frame []byte, events ...*nostr.Event) []client.Verdict {
	mark := u.conn.Mark()
	for _, e := range events {
		u.trySend([]byte(`["EVENT",` + string(e.AppendJSON(nil)) + `]`))
	}
	u.trySend(frame)
	verdicts := make([]client.Verdict, len(events))
	for i, e := range events {
		ctx, cancel := u.t.WithTimeout()
		v, err := u.conn.Verdict(ctx, mark, e.ID)
		cancel()
		u.t.Check(err == nil, "an OK for each EVENT", "%s for event %d", u.describeError(err), i)
		verdicts[i] = v
	}
	return verdicts
}

// Send sends elements as a JSON array.
func (u *User) Send(elements ...any) {
	ctx, cancel := u.t.WithTimeout()
	defer cancel()
	err := u.conn.SendJSON(ctx, elements...)
	u.t.Check(err == nil, fmt.Sprint("to be able to send ", elements[0]), "%v", err)
}

// Exchange sends elements like Send, and waits for the first matching frame. Both share one response timeout.
func (u *User) Exchange(elements []any, match func(*client.Frame) bool) (*client.Frame, error) {
	ctx, cancel := u.t.WithTimeout()
	defer cancel()
	mark := u.conn.Mark()
	u.Send(elements...)
	f, _, err := u.conn.Await(ctx, mark, match)
	return f, err
}

// trySend sends frame and ignores errors. A disconnect shows up later as a missing response.
func (u *User) trySend(frame []byte) {
	ctx, cancel := u.t.WithTimeout()
	defer cancel()
	_ = u.conn.Send(ctx, frame)
}

// PublishFrame sends frame verbatim and returns the verdict for the given ID.
func (u *User) PublishFrame(id nostr.ID, frame []byte) client.Verdict {
	ctx, cancel := u.t.WithTimeout()
	defer cancel()
	mark := u.conn.Mark()
	err := u.conn.Send(ctx, frame)
	u.t.Check(err == nil, "to be able to send "+client.Excerpt(frame), "%v", err)
	v, err := u.conn.Verdict(ctx, mark, id)
	u.t.Check(err == nil, "an OK for the id in "+client.Excerpt(frame), "%s", u.describeError(err))
	u.t.checkVerdict(v)
	return v
}
