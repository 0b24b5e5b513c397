package automation_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// converse returns a turn in Alice's conversation with her agent, and the conversation's ID. The agent is also in
// the channel "lure".
func converse(t *testing.T) (f agentsFixture, agent api.Agent, turn runningTurn, h string) {
	t.Helper()
	f = newAgentsFixture(t)
	f.channel("alice", "lure", "public")
	agent = f.create("alice", api.AgentSettings{Name: "Helper"}, "lure")
	f.MustSend("alice", nostr.KindOpenConversation, "", mention(agent))
	require.NoError(t, f.Admin.QueryRow(t.Context(), `SELECT h FROM ingest.channels WHERE type = 'dm'`).Scan(&h))
	return f, agent, f.ask("alice", agent, h), h
}

// write submits a message with the turn's credential.
func (r runningTurn) write(agent api.Agent, h, text string, tags ...nostr.Tag) error {
	ev := &nostr.Event{
		PubKey: agent.PubKey, Kind: nostr.KindChat, CreatedAt: time.Now().Unix(), Content: text,
		Tags: append(nostr.Tags{{"h", h}}, tags...),
	}
	_, err := r.f.Agents.Write(r.f.T.Context(), r.f.Community, r.ID, ev, nil)
	return err
}

// reuseID gives the ID h to the channel "lure" while write waits for the community lock, and returns write's error.
func (f agentsFixture) reuseID(h string, write func() error) error {
	release := f.HoldLock(f.Community)
	done := make(chan error, 1)
	go func() { done <- write() }()
	f.AwaitWaiters(1)
	f.Exec(`UPDATE ingest.channels SET h = 'former' WHERE community_id = $1 AND h = $2`, h)
	f.Exec(`UPDATE ingest.channels SET h = $2 WHERE community_id = $1 AND h = 'lure'`, h)
	release()
	return <-done
}

func TestWrite_NeverReachesAChannelThatReusesTheID(t *testing.T) {
	t.Parallel()
	f, agent, turn, h := converse(t)
	require.NoError(t, turn.write(agent, h, "hello"))
	err := f.reuseID(h, func() error { return turn.write(agent, h, "a secret") })
	require.ErrorContains(t, err, "only in its own thread")
	require.Empty(t, f.said(h, "a secret"))
}

func TestNotice_NeverReachesAChannelThatReusesTheID(t *testing.T) {
	t.Parallel()
	f, _, _, h := converse(t)
	f.SettleAgents()
	f.Exec(`UPDATE ingest.turns SET state = 'ending', notice = 'stopped' WHERE community_id = $1`)
	require.NoError(t, f.reuseID(h, func() error {
		_, err := f.Agents.Work(t.Context())
		return err
	}))
	require.Empty(t, f.said(h, "Stopped."))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.turns WHERE state = 'ended'`))
}

func TestWrite_GetsTheChecksOfAnyEvent(t *testing.T) {
	t.Parallel()
	f, agent, turn, h := converse(t)
	require.ErrorContains(t, turn.write(agent, h, "forged", nostr.Tag{kind.WebhookTag, "CI"}), "only the relay may set")
	tags := slices.Repeat([]nostr.Tag{{"t", "a"}}, wire.DefaultLimits().Tags)
	require.ErrorContains(t, turn.write(agent, h, "unreadable", tags...), "tags")

	result := api.TurnResult{Turn: turn.ID, Text: "the answer", Attachments: [][]string{{"imeta", "junk"}}}
	_, err := api.FinishTurn.Call(t.Context(), turn.runner, result)
	require.NoError(t, err)
	f.requireSaid(agent, h, "The relay rejected my reply.")
}

func TestApproval_IsDeniedIfTheAskerHasLostAccess(t *testing.T) {
	t.Parallel()
	f, agent := newSharedAgent(t, 0)
	require.ErrorContains(t, f.ask("bob", agent, "general").write(agent, "general", "held"), "must approve it")
	f.Exec(`UPDATE ingest.turn_approvals SET decision = 'granted' WHERE community_id = $1`)
	f.Exec(`UPDATE ingest.hosted_agents SET anyone = false WHERE community_id = $1`)
	require.Empty(t, f.said("general", "held"))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.turn_approvals
WHERE status = 'denied' AND result LIKE '%may no longer prompt%'`))
}

func TestApproval_RefusesOtherCallersAndUnknownNames(t *testing.T) {
	t.Parallel()
	f, _, turn := startTurn(t)
	model, err := f.Bearer(turn.Token)
	require.NoError(t, err)
	_, err = api.RequestPushApproval.Call(t.Context(), turn.runner, api.PushApprovalRequest{Repository: "site"})
	require.ErrorContains(t, err, "requires a turn's credential")
	_, err = api.RequestPushApproval.Call(t.Context(), model, api.PushApprovalRequest{Repository: "\x00"})
	require.ErrorContains(t, err, "repository not found")
	_, err = api.AwaitApproval.Call(t.Context(), model, api.TurnApprovalRef{ID: turn.Prompt.String()})
	require.ErrorContains(t, err, "approval not found")
}

