package automation_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func (r runningTurn) useRemote(push *api.RemotePush) error {
	use := api.RemoteUse{Turn: r.ID, Fingerprint: r.Fingerprint, Push: push}
	_, err := api.UseRemote.Call(r.f.T.Context(), r.runner, use)
	return err
}

func TestFingerprint_ChangesOnlyWhenItsChannelWidens(t *testing.T) {
	t.Parallel()
	for steps, widens := range map[string]bool{
		"private public":           true,
		"private public private":   true,
		"private public+closed":    true,
		"closed open":              true,
		"closed community":         true,
		"public community private": true,
		"private community":        false,
		"public private":           false,
		"public closed":            false,
	} {
		t.Run(steps, func(t *testing.T) {
			t.Parallel()
			f := newAgentsFixture(t)
			first, changes, _ := strings.Cut(steps, " ")
			f.channel("bob", "shop", first, "alice")
			before := f.create("bob", api.AgentSettings{Name: "Helper"}, "shop").Fingerprints[0]
			for change := range strings.FieldsSeq(changes) {
				if change == "community" {
					_, err := f.UpdateSettings(f.Community, api.Settings{Access: new(api.AccessOpen)})
					require.NoError(t, err)
					continue
				}
				var flags []nostrtest.Option
				for flag := range strings.SplitSeq(change, "+") {
					flags = append(flags, nostrtest.Tag(flag))
				}
				f.MustSend("bob", nostr.KindEditMetadata, "shop", flags...)
			}
			list, err := api.ListAgents.Call(t.Context(), f.As("bob"), api.AgentQuery{})
			require.NoError(t, err)
			after := list.Agents[0].Fingerprints[0]
			require.Equal(t, widens, before != after)
			require.Equal(t, before[:16], after[:16])
		})
	}
}

// The owners of running harnesses have these values in their flags.
func TestFingerprint_MatchesThePreviousRelease(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "shop", "private")
	agent := f.create("alice", api.AgentSettings{Name: "Helper"}, "shop")
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.channels
		WHERE left(encode(sha256(convert_to(h, 'UTF8') || timestamptz_send(created_at)), 'hex'), 32) = $1`,
		agent.Fingerprints[0]))
}

func TestUseRemote_EndsIfTheChannelWidensOrTheBudgetIsSpent(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "shop", "private")
	agent := f.create("alice", api.AgentSettings{Name: "Helper"}, "shop")
	cloned := f.ask("alice", agent, "shop")
	other := f.ask("alice", agent, "shop")
	require.NoError(t, cloned.useRemote(nil))
	f.MustSend("alice", nostr.KindEditMetadata, "shop", nostrtest.Tag("public"))

	cloned.finish("the source")
	require.Empty(t, f.said("shop", "the source"))
	f.requireSaid(agent, "shop", "access to a channel changed")
	require.Equal(t, fault.Restricted, fault.ReasonOf(other.useRemote(nil)))
	require.False(t, other.renew().Stop, "a turn that has no remote continues")

	// Another turn spends the asker's share before this one's next renewal.
	f.channel("alice", "lab", "private", "bob")
	shared := f.create("alice", api.AgentSettings{Name: "Shared", Anyone: true, DailyTokens: 1000}, "lab")
	idle := f.ask("bob", shared, "lab")
	require.NoError(t, idle.useRemote(nil))
	f.ask("bob", shared, "lab").spend(5000)
	require.ErrorContains(t, idle.useRemote(nil), "may no longer use")
}

func TestUseRemote_AuditsAPushWithItsAsker(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "shop", "private", "bob")
	turn := f.ask("bob", f.create("alice", api.AgentSettings{Name: "Helper", Anyone: true}, "shop"), "shop")
	push := api.RemotePush{Repository: "https://git.example/shop", Branch: turn.Branch, Commit: strings.Repeat("1", 40)}
	require.NoError(t, turn.useRemote(&push))
	f.MustSend("alice", nostr.KindRemoveUser, "shop", storetest.P("bob"))
	require.True(t, turn.renew().Stop)
	require.Error(t, turn.useRemote(&push))
	push.Accepted = true
	require.NoError(t, turn.useRemote(&push), "ending a turn must not hide its push")

	var actions []string
	for _, r := range f.AuditRecords() {
		if r.GetObjectId() == push.Repository {
			actions = append(actions, r.GetAction())
			require.Equal(t, "shop", r.GetChannel())
			require.Subset(t, r.GetDetails(), map[string]string{
				"on_behalf_of": nostrtest.PubKey("bob").String(), "ref": "refs/heads/" + turn.Branch, "new": push.Commit,
			})
		}
	}
	require.Equal(t, []string{"repository.push_started", "repository.pushed"}, actions)
}

// The audit log names the asker, so the agent's owner must not be able to add to it after her turn.
func TestUseRemote_RefusesAPushThatTheTurnDidNotStart(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "shop", "private", "bob")
	turn := f.ask("alice", f.create("bob", api.AgentSettings{Name: "Helper", Anyone: true}, "shop"), "shop")
	started := api.RemotePush{Repository: "https://git.example/shop", Branch: turn.Branch, Commit: strings.Repeat("1", 40)}
	toMain := started
	toMain.Branch = "main"
	require.ErrorContains(t, turn.useRemote(&toMain), "only its thread's branch")
	require.NoError(t, turn.useRemote(&started))
	turn.finish("hello")

	started.Accepted = true
	for _, forge := range []func(*api.RemotePush){
		func(p *api.RemotePush) { p.Repository += "-secrets" },
		func(p *api.RemotePush) { p.Branch = "main" },
		func(p *api.RemotePush) { p.Commit = strings.Repeat("2", 40) },
	} {
		forged := started
		forge(&forged)
		require.Equal(t, fault.Restricted, fault.ReasonOf(turn.useRemote(&forged)), forged)
	}
	require.NoError(t, turn.useRemote(&started))
	require.Equal(t, fault.Restricted, fault.ReasonOf(turn.useRemote(&started)), "a push is recorded once")
}
