package commit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestFrameLimiter_LimitsEachAgent(t *testing.T) {
	now := time.Unix(nostrtest.Epoch, 0)
	frames := NewFrameLimiter(2, func() time.Time { return now })
	send := func(community tenant.ID, author, agent string) policy.Verdict {
		return frames.allow(&policy.ValidatedEvent{
			Submission: policy.Submission{Community: community}, Event: &nostr.Event{PubKey: nostrtest.PubKey(author)},
			AgentLink: &policy.AgentLink{Agent: nostrtest.PubKey(agent), Frame: true},
		})
	}
	for range 2 {
		require.Equal(t, policy.Verdict{}, send(1, "bot", "bot"))
	}
	require.Equal(t, policy.TooManyFrames(2), send(1, "bot", "bot"))
	require.Equal(t, "observer frame rate exceeded (2/sec per agent)", policy.TooManyFrames(2).Message)
	require.Equal(t, policy.Verdict{}, send(2, "bot", "bot"), "in another community")
	require.Equal(t, policy.Verdict{}, send(1, "other", "other"))
	require.Equal(t, policy.Verdict{}, send(1, "bob", "bot"), "the owner is exempt")
	require.Equal(t, policy.Verdict{}, frames.allow(&policy.ValidatedEvent{Event: &nostr.Event{}}), "not a frame")
	now = now.Add(time.Second)
	require.Equal(t, policy.Verdict{}, send(1, "bot", "bot"))

	unbounded := NewFrameLimiter(0, time.Now)
	for range 1000 {
		require.Equal(t, policy.Verdict{},
			unbounded.allow(&policy.ValidatedEvent{Event: &nostr.Event{}, AgentLink: &policy.AgentLink{Frame: true}}))
	}
}
