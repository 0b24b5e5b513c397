package e2e_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// workshop has the open channels dev and general, Alice's agent in both, and her repository site in dev.
// Bob is a member of both channels, and only admins may push main.
type workshop struct {
	hosting
	alice, bob teammate
	agent      api.Agent
	site       api.RepositoryRef
	// local has the branch fix, whose commit is one ahead of main.
	local  gittest.Repo
	commit string
	// token lets Alice push.
	token string
}

func newWorkshop(h hosting) *workshop {
	w := &workshop{hosting: h, alice: h.person("alice"), bob: h.person("bob"), local: gittest.Init(h.t)}
	w.site = api.RepositoryRef{Owner: w.alice.api.PubKey(), Name: "site"}
	h.channel(w.alice, "dev", "public", "bob")
	h.channel(w.alice, "general", "public", "bob")
	w.agent = h.create(w.alice, api.AgentSettings{Name: "Helper", Anyone: true}, "dev", "general")
	w.alice.MustPublish(nostrtest.Kind(nostr.KindGitRepository), nostrtest.Tag("d", "site"),
		nostrtest.Tag("buzz-channel", "dev"), nostrtest.Tag("buzz-protect", "refs/heads/main", "push:admin"))
	token, err := api.CreateToken.Call(h.t.Context(), w.alice.api,
		api.TokenRequest{Name: "git", Grant: api.Grant{Scopes: []string{api.ScopeReposWrite}}})
	require.NoError(h.t, err)
	w.commit = w.local.Commit("fix", w.local.Commit("main", "", 1), 1)
	w.token = token.Secret
	w.local.Git(w.remote(w.token, "push", "main")...)
	return w
}

// remote returns the arguments of a git command that reaches the repository with a credential.
func (w *workshop) remote(token, command, refspec string) []string {
	url := "http" + strings.TrimPrefix(w.cluster.Gateway(0), "ws") + gitrepo.Path(w.site.Owner, w.site.Name)
	return []string{
		"-c", "http.extraHeader=Host: " + w.host, "-c", "http.extraHeader=Authorization: Bearer " + token,
		command, url, refspec,
	}
}

func (w *workshop) pushFix(turn runningTurn) []string {
	return w.remote(turn.Token, "push", "fix:"+turn.Branch)
}

func testTurnChange(t *testing.T, h hosting) {
	t.Helper()
	w := newWorkshop(h)
	turn := h.ask(w.bob, w.agent, "dev")
	site := api.TurnRepository{Owner: w.site.Owner, Name: "site", Channel: "dev", DefaultBranch: "main", Trusted: true}
	site.MayPush = true
	require.Equal(t, []api.TurnRepository{site}, turn.Repositories)
	w.local.Git(w.remote(turn.Token, "fetch", "main")...)
	w.local.Git(w.pushFix(turn)...)
	notice := h.await(w.bob, "dev", nostr.KindChat, turn.Branch)
	require.Equal(t, turn.Thread, sdk.Parent(notice))
	require.Contains(t, notice.Tags, nostr.Tag{"pusher", w.agent.PubKey.String()})

	diff, err := api.GetDiff.Call(t.Context(), w.alice.api,
		api.DiffQuery{RepositoryRef: w.site, Base: "main", Head: turn.Branch})
	require.NoError(t, err)
	merge := api.MergeRequest{RepositoryRef: w.site, Branch: turn.Branch, Review: diff.Review}
	_, err = api.MergeBranch.Call(t.Context(), turn.model, merge)
	require.ErrorContains(t, err, "a turn cannot merge")
	_, err = api.MergeBranch.Call(t.Context(), w.bob.api, merge)
	require.ErrorContains(t, err, "requires admin role")
	merged, err := api.MergeBranch.Call(t.Context(), w.alice.api, merge)
	require.NoError(t, err)
	require.Equal(t, w.commit, merged.Commit)
	var parents []nostr.ID
	notices, err := w.bob.api.Query(t.Context(), sdk.Tagged('h', []string{"dev"}, nostr.KindChat))
	require.NoError(t, err)
	for _, ev := range notices {
		if strings.Contains(ev.Content, "merged `"+turn.Branch+"` into `main`") {
			parents = append(parents, sdk.Parent(ev.Event))
		}
	}
	require.ElementsMatch(t, []nostr.ID{{}, turn.Thread}, parents, "the channel and the thread learn of the merge")
	for _, ev := range notices {
		if ev.Tags.Count("merged") > 0 && sdk.Parent(ev.Event).IsZero() {
			require.Contains(t, lastUnread(t, w.bob), ev.ID)
			require.NotContains(t, lastUnread(t, w.alice), ev.ID, "Alice knows of her own merge")
		}
	}

	turn.finish("pushed", 1)
	h.publish(w.bob, turn.message("one more thing"))
	next := h.claim(w.agent)
	require.Equal(t, turn.Branch, next.Branch)
	require.True(t, next.Repositories[0].HasBranch)
}

