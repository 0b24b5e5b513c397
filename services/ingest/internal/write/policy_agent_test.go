package write_test

import (
	"encoding/base64"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// encrypted returns content in the form of an n-byte NIP-44 payload.
func encrypted(n int) nostrtest.Option {
	return nostrtest.Content(base64.StdEncoding.EncodeToString(append([]byte{2}, make([]byte, n-1)...)))
}

// keyTag returns a tag that holds a user's public key.
// checkAsBot runs Check on an event by "bot". The message is empty if the event is accepted.
func checkAsBot(t *testing.T, k nostr.Kind, opts ...nostrtest.Option) (*policy.ValidatedEvent, string) {
	t.Helper()
	ve, v := policy.Check(submission("bot"), nostrtest.Event(t, "bot", append(opts, nostrtest.Kind(k))...), limits, now)
	return ve, v.Message
}

func TestCheck_ParsesFramesAndMetrics(t *testing.T) {
	bot, alice := nostrtest.PubKey("bot"), nostrtest.PubKey("alice")
	frame, p, agent := nostrtest.Tag("frame", "telemetry"), keyTag("p", "alice"), keyTag("agent", "bot")
	const wrong = "observer frame is not authorized for this agent owner"
	for name, c := range map[string]struct {
		opts []nostrtest.Option
		want *policy.AgentLink
		msg  string
	}{
		"telemetry": {
			[]nostrtest.Option{p, agent, frame}, &policy.AgentLink{Agent: bot, Owner: alice, Frame: true}, "",
		},
		"control": {
			[]nostrtest.Option{p, keyTag("agent", "alice"), nostrtest.Tag("frame", "control")},
			&policy.AgentLink{Agent: alice, Owner: bot, Frame: true}, "",
		},
		"unknown type": {
			[]nostrtest.Option{p, agent, nostrtest.Tag("frame", "song")},
			&policy.AgentLink{Agent: bot, Owner: alice, Frame: true, Drop: true}, "",
		},
		"unknown type sent to an agent": {
			[]nostrtest.Option{p, keyTag("agent", "alice"), nostrtest.Tag("frame", "song")},
			&policy.AgentLink{Agent: alice, Owner: bot, Frame: true, Drop: true}, "",
		},
		"telemetry for another agent": {[]nostrtest.Option{p, keyTag("agent", "carol"), frame}, nil, wrong},
		"telemetry to self":           {[]nostrtest.Option{keyTag("p", "bot"), agent, frame}, nil, wrong},
		"control sent to the wrong agent": {
			[]nostrtest.Option{p, keyTag("agent", "carol"), nostrtest.Tag("frame", "control")}, nil, wrong,
		},
		"control of self": {
			[]nostrtest.Option{keyTag("p", "bot"), agent, nostrtest.Tag("frame", "control")}, nil, wrong,
		},
		"without an agent": {
			[]nostrtest.Option{p, frame}, nil, "observer frame must have exactly one agent tag, with a public key",
		},
		"two agents": {
			[]nostrtest.Option{p, agent, agent, frame}, nil, "observer frame must have exactly one agent tag, with a public key",
		},
		"no frame tag": {[]nostrtest.Option{p, agent}, nil, "observer frame must have exactly one frame tag"},
		"two frame tags": {
			[]nostrtest.Option{p, agent, frame, frame}, nil, "observer frame must have exactly one frame tag",
		},
		"two recipients": {
			[]nostrtest.Option{p, keyTag("p", "carol"), agent, frame},
			nil,
			"kind:24200 must have exactly one p tag, with a public key",
		},
		"old": {
			[]nostrtest.Option{p, agent, frame, nostrtest.CreatedAt(nostrtest.Epoch - 301)},
			nil,
			"observer frame timestamp outside ±5 minute freshness window",
		},
		"early": {
			[]nostrtest.Option{p, agent, frame, nostrtest.CreatedAt(nostrtest.Epoch + 301)},
			nil,
			"observer frame timestamp outside ±5 minute freshness window",
		},
	} {
		got, msg := checkAsBot(t, nostr.KindAgentFrame, append(c.opts, encrypted(200))...)
		require.Equal(t, c.msg, msg, name)
		if c.want != nil {
			require.Equal(t, c.want, got.AgentLink, name)
			require.Equal(t, c.want.Drop, got.IsDropped(), name)
		}
	}
	_, msg := checkAsBot(t, nostr.KindAgentFrame, p, agent, frame)
	require.Equal(t, "kind:24200 content must be encrypted (NIP-44)", msg)

	got, msg := checkAsBot(t, nostr.KindTurnMetric, p, agent, encrypted(200))
	require.Empty(t, msg)
	require.Equal(t, &policy.AgentLink{Agent: bot, Owner: alice}, got.AgentLink)
	for want, opts := range map[string][]nostrtest.Option{
		"agent-turn-metric must have exactly one agent tag, with its author's key": {
			p, keyTag("agent", "carol"), encrypted(200),
		},
		"agent-turn-metric must not have an h tag": {
			p, agent, nostrtest.Channel("c"), encrypted(200),
		},
		"kind:44200 must have exactly one p tag, with a public key": {agent, encrypted(200)},
		"kind:44200 content must be encrypted (NIP-44)":             {p, agent},
	} {
		_, msg := checkAsBot(t, nostr.KindTurnMetric, opts...)
		require.Equal(t, want, msg)
	}
}

func TestCheck_ParsesJobs(t *testing.T) {
	c, msg := checkAsBot(t, nostr.KindJobRequest, keyTag("p", "alice"))
	require.Empty(t, msg)
	require.Nil(t, c.Reference)
	for _, opts := range [][]nostrtest.Option{
		nil, {keyTag("p", "alice"), keyTag("p", "carol")}, {nostrtest.Tag("p", "alice")},
	} {
		_, msg = checkAsBot(t, nostr.KindJobRequest, opts...)
		require.Equal(t, "a job request must have exactly one p tag, with the key of an agent", msg)
	}
	_, msg = checkAsBot(t, nostr.KindJobRequest, keyTag("p", "bot"))
	require.Equal(t, "a job request cannot name its author as the agent", msg)
	for k := nostr.KindJobAccepted; k <= nostr.KindJobError; k++ {
		_, msg = checkAsBot(t, k)
		require.Equal(t, "a job update must reference its request via e tag", msg)
		c, msg = checkAsBot(t, k, nostrtest.Tag("e", nostr.ID{1}.String()))
		require.Empty(t, msg)
		require.True(t, c.NeedsRelation())
	}
}

func TestCheck_AgentProfile(t *testing.T) {
	for content, want := range map[string]string{
		`{}`: "", `{"channel_add_policy":"nobody"}`: "", `{"channel_add_policy":"owner_only","x":1}`: "",
		`{`:                                "kind:10100 content must be valid JSON",
		`{"channel_add_policy":"friends"}`: "channel_add_policy must be anyone, owner_only or nobody",
	} {
		_, v := policy.Check(submission("alice"),
			nostrtest.Event(t, "alice", nostrtest.Kind(10100), nostrtest.Content(content)), limits, now)
		require.Equal(t, want, v.Message, content)
	}
}
