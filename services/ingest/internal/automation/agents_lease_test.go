package automation_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
)

// startTurn returns Alice's agent and the first attempt at her prompt in the private channel "hr".
func startTurn(t *testing.T) (agentsFixture, api.Agent, runningTurn) {
	t.Helper()
	f := newAgentsFixture(t)
	f.channel("alice", "hr", "private")
	agent := f.create("alice", api.AgentSettings{Name: "Helper"}, "hr")
	return f, agent, f.ask("alice", agent, "hr")
}

func (r runningTurn) requireEnded() {
	r.f.T.Helper()
	_, err := r.f.Bearer(r.Token)
	require.ErrorIs(r.f.T, err, credential.ErrEnded)
}

// Otherwise one prompt would let a harness read the channel for good.
func TestTurn_EndsDespiteRenewals(t *testing.T) {
	t.Parallel()
	f, agent, turn := startTurn(t)
	for attempt := range 3 {
		if attempt > 0 {
			turn = f.claim(agent)
		}
		turn.setCredential(`created_at = now() - interval '4 hours'`)
		_, err := f.Bearer(turn.Token)
		require.NoError(t, err)
		turn.renew()
		turn.requireEnded()
	}
	f.requireSaid(agent, "hr", "I gave up after 3 attempts")
	require.Empty(t, f.turns("hr"))
}

func TestTurn_OnlyLatestAttemptReplies(t *testing.T) {
	t.Parallel()
	f, agent, first := startTurn(t)
	first.setCredential(`expires_at = now()`)
	require.True(t, first.renew().Stop, "a renewal does not revive a lease")
	first.requireEnded()
	first.finish("too late")

	second := f.claim(agent)
	require.Equal(t, first.Prompt, second.Prompt)
	require.True(t, first.renew().Stop)
	require.False(t, second.renew().Stop)
	second.finish("the answer")
	second.requireEnded()
	f.requireSaid(agent, "hr", "the answer")
	require.Empty(t, f.said("hr", "too late"))
}

func TestTurn_ReleaseQueuesItAgain(t *testing.T) {
	t.Parallel()
	f, agent, first := startTurn(t)
	_, err := api.ReleaseTurn.Call(t.Context(), first.runner, api.TurnRef{Turn: first.ID})
	require.NoError(t, err)
	first.requireEnded()
	require.Equal(t, first.Prompt, f.claim(agent).Prompt)
	turns := f.turns("hr")
	require.Len(t, turns, 1)
	require.Equal(t, 2, turns[0].Attempts)
}

func (r runningTurn) reportReply(text string) {
	r.f.T.Helper()
	progress := api.TurnProgress{Tools: []api.TurnStep{{Title: "Test"}}, Reply: text}
	_, err := api.RenewTurn.Call(r.f.T.Context(), r.runner, api.TurnRenewal{Turn: r.ID, TurnProgress: progress})
	require.NoError(r.f.T, err)
}

func (r runningTurn) stop() {
	r.f.T.Helper()
	_, err := api.StopTurn.Call(r.f.T.Context(), r.f.As("alice"), api.TurnRef{Turn: r.ID})
	require.NoError(r.f.T, err)
	r.requireEnded()
}

func TestStop_PostsAFinishedReply(t *testing.T) {
	t.Parallel()
	f, agent, turn := startTurn(t)
	f.create("alice", api.AgentSettings{Name: "Reviewer"}, "hr")
	reply := strings.Repeat("Fixed <this>.\n", 4000) + "@Reviewer please check."
	turn.reportReply(reply)
	require.Empty(t, f.turns("hr")[0].Reply)
	turn.stop()
	turn.finish(reply)
	require.Len(t, f.said("hr", "Fixed"), 1)
	f.requireSaid(agent, "hr", reply+"\n\nStopped.")
	f.requireSaid(agent, "hr", "Stopped.")
	require.Empty(t, f.turns("hr"), "a stopped turn hands nothing off")
	output, err := api.GetTurnOutput.Call(t.Context(), f.As("alice"), api.TurnRef{Turn: turn.ID})
	require.NoError(t, err)
	require.Empty(t, output.Reply, "an edit must be able to remove the text")
}

func TestStop_WithholdsTheReplyOfATurnThatLostAChannel(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "hr", "private")
	f.channel("alice", "hall", "public")
	agent := f.create("alice", api.AgentSettings{Name: "Helper"}, "hr", "hall")
	turn := f.ask("alice", agent, "hr")
	turn.reportReply("a quote")
	f.MustSend("alice", nostr.KindEditMetadata, "hall", nostrtest.Tag("private"))
	turn.stop()
	f.requireSaid(agent, "hr", "Stopped.")
	require.Empty(t, f.said("hr", "a quote"))
}

func TestStop_WithholdsTheReplyOfAnEarlierAttempt(t *testing.T) {
	t.Parallel()
	f, agent, first := startTurn(t)
	first.reportReply("a quote")
	first.setCredential(`expires_at = now()`)
	f.claim(agent).stop()
	f.requireSaid(agent, "hr", "Stopped.")
	require.Empty(t, f.said("hr", "a quote"))
}
