package write_test

import (
	"encoding/base64"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// keyTag returns a tag that holds a user's public key.
func keyTag(tag, name string) nostrtest.Option {
	return nostrtest.Tag(tag, nostrtest.PubKey(name).String())
}

// encryptedContent has the form of a NIP-44 payload.
var encryptedContent = nostrtest.Content(base64.StdEncoding.EncodeToString(append([]byte{2}, make([]byte, 200)...)))

func TestTurnMetric_RequiresAttestedOwner(t *testing.T) {
	f := storetest.New(t)
	metric := func(owner, content string) *policy.ValidatedEvent {
		return f.ValidatedEvent("bot", nostrtest.Kind(nostr.KindTurnMetric), keyTag("p", owner), keyTag("agent", "bot"),
			encryptedContent, nostrtest.Tag("n", content))
	}
	rejected := policy.Verdict{Reason: fault.Restricted, Message: "agent-turn-metric is not for the owner of this agent"}
	require.Equal(t, rejected, f.Submit(metric("bob", "1")), "no attestation yet")
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	f.MustAccept(metric("bob", "1"))
	require.Equal(t, rejected, f.Submit(metric("carol", "2")))
}

func TestJob_AuthorizesUpdates(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("hall")
	f.CreateChannel("den", nostrtest.Tag("private"))
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	require.NoError(t, f.Attest(f.Community, "idle", "carol", time.Time{}))
	for _, channel := range []string{"", "hall"} {
		in := func(h string, opts ...nostrtest.Option) []nostrtest.Option {
			if h == "" {
				return opts
			}
			return append(opts, nostrtest.Channel(h))
		}
		request := f.ValidatedEvent("alice", in(channel, nostrtest.Kind(nostr.KindJobRequest), keyTag("p", "bot"))...)
		f.MustAccept(request)
		about := func(author string, kind nostr.Kind, h string) *policy.ValidatedEvent {
			return f.ValidatedEvent(author, in(h, nostrtest.Kind(kind), nostrtest.Tag("e", request.Event.ID.String()))...)
		}
		rejected := policy.Verdict{Reason: fault.Invalid, Message: "job request not found or not accessible"}
		for _, kind := range []nostr.Kind{
			nostr.KindJobAccepted, nostr.KindJobProgress, nostr.KindJobResult, nostr.KindJobError,
		} {
			verdicts, _ := f.Commit(about("bot", kind, channel), about("alice", kind, channel), about("bob", kind, channel),
				about("idle", kind, channel))
			require.Equal(t, []policy.Verdict{{}, rejected, rejected, rejected}, verdicts, "kind %d", kind)
		}
		verdicts, _ := f.Commit(about("alice", nostr.KindJobCancel, channel), about("bob", nostr.KindJobCancel, channel),
			about("bot", nostr.KindJobCancel, channel), about("carol", nostr.KindJobCancel, channel))
		require.Equal(t, []policy.Verdict{{}, {}, rejected, rejected}, verdicts)
		elsewhere := map[string]string{"": "hall", "hall": ""}[channel]
		require.Equal(t, rejected, f.Submit(about("bot", nostr.KindJobProgress, elsewhere)),
			"different channel than the request")
		other := f.ValidatedEvent("alice", in(channel, nostrtest.Content("not a job"), keyTag("p", "bot"))...)
		f.MustAccept(other)
		require.Equal(t, rejected, f.Submit(f.ValidatedEvent("bot",
			in(channel, nostrtest.Kind(nostr.KindJobResult), nostrtest.Tag("e", other.Event.ID.String()))...)))
		require.Equal(t, rejected, f.Submit(f.ValidatedEvent("bot",
			in(channel, nostrtest.Kind(nostr.KindJobResult), nostrtest.Tag("e", nostr.ID{7}.String()))...)))
	}
}
