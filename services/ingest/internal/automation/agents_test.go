package automation_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// agentsFixture is a closed community with the owner Alice, the admin "admin" and the members Bob
// and Carol. A test acts as the harness of its hosted agents.
type agentsFixture struct{ *storetest.Fixture }

// runningTurn is a claimed turn. Its lease lasts until the test changes it.
type runningTurn struct {
	*api.Turn
	f      agentsFixture
	runner api.Client
}

func newAgentsFixture(t *testing.T) agentsFixture {
	t.Helper()
	f := agentsFixture{storetest.New(t).WithKey()}
	f.Community = f.NewClosedCommunity()
	f.PutMember(f.Community, "alice", access.RoleOwner)
	return f
}

func (f agentsFixture) channel(owner, h, visibility string, members ...string) {
	f.T.Helper()
	f.MustSend(owner, nostr.KindCreateChannel, h, nostrtest.Tag("name", h), nostrtest.Tag(visibility))
	for _, name := range members {
		f.MustSend(owner, nostr.KindPutUser, h, storetest.P(name))
	}
}

func (f agentsFixture) create(owner string, settings api.AgentSettings, channels ...string) api.Agent {
	f.T.Helper()
	in := api.AgentRequest{AgentSettings: settings, Channels: channels}
	agent, err := api.CreateAgent.Call(f.T.Context(), f.As(owner), in)
	require.NoError(f.T, err)
	return agent
}

func mention(agent api.Agent) nostrtest.Option { return nostrtest.Tag("p", agent.PubKey.String()) }

// turns returns the unfinished turns in a channel that Alice can read, oldest first.
func (f agentsFixture) turns(h string) []api.TurnStatus {
	f.T.Helper()
	f.SettleAgents()
	list, err := api.ListTurns.Call(f.T.Context(), f.As("alice"), api.TurnQuery{Channel: h})
	require.NoError(f.T, err)
	return list.Turns
}

func (f agentsFixture) claim(agent api.Agent) runningTurn {
	f.T.Helper()
	f.SettleAgents()
	runner, err := f.Bearer(agent.Token)
	require.NoError(f.T, err)
	claim, err := api.ClaimTurn.Call(f.T.Context(), runner, api.AgentHost{})
	require.NoError(f.T, err)
	require.NotNil(f.T, claim.Turn)
	r := runningTurn{Turn: claim.Turn, f: f, runner: runner}
	r.setCredential(`expires_at = now() + '1 day'`)
	return r
}

// ask prompts an agent in a new thread, and claims the turn.
func (f agentsFixture) ask(asker string, agent api.Agent, h string) runningTurn {
	f.T.Helper()
	prompt := f.MustSend(asker, nostr.KindChat, h, mention(agent))
	r := f.claim(agent)
	require.Equal(f.T, prompt.ID, r.Prompt)
	return r
}

// said returns the messages in a channel that contain text, once all notices have been posted.
func (f agentsFixture) said(h, text string) []*nostr.Event {
	f.T.Helper()
	f.SettleAgents()
	return slices.DeleteFunc(f.ChannelEvents(h, nostr.KindChat),
		func(ev *nostr.Event) bool { return !strings.Contains(ev.Content, text) })
}

// requireSaid checks that one message in a channel contains text, and that the agent wrote it.
func (f agentsFixture) requireSaid(agent api.Agent, h, text string) {
	f.T.Helper()
	found := f.said(h, text)
	require.Len(f.T, found, 1, text)
	require.Equal(f.T, agent.PubKey, found[0].PubKey, text)
}

// setCredential applies an SQL assignment to the turn's credential.
func (r runningTurn) setCredential(assignment string) {
	r.f.T.Helper()
	r.f.Exec(`UPDATE ingest.credentials SET `+assignment+` WHERE community_id = $1 AND id = $2`, r.ID)
}

func (r runningTurn) renew() api.TurnOrder {
	r.f.T.Helper()
	order, err := api.RenewTurn.Call(r.f.T.Context(), r.runner, api.TurnRenewal{Turn: r.ID})
	require.NoError(r.f.T, err)
	return order
}

func (r runningTurn) finish(text string) {
	r.f.T.Helper()
	_, err := api.FinishTurn.Call(r.f.T.Context(), r.runner, api.TurnResult{Turn: r.ID, Text: text, OutputTokens: 1})
	require.NoError(r.f.T, err)
}

func TestAgents_OnlyPromptersAddThemToChannels(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	agent := f.create("alice", api.AgentSettings{Name: "Helper", Prompters: []nostr.PubKey{nostrtest.PubKey("carol")}})
	f.channel("bob", "lure", "public", "carol")
	refused := f.Send("bob", nostr.KindPutUser, "lure", mention(agent))
	require.False(t, refused.Accepted())
	require.Contains(t, refused.Message, "may prompt")
	f.MustSend("carol", nostr.KindPutUser, "lure", mention(agent))
}

