package operator

import (
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// replay loses the database, and returns the relay that has restored it and repeated the journal's acts.
func (s *journalSite) replay() *journalSite {
	next := s.lose()
	next.mustRestore(JournalFlags{Journal: answerApply})
	next.serve()
	next.awaitReplay()
	require.Eventually(s, func() bool { return next.reads(next.as("alice")) }, time.Minute, 200*time.Millisecond)
	return next
}

// hostAgent gives alice a hosted agent. This relay has no escrow secret, with which it could create one.
func (s *journalSite) hostAgent(settings api.AgentSettings) {
	agent := nostrtest.PubKey(settings.Name)
	owner := nostrtest.PubKey("alice")
	_, err := s.db.Exec(s.Context(), `WITH attested AS (
    INSERT INTO ingest.agents (community_id, pubkey, owner)
    SELECT community_id, $1, $2 FROM ingest.community_hosts WHERE host = $3 RETURNING community_id)
INSERT INTO ingest.hosted_agents (community_id, pubkey, sealed_key, name, anyone, prompters, daily_tokens, profile_at)
SELECT community_id, $1, 'sealed', $4, false, '{}', 0, 1 FROM attested`, agent[:], owner[:], teamHost, settings.Name)
	require.NoError(s, err)
	s.configureAgent(settings)
}

func (s *journalSite) configureAgent(settings api.AgentSettings) {
	update := api.AgentUpdate{Agent: nostrtest.PubKey(settings.Name), AgentSettings: settings}
	_, err := api.UpdateAgent.Call(s.Context(), s.as("alice"), update)
	require.NoError(s, err)
}

// promptable returns the names of the agents that a user may prompt.
func (s *journalSite) promptable(user string) (names []string) {
	list, err := api.ListAgents.Call(s.Context(), s.as(user), api.AgentQuery{})
	require.NoError(s, err)
	for _, agent := range list.Agents {
		names = append(names, agent.Name)
	}
	return names
}

func TestRestore_KeepsFormerPromptersFromAgents(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	both := []nostr.PubKey{nostrtest.PubKey("bob"), nostrtest.PubKey("carol")}
	s.hostAgent(api.AgentSettings{Name: "listed", Prompters: both})
	s.hostAgent(api.AgentSettings{Name: "shared", Anyone: true, Prompters: both[1:]})
	s.hostAgent(api.AgentSettings{Name: "reopened", Anyone: true})
	require.Len(t, s.promptable("bob"), 3)
	s.backUp()

	s.configureAgent(api.AgentSettings{Name: "listed", Prompters: both[1:]})
	s.configureAgent(api.AgentSettings{Name: "shared", Prompters: both[1:]})
	s.configureAgent(api.AgentSettings{Name: "reopened"})
	s.configureAgent(api.AgentSettings{Name: "reopened", Anyone: true})

	next := s.replay()
	require.Equal(t, []string{"reopened"}, next.promptable("bob"))
	require.Equal(t, []string{"listed", "shared", "reopened"}, next.promptable("carol"))
}

func TestRestore_StopsTheWorkflowsThatWereStoppedOrChanged(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	ctx := t.Context()
	alice := s.as("alice")
	const say = "steps: [{id: a, action: send_message, text: hello}]\n"
	const off = say + "enabled: false\n"
	ids := map[string]uuid.UUID{}
	apply := func(name, rest string) {
		applied, err := alice.ApplyWorkflow(ctx, "plans", "name: "+name+"\ntrigger: {on: manual}\n"+rest, sdk.ApplyOptions{})
		require.NoError(t, err, name)
		ids[name] = applied.ID
	}
	secret := func(name string) api.SecretRef { return api.SecretRef{Workflow: ids[name], Name: "KEY"} }
	setSecret := func(name, value string) {
		in := api.SecretValue{SecretRef: secret(name), Origin: "http://127.0.0.1", Value: value}
		_, err := api.SetSecret.Call(ctx, alice, in)
		require.NoError(t, err, name)
	}
	for _, name := range []string{"paused", "resumed", "disabled", "enabled", "replaced", "deleted", "untouched"} {
		apply(name, say)
		setSecret(name, "old")
	}
	// YAML has many spellings of an action. Outgoing webhooks are off, so nothing is called.
	apply("edited", `steps: [{id: a, action: "call_\x77ebhook", url: "http://127.0.0.1/"}]`)
	s.backUp()

	apply("edited", say)
	apply("paused", off)
	apply("resumed", off)
	apply("resumed", say)
	for _, name := range []string{"disabled", "enabled"} {
		_, err := api.DisableWorkflow.Call(ctx, alice, api.WorkflowRef{ID: ids[name]})
		require.NoError(t, err)
	}
	_, err := api.EnableWorkflow.Call(ctx, alice, api.WorkflowRef{ID: ids["enabled"]})
	require.NoError(t, err)
	setSecret("replaced", "new")
	_, err = api.DeleteSecret.Call(ctx, alice, secret("deleted"))
	require.NoError(t, err)

	alice = s.replay().as("alice")
	var running []string
	for name, id := range ids {
		if _, err := alice.TriggerWorkflow(ctx, id, "{}"); err != nil {
			require.ErrorContains(t, err, "workflow is disabled", name)
			continue
		}
		running = append(running, name)
	}
	require.ElementsMatch(t, []string{"resumed", "enabled", "untouched"}, running)
}

// announce publishes alice's announcement of a repository. It replaces the one whose version is lower.
func (s *journalSite) announce(name string, version int64, channel string, rules ...[]string) {
	opts := []nostrtest.Option{
		nostrtest.Kind(nostr.KindGitRepository), nostrtest.CreatedAt(time.Now().Unix() + version),
		nostrtest.Tag("d", name), nostrtest.Tag("buzz-channel", channel),
	}
	for _, rule := range rules {
		opts = append(opts, nostrtest.Tag(append([]string{gitrepo.ProtectTag}, rule...)...))
	}
	_, err := s.as("alice").Publish(s.Context(), nostrtest.Event(s.T, "alice", opts...))
	require.NoError(s, err)
}

// clonable returns those of alice's repositories that a user can read.
func (s *journalSite) clonable(user string, names ...string) (found []string) {
	for _, name := range names {
		ref := api.RepositoryRef{Owner: nostrtest.PubKey("alice"), Name: name}
		if _, err := api.GetRepository.Call(s.Context(), s.as(user), ref); err != nil {
			require.ErrorIs(s, err, sdk.ErrNotFound, name)
			continue
		}
		found = append(found, name)
	}
	return found
}

func TestRestore_TakesMovedRepositoriesFromTheirFormerReaders(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	later := nostrtest.Channel("later")
	s.publish("alice", nostr.KindCreateChannel, nostrtest.Channel("vault"), nostrtest.Tag("private"))
	s.publish("alice", nostr.KindCreateChannel, later, nostrtest.Tag("name", "later"))
	names := []string{"hidden", "hidden-later", "returned"}
	for _, name := range names {
		s.announce(name, 0, "plans")
	}
	require.Equal(t, names, s.clonable("bob", names...))
	s.backUp()

	s.announce("hidden", 1, "vault")
	s.announce("hidden-later", 1, "later")
	s.publish("alice", nostr.KindEditMetadata, later, nostrtest.Tag("visibility", "private"))
	s.announce("returned", 1, "vault")
	s.announce("returned", 2, "plans")

	require.Equal(t, []string{"returned"}, s.replay().clonable("bob", names...))
}

func TestRestore_KeepsBranchRules(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	const main, release, draft = "refs/heads/main", "refs/heads/release", "refs/heads/draft"
	s.announce("site", 0, "plans", []string{main, "no-delete"})
	s.backUp()

	rules := [][]string{{main, "no-delete"}, {main, "push:admin"}, {release, "require-patch"}, {draft, "push:owner"}}
	s.announce("site", 1, "plans", rules...)
	s.announce("site", 2, "plans", rules[:3]...)

	var restored gitrepo.Rules
	require.NoError(t, s.replay().db.QueryRow(t.Context(), `SELECT rules FROM media.repositories`).Scan(&restored))
	push := func(role gitrepo.Role, ref string) error {
		return restored.Check(role, gitrepo.Update{Ref: ref, Old: "1", New: "2"})
	}
	require.ErrorContains(t, push(gitrepo.Member, main), "requires admin")
	require.NoError(t, push(gitrepo.Admin, main))
	require.ErrorContains(t, push(gitrepo.Owner, release), "require-patch")
	require.NoError(t, push(gitrepo.Member, draft), "that rule was removed again")
}