func TestAgents_RefuseChangesToUnknownAndTimedOutAgents(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	_, err := api.RevokeAgent.Call(t.Context(), f.As("alice"), api.AgentRef{Agent: nostrtest.PubKey("bob")})
	require.ErrorContains(t, err, "agent not found")

	agent := f.create("bob", api.AgentSettings{Name: "Helper"})
	until := time.Now().Add(time.Hour)
	f.MustSend("alice", nostr.KindTimeout, "", mention(agent), storetest.Expiration(until))
	_, err = api.ReplaceAgentToken.Call(t.Context(), f.As("bob"), api.AgentRef{Agent: agent.PubKey})
	require.ErrorContains(t, err, policy.TimedOut(until.Unix()).Message)
}

func TestClaim_EndsATurnThatMustNotRun(t *testing.T) {
	t.Parallel()
	for notice, spoil := range map[string]func(agentsFixture, api.Agent){
		"abandoned": func(f agentsFixture, _ api.Agent) {
			f.Exec(`UPDATE ingest.turns SET attempts = 3 WHERE community_id = $1
AND channel_id = (SELECT id FROM ingest.channels WHERE h = 'hr')`)
		},
		"left_channel": func(f agentsFixture, agent api.Agent) {
			f.MustSend("alice", nostr.KindRemoveUser, "hr", mention(agent))
		},
	} {
		t.Run(notice, func(t *testing.T) {
			t.Parallel()
			f := newAgentsFixture(t)
			f.channel("alice", "hr", "private")
			f.channel("alice", "hall", "public")
			agent := f.create("alice", api.AgentSettings{Name: "Helper"}, "hr", "hall")
			f.MustSend("alice", nostr.KindChat, "hr", mention(agent))
			f.SettleAgents()
			later := f.MustSend("alice", nostr.KindChat, "hall", mention(agent))
			f.SettleAgents()
			spoil(f, agent)

			runner, err := f.Bearer(agent.Token)
			require.NoError(t, err)
			claim, err := api.ClaimTurn.Call(t.Context(), runner, api.AgentHost{})
			require.NoError(t, err)
			require.Equal(t, later.ID, claim.Turn.Prompt)
			require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.turns WHERE notice = $1`, notice))
		})
	}
}

func TestPrompt_GetsALimitedNumberOfRefusals(t *testing.T) {
	t.Parallel()
	const limit = 5
	f := newAgentsFixture(t)
	f.channel("alice", "general", "public")
	agent := f.create("alice", api.AgentSettings{Name: "Helper"}, "general")
	root := f.MustSend("carol", nostr.KindChat, "general", mention(agent))
	f.MustSend("carol", nostr.KindChat, "general", mention(agent), nostrtest.Tag(nostr.ReplyTag(root.ID.String())...))
	require.Len(t, f.said("general", "not allowed"), 1, "a thread is told once")
	for range limit + 1 {
		f.MustSend("bob", nostr.KindChat, "general", mention(agent))
	}
	require.Len(t, f.said("general", "not allowed"), 1+limit)
}

func TestHandoff_WaitsOnlyOncePerChain(t *testing.T) {
	t.Parallel()
	f, agent, turn := startTurn(t)
	f.create("alice", api.AgentSettings{Name: "Reviewer"}, "hr")
	for _, text := range []string{"@Reviewer look", "@Reviewer look again"} {
		require.NoError(t, turn.write(agent, "hr", text, nostr.ReplyTag(turn.Prompt.String())))
	}
	require.Len(t, f.turns("hr"), 2)
}

func TestPrompt_OfRevokedWorkflowIsIgnored(t *testing.T) {
	t.Parallel()
	const id = "7b0c1f0e-52c6-4f0b-9d0a-0d5c6f1f8a11"
	f, agent := newSharedAgent(t, 0)
	f.MustSend("bob", nostr.KindWorkflow, "general", nostrtest.Tag("d", id), nostrtest.Content(
		"{name: w, trigger: {on: manual}, steps: [{id: a, action: send_message, text: hi}]}"))
	_, err := f.Admin.Exec(t.Context(), `INSERT INTO ingest.relay_keys VALUES ($1, 'retired')`, storetest.Key("relay"))
	require.NoError(t, err)
	bob := nostrtest.PubKey("bob")
	post := func(run string) {
		ev := nostrtest.Event(t, "relay", nostrtest.Kind(nostr.KindChat), nostrtest.Channel("general"),
			nostrtest.CreatedAt(time.Now().Unix()), nostrtest.Content("hi"),
			nostrtest.Tag(kind.WorkflowTag, id, run, "a", "0"), nostrtest.Tag(kind.PromptTag, agent.PubKey.String()))
		ve, v := policy.Check(policy.Submission{
			Community: f.Community, Raw: nostrtest.Raw(ev), Principal: []nostr.PubKey{ev.PubKey}, RelaySigned: true,
			OnBehalfOf: bob, Origin: origin.New(origin.Step{Means: origin.Workflow, Credential: id, Person: bob}),
		}, ev, policy.Limits{}, time.Now())
		require.Zero(t, v)
		f.MustAccept(ve)
	}
	post("first")
	require.Len(t, f.turns("general"), 1)
	f.Exec(`UPDATE workflow.definitions SET made_by = 'a revoked session' WHERE community_id = $1`)
	post("second")
	require.Len(t, f.turns("general"), 1)
}