// Revocation destroys the key, so an admin must not have that power over an owner.
func TestAgents_AdminCannotRevokeThoseOfOwners(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	revoke := func(owner string) error {
		agent := f.create(owner, api.AgentSettings{Name: "Helper of " + owner})
		_, err := api.RevokeAgent.Call(t.Context(), f.As("admin"), api.AgentRef{Agent: agent.PubKey})
		return err
	}
	require.NoError(t, revoke("carol"))
	require.Equal(t, fault.Restricted, fault.ReasonOf(revoke("alice")))
}

func TestAgents_FingerprintNeverPassesToAnotherChannel(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "shop", "open", "bob")
	agent := f.create("alice", api.AgentSettings{Name: "Helper", Anyone: true}, "shop")
	require.Len(t, agent.Fingerprints, 1)
	require.Regexp(t, `^[0-9a-f]{32}$`, agent.Fingerprints[0])
	f.MustSend("alice", nostr.KindEditMetadata, "shop", nostrtest.Tag("name", "store"))
	require.Equal(t, agent.Fingerprints[0], f.ask("bob", agent, "shop").Fingerprint)

	f.MustSend("alice", nostr.KindDeleteChannel, "shop")
	f.EmptyTrash()
	f.channel("bob", "shop", "open")
	f.MustSend("bob", nostr.KindPutUser, "shop", mention(agent))
	require.NotEqual(t, agent.Fingerprints[0], f.ask("bob", agent, "shop").Fingerprint)
}

func TestFinish_SaysWhenAMentionReachesNobody(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "general", "open")
	helper := f.create("alice", api.AgentSettings{Name: "Helper"}, "general")
	f.create("alice", api.AgentSettings{Name: "Scout"})
	f.ask("alice", helper, "general").finish("@Helper is done. @Scout and @Nobody, please review.")
	// An outsider looks like a name that does not exist, because a guest may be reading.
	require.Len(t, f.said("general", "review.\n\n(Not in this channel, or not unique: `@scout`, `@nobody`."), 1)
}

func TestAgents_OnlyTheirOwnerChangesThem(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	settings := api.AgentSettings{Name: "Helper"}
	agent := f.create("bob", settings).PubKey
	update := func(name string) error {
		_, err := api.UpdateAgent.Call(t.Context(), f.As(name), api.AgentUpdate{Agent: agent, AgentSettings: settings})
		return err
	}
	replaceToken := func(name string) error {
		_, err := api.ReplaceAgentToken.Call(t.Context(), f.As(name), api.AgentRef{Agent: agent})
		return err
	}
	for _, change := range []func(string) error{update, replaceToken} {
		require.ErrorContains(t, change("alice"), "agent not found")
		require.NoError(t, change("bob"))
	}
	f.Set(`{"agents":"refuse"}`)
	require.ErrorContains(t, replaceToken("bob"), "does not admit agents")
}

func TestTurn_NeedsAnApproverAndAnAllowedAsker(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("bob", "den", "private", "alice")
	agent := f.create("alice", api.AgentSettings{Name: "Helper", Anyone: true})
	f.MustSend("bob", nostr.KindPutUser, "den", mention(agent))
	turn := f.ask("bob", agent, "den")
	model, err := f.Bearer(turn.Token)
	require.NoError(t, err)
	request := func(client api.Client) error {
		_, err := api.RequestApproval.Call(t.Context(), client, api.ToolApprovalRequest{Tool: "ls"})
		return err
	}
	require.NoError(t, request(model))
	require.ErrorContains(t, request(f.As("bob")), "requires a turn's credential")
	_, err = api.AwaitApproval.Call(t.Context(), f.As("bob"), api.TurnApprovalRef{ID: turn.Prompt.String()})
	require.ErrorContains(t, err, "requires a turn's credential")

	hold := func(size int) error {
		ev := &nostr.Event{
			PubKey: agent.PubKey, Kind: nostr.KindChat, CreatedAt: time.Now().Unix(), Tags: nostr.Tags{{"h", "den"}},
			Content: strings.Repeat("a", size),
		}
		_, err := f.Agents.Write(t.Context(), f.Community, turn.ID, ev, nil)
		return err
	}
	require.ErrorContains(t, hold(64<<10), "too large for an approval")
	require.ErrorContains(t, hold(63<<10), "must approve it")

	require.NoError(t, turn.useRemote(nil))
	f.Exec(`UPDATE ingest.hosted_agents SET anyone = false WHERE community_id = $1`)
	require.Equal(t, fault.Restricted, fault.ReasonOf(turn.useRemote(nil)))
	f.Exec(`UPDATE ingest.hosted_agents SET anyone = true WHERE community_id = $1`)

	f.MustSend("alice", nostr.KindLeaveRequest, "den")
	require.ErrorContains(t, request(model), "cannot read this thread")
}
