package automation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// newSharedAgent returns Alice's agent in the channel "general", which everyone may prompt. The key "bot" is an
// agent of Bob's.
func newSharedAgent(t *testing.T, dailyTokens int64) (agentsFixture, api.Agent) {
	t.Helper()
	f := newAgentsFixture(t)
	f.channel("alice", "general", "public", "bob", "carol")
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	return f, f.create("alice", api.AgentSettings{Name: "Helper", Anyone: true, DailyTokens: dailyTokens}, "general")
}

// spend reports the turn's tokens so far, and returns whether it must stop.
func (r runningTurn) spend(tokens int64) bool {
	r.f.T.Helper()
	order, err := api.RenewTurn.Call(r.f.T.Context(), r.runner, api.TurnRenewal{Turn: r.ID, Tokens: tokens})
	require.NoError(r.f.T, err)
	return order.Stop
}

// restart gives the turn up, as a harness does when the program kills its container, and claims the next attempt.
func (r runningTurn) restart(agent api.Agent) runningTurn {
	r.f.T.Helper()
	_, err := api.ReleaseTurn.Call(r.f.T.Context(), r.runner, api.TurnRef{Turn: r.ID})
	require.NoError(r.f.T, err)
	return r.f.claim(agent)
}

// Carol has more turns than Bob, and her prompt is the newer. Only his share lets her get the slot.
func TestClaim_CountsAPersonWithTheirAgents(t *testing.T) {
	t.Parallel()
	f, agent := newSharedAgent(t, 0)
	require.Equal(t, nostrtest.PubKey("bob"), f.ask("bob", agent, "general").Person)
	for range 2 {
		turn, err := f.Bearer(f.ask("carol", agent, "general").Token)
		require.NoError(t, err)
		_, err = api.RequestApproval.Call(t.Context(), turn, api.ToolApprovalRequest{Tool: "ls"})
		require.NoError(t, err)
	}
	f.MustSend("bot", nostr.KindChat, "general", mention(agent))
	f.MustSend("carol", nostr.KindChat, "general", mention(agent))
	f.SettleAgents()
	runner, err := f.Bearer(agent.Token)
	require.NoError(t, err)
	claim, err := api.ClaimTurn.Call(t.Context(), runner, api.AgentHost{MaxTurns: 2})
	require.NoError(t, err)
	require.Equal(t, nostrtest.PubKey("carol"), claim.Turn.Asker)

	byBot := f.claim(agent)
	require.Equal(t, nostrtest.PubKey("bot"), byBot.Asker)
	require.Equal(t, nostrtest.PubKey("bob"), byBot.Person)
}

func TestPrompt_QueueCountsAPersonWithTheirAgents(t *testing.T) {
	t.Parallel()
	f, agent := newSharedAgent(t, 0)
	for range 11 {
		f.MustSend("bob", nostr.KindChat, "general", mention(agent))
		f.MustSend("bot", nostr.KindChat, "general", mention(agent))
	}
	require.Len(t, f.turns("general"), 20)
}

func TestVanish_DeletesTheTurnsThatCountTowardThePerson(t *testing.T) {
	t.Parallel()
	f, agent := newSharedAgent(t, 0)
	f.ask("bot", agent, "general").finish("done")
	f.ask("carol", agent, "general").finish("done")
	f.Set(`{"forbid_vanishing":false}`)
	f.MustSend("bob", nostr.KindVanish, "", nostrtest.Tag("relay", "ALL_RELAYS"))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.turns`))
}

func TestBudget_KeepsAQuarterFromEachPerson(t *testing.T) {
	t.Parallel()
	for name, used := range map[string]int64{"at the share": 350, "far beyond the budget": 50_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, agent := newSharedAgent(t, 1000)
			require.False(t, f.ask("bob", agent, "general").spend(400))
			require.True(t, f.ask("bot", agent, "general").spend(used))
			f.requireSaid(agent, "general", "your share of my token budget")

			alice := f.ask("alice", agent, "general")
			require.False(t, alice.spend(249))
			require.True(t, alice.spend(250))
			f.requireSaid(agent, "general", "I have used up my token budget")

			f.Exec(`UPDATE ingest.hosted_agents SET day = day - 1, shares_day = shares_day - 1 WHERE community_id = $1`)
			require.False(t, f.ask("bob", agent, "general").spend(749))
		})
	}
}

func TestBudget_OfPersonalAgentIsNotDivided(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "general", "public")
	turn := f.ask("alice", f.create("alice", api.AgentSettings{Name: "Helper", DailyTokens: 1000}, "general"), "general")
	require.False(t, turn.spend(999))
	require.True(t, turn.spend(1000))
}

func TestTurn_KeepsItsLimitsAcrossAttempts(t *testing.T) {
	t.Parallel()
	f, agent := newSharedAgent(t, 0)
	turn := f.ask("bob", agent, "general")
	push := func(n int) error {
		return turn.useRemote(&api.RemotePush{
			Repository: "https://git.example/shop", Branch: turn.Branch, Commit: fmt.Sprintf("%040d", n),
		})
	}
	ask := func() error {
		model, err := f.Bearer(turn.Token)
		require.NoError(t, err)
		_, err = api.RequestApproval.Call(t.Context(), model, api.ToolApprovalRequest{Tool: "ls"})
		return err
	}
	for n := range api.MaxRemotePushes - 1 {
		require.NoError(t, push(n))
	}
	require.NoError(t, ask())
	f.Exec(`INSERT INTO ingest.turn_approvals (community_id, ref, agent, prompt, turn, id, expires_at, decision, status)
		SELECT community_id, sha256(int4send(n)), agent, prompt, turn, sha256(int4send(n)), now(), 'denied', 'denied'
		FROM ingest.turn_approvals, generate_series(1, 98) AS n WHERE community_id = $1`)
	_, err := api.RenewTurn.Call(t.Context(), turn.runner, api.TurnRenewal{Turn: turn.ID, WorkedSeconds: 90})
	require.NoError(t, err)

	turn = turn.restart(agent)
	require.EqualValues(t, 90, turn.WorkedSeconds)
	require.NoError(t, push(100))
	require.ErrorContains(t, push(101), "50 times for one prompt")
	require.NoError(t, ask())
	require.ErrorContains(t, ask(), "too many approvals")
}

func TestHandoff_EndsAtTheBudgetOfItsChain(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "general", "public")
	helper := f.create("alice", api.AgentSettings{Name: "Helper"}, "general")
	reviewer := f.create("alice", api.AgentSettings{Name: "Reviewer", DailyTokens: 9_000_000}, "general")
	f.ask("alice", helper, "general").finish("@Reviewer please check.")
	turn := f.claim(reviewer)
	require.False(t, turn.spend(1_999_998))
	require.True(t, turn.spend(2_000_000))
	f.requireSaid(reviewer, "general", "token budget for handoffs")
}