// lastUnread returns the latest unread message of each of a person's channels.
func lastUnread(t *testing.T, person teammate) (ids []nostr.ID) {
	t.Helper()
	summary, err := api.GetUnread.Call(t.Context(), person.api, api.UnreadQuery{})
	require.NoError(t, err)
	for _, unread := range summary.Channels {
		ids = append(ids, unread.Last)
	}
	return ids
}

func testTurnBranch(t *testing.T, h hosting) {
	t.Helper()
	w := newWorkshop(h)
	turn := h.ask(w.alice, w.agent, "dev")
	other := h.ask(w.alice, w.agent, "dev")
	w.local.Git(w.remote(w.token, "push", ":main")...)
	w.local.Fails("cannot push the default branch", w.pushFix(turn)...)
	w.local.Git(w.remote(w.token, "push", "main")...)
	w.local.Git(w.pushFix(turn)...)
	for refspec, want := range map[string]string{
		"fix:main":             "only its thread's branch",
		"fix:refs/tags/v1":     "only its thread's branch",
		"fix:" + other.Branch:  "only its thread's branch",
		"+main:" + turn.Branch: "only add commits",
		":" + turn.Branch:      "only add commits",
	} {
		w.local.Fails(want, w.remote(turn.Token, "push", refspec)...)
	}
}

func testAskersPushRights(t *testing.T, h hosting) {
	t.Helper()
	w := newWorkshop(h)
	stranger := h.ask(h.person("carol"), w.agent, "dev")
	w.local.Fails("the person who asked may not push", w.pushFix(stranger)...)
	removed := h.ask(w.bob, w.agent, "dev")
	h.publish(w.alice, sdk.RemoveMember("dev", w.bob.api.PubKey()))
	w.local.Fails("the person who asked may not push", w.pushFix(removed)...)

	// A guest may not ask, so the turn ends and its token stops working.
	h.publish(w.alice, sdk.AddMember("dev", w.bob.api.PubKey(), "guest"))
	w.local.Fails("could not read Username", w.pushFix(removed)...)
}

func testForeignPush(t *testing.T, h hosting) {
	t.Helper()
	w := newWorkshop(h)
	turn := h.ask(w.bob, w.agent, "general")
	approval, err := api.RequestPushApproval.Call(t.Context(), turn.model, api.PushApprovalRequest{Repository: "site"})
	require.NoError(t, err)
	w.local.Fails("request_push", w.pushFix(turn)...)
	require.Equal(t, "granted", turn.decide(w.alice, "push_branch", approval.ID, true).Status)
	require.Contains(t, turn.tools().call(t, "request_push", "repository", "site"), "Approved")
	w.local.Git(w.pushFix(turn)...)
	require.Equal(t, turn.Thread, sdk.Parent(h.await(w.bob, "general", nostr.KindChat, turn.Branch)))
	require.Zero(t, sdk.Parent(h.await(w.bob, "dev", nostr.KindChat, turn.Branch)))

	turn.finish("pushed", 1)
	h.publish(w.bob, turn.message("one more thing"))
	w.local.Fails("request_push", w.pushFix(h.claim(w.agent))...)
}

// The readers of general can neither read such a repository nor join its channel.
func testHiddenRepositories(t *testing.T, h hosting) {
	t.Helper()
	w := newWorkshop(h)
	for _, flag := range []string{"closed", "private"} {
		w.alice.MustPublish(nostrtest.Kind(nostr.KindEditMetadata), nostrtest.Channel("dev"), nostrtest.Tag(flag))
		turn := h.ask(w.bob, w.agent, "general")
		require.Empty(t, turn.Repositories, flag)
		w.local.Fails("not found", w.remote(turn.Token, "fetch", "main")...)
		_, err := api.RequestPushApproval.Call(t.Context(), turn.model, api.PushApprovalRequest{Repository: "site"})
		require.ErrorIs(t, err, sdk.ErrNotFound)
	}
	w.local.Git(w.remote(h.ask(w.bob, w.agent, "dev").Token, "fetch", "main")...)
}
