package storetest

import (
	"crypto/rand"
	"encoding/hex"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// P returns a p tag for a user.
func P(name string) nostrtest.Option { return nostrtest.Tag("p", nostrtest.PubKey(name).String()) }

// E returns an e tag for an event.
func E(ve *policy.ValidatedEvent) nostrtest.Option { return nostrtest.Tag("e", HexID(ve)) }

// HexID returns an event's ID in hex.
func HexID(ve *policy.ValidatedEvent) string { return hex.EncodeToString(ve.Event.ID[:]) }

// Expiration returns an expiration tag.
func Expiration(at time.Time) nostrtest.Option {
	return nostrtest.Tag("expiration", strconv.FormatInt(at.Unix(), 10))
}

// CreateChannel returns the options for a kind 9007 event.
func CreateChannel(opts ...nostrtest.Option) []nostrtest.Option {
	return append([]nostrtest.Option{nostrtest.Kind(9007)}, opts...)
}

// Deletion returns the options for a kind 5 event.
func Deletion(targets ...nostrtest.Option) []nostrtest.Option {
	return append([]nostrtest.Option{nostrtest.Kind(5), nostrtest.CreatedAt(nostrtest.Epoch)}, targets...)
}

// ValidatedEvent calls ValidatedEventIn for the default community.
func (f *Fixture) ValidatedEvent(author string, opts ...nostrtest.Option) *policy.ValidatedEvent {
	f.T.Helper()
	return f.ValidatedEventIn(f.Community, author, opts...)
}

// ValidatedEventIn signs an event and checks it as of nostrtest.Epoch, without size or clock skew
// limits.
func (f *Fixture) ValidatedEventIn(
	community tenant.ID, author string, opts ...nostrtest.Option,
) *policy.ValidatedEvent {
	f.T.Helper()
	ev := nostrtest.Event(f.T, author, opts...)
	ve, v := policy.Check(policy.Submission{
		Community: community, Raw: nostrtest.Raw(ev), Principal: []nostr.PubKey{nostrtest.PubKey(author)},
	}, ev, policy.Limits{Commands: f.Commands}, time.Unix(nostrtest.Epoch, 0))
	require.True(f.T, v.Accepted(), v.Message)
	return ve
}

// Command signs and checks an event created now, as unstored commands require.
func (f *Fixture) Command(
	community tenant.ID, author string, kind nostr.Kind, opts ...nostrtest.Option,
) *policy.ValidatedEvent {
	f.T.Helper()
	now := time.Now()
	ev := nostrtest.Event(f.T, author,
		append([]nostrtest.Option{nostrtest.Kind(kind), nostrtest.CreatedAt(now.Unix())}, opts...)...)
	ve, v := policy.Check(policy.Submission{
		Community: community, Raw: nostrtest.Raw(ev), Principal: []nostr.PubKey{ev.PubKey},
	}, ev, policy.Limits{Commands: f.Commands}, now)
	require.True(f.T, v.Accepted(), v.Message)
	return ve
}

// Send commits a unique event that is created now, and returns its verdict. The event is in
// channel h of the default community, or in none if h is empty.
func (f *Fixture) Send(author string, kind nostr.Kind, h string, opts ...nostrtest.Option) policy.Verdict {
	f.T.Helper()
	return f.Submit(f.unique(author, kind, h, opts))
}

// MustSend is like Send, but requires that the event is accepted, and returns it.
func (f *Fixture) MustSend(author string, kind nostr.Kind, h string, opts ...nostrtest.Option) *nostr.Event {
	f.T.Helper()
	c := f.unique(author, kind, h, opts)
	v := f.Submit(c)
	require.True(f.T, v.Accepted(), v.Message)
	return c.Event
}

func (f *Fixture) unique(author string, kind nostr.Kind, h string, opts []nostrtest.Option) *policy.ValidatedEvent {
	f.T.Helper()
	opts = append(opts, nostrtest.Tag("request", rand.Text()))
	if h != "" {
		opts = append(opts, nostrtest.Channel(h))
	}
	return f.Command(f.Community, author, kind, opts...)
}

// Chat returns a kind 9 message in channel h.
func (f *Fixture) Chat(author, h, content string, opts ...nostrtest.Option) *policy.ValidatedEvent {
	f.T.Helper()
	return f.ValidatedEvent(author, append([]nostrtest.Option{
		nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content(content),
	}, opts...)...)
}

// Commit commits a batch and returns its verdicts and what it published.
func (f *Fixture) Commit(batch ...*policy.ValidatedEvent) ([]policy.Verdict, events.Published) {
	f.T.Helper()
	result, err := f.Events.Commit(f.T.Context(), batch)
	require.NoError(f.T, err)
	require.Len(f.T, result.Verdicts, len(batch))
	return result.Verdicts, result.Published
}

// Execute commits one event and returns its verdict and what it published.
func (f *Fixture) Execute(ve *policy.ValidatedEvent) (policy.Verdict, events.Published) {
	f.T.Helper()
	verdicts, published := f.Commit(ve)
	return verdicts[0], published
}

// Submit commits one event and returns its verdict.
func (f *Fixture) Submit(ve *policy.ValidatedEvent) policy.Verdict {
	f.T.Helper()
	verdicts, _ := f.Commit(ve)
	return verdicts[0]
}

// MustAccept commits each event separately and requires the zero Verdict.
func (f *Fixture) MustAccept(batch ...*policy.ValidatedEvent) {
	f.T.Helper()
	for _, c := range batch {
		require.Equal(f.T, policy.Verdict{}, f.Submit(c))
	}
}
