package automation_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var (
	protectMain = nostrtest.Tag("buzz-protect", "refs/heads/main", "no-force-push", "push:admin")
	adoptTag    = nostrtest.Tag("adopt")
)

// newVault returns a team in which Bob also owns the protected repository "keys", in the private channel "vault".
// Carol is that channel's owner, and Alice is outside it.
func newVault(t *testing.T) (f *reposFixture, announcement *policy.ValidatedEvent) {
	t.Helper()
	f = newTeam(t)
	f.MustSend("carol", nostr.KindCreateChannel, "vault", nostrtest.Tag("name", "vault"), nostrtest.Tag("private"))
	f.MustSend("carol", nostr.KindPutUser, "vault", storetest.P("bob"))
	announcement = f.announcement("bob", "keys", "vault", protectMain)
	f.MustAccept(announcement)
	return f, announcement
}

func repositoryTag(owner, name string) nostrtest.Option {
	return nostrtest.Tag("a", "30617:"+nostrtest.PubKey(owner).String()+":"+name)
}

func (f *reposFixture) event(author string, k nostr.Kind, opts ...nostrtest.Option) *policy.ValidatedEvent {
	f.version++
	content := nostrtest.Content(strconv.FormatInt(f.version, 10))
	return f.ValidatedEvent(author, append(opts, nostrtest.Kind(k), content)...)
}

func (f *reposFixture) publish(author string, k nostr.Kind, opts ...nostrtest.Option) *policy.ValidatedEvent {
	f.T.Helper()
	ve := f.event(author, k, opts...)
	f.MustAccept(ve)
	return ve
}

// discuss publishes what NIP-34 clients publish about one of Bob's repositories. None of it has an h tag.
func (f *reposFixture) discuss(name string) []*policy.ValidatedEvent {
	f.T.Helper()
	repository := repositoryTag("bob", name)
	issue := f.publish("carol", nostr.KindGitIssue, repository)
	comment := f.publish("bob", nostr.KindComment, nostrtest.Tag("E", storetest.HexID(issue)))
	return []*policy.ValidatedEvent{
		issue, comment,
		f.publish("carol", nostr.KindReaction, storetest.E(comment)),
		f.publish("bob", nostr.KindGitStatusClosed, storetest.E(issue)),
		f.publish("carol", nostr.KindGitPatch, repository),
		f.publish("carol", nostr.KindGitPullRequest, repository),
		f.publish("bob", nostr.KindGitState, nostrtest.Tag("d", name)),
	}
}

func (f *reposFixture) requireIn(channel string, events ...*policy.ValidatedEvent) {
	f.T.Helper()
	for _, ve := range events {
		require.Equal(f.T, channel, f.StoredIn(ve), "kind %d", ve.Event.Kind)
	}
}

func (f *reposFixture) restore(user, name string) error {
	client := storetest.Client(f.T, f.Caller(user), f.Repos.Handle)
	_, err := api.RestoreRepository.Call(f.T.Context(), client, api.DeletedRepositoryRef{Name: name})
	return err
}

// requireProtectedInVault checks what the media service knows of "keys".
func (f *reposFixture) requireProtectedInVault() {
	f.T.Helper()
	require.Equal(f.T, 2, f.Count(`SELECT count(*) FROM media.repository_members JOIN media.repositories
		USING (community_id, name) WHERE name = 'keys' AND h = 'vault' AND rules @> '[{"no_force_push": true}]'`))
}

func TestRepository_KeepsItsEventsInItsChannel(t *testing.T) {
	t.Parallel()
	f, announcement := newVault(t)
	keys := repositoryTag("bob", "keys")
	f.requireIn("vault", append(f.discuss("keys"), announcement)...)
	f.requireIn("vault",
		f.publish("bob", nostr.KindProject, nostrtest.Tag("d", "all"), repositoryTag("bob", "site"), keys))
	f.requireIn("", f.publish("bob", nostr.KindProject, nostrtest.Tag("d", "open"), repositoryTag("bob", "site")),
		f.publish("bob", nostr.KindGitIssue, repositoryTag("bob", "elsewhere")))

	// The address outlives its announcement, and its owner.
	unbound := f.announcement("bob", "keys", "")
	f.MustAccept(unbound)
	f.requireIn("vault", unbound)
	f.MustSend("carol", nostr.KindRemoveUser, "vault", storetest.P("bob"))
	f.MustAccept(f.announcement("carol", "keys", "vault", adoptTag))
	f.requireIn("vault", f.publish("carol", nostr.KindGitIssue, keys))
}

func TestRepository_RefusesTheEventsOfOutsiders(t *testing.T) {
	t.Parallel()
	f, _ := newVault(t)
	keys := repositoryTag("bob", "keys")
	f.MustSend("carol", nostr.KindRemoveUser, "vault", storetest.P("bob"))
	f.PutMember(f.Community, "bob", policy.RoleMember)
	for _, access := range []string{"public", "open", "closed"} {
		f.Exec(`UPDATE ingest.communities SET access = $2 WHERE id = $1`, access)
		for _, ve := range []*policy.ValidatedEvent{
			f.event("bob", nostr.KindGitPatch, keys),
			f.event("bob", nostr.KindGitState, nostrtest.Tag("d", "keys")),
			f.event("bob", nostr.KindProject, nostrtest.Tag("d", "all"), keys),
		} {
			require.Contains(t, f.Submit(ve).Message, "was not found", "%s %d", access, ve.Event.Kind)
		}
	}
	require.Equal(t, f.Submit(f.event("bob", nostr.KindGitIssue, repositoryTag("bob", "missing"))),
		f.Submit(f.event("bob", nostr.KindGitIssue, keys)), "in a closed community, it looks like a missing one")
}

func TestProject_ListsOnlyOnePrivateChannel(t *testing.T) {
	t.Parallel()
	f, _ := newVault(t)
	f.MustSend("bob", nostr.KindEditMetadata, "bob", nostrtest.Tag("private"))
	f.MustAccept(f.announcement("bob", "diary", "bob"))
	project := f.event("bob", nostr.KindProject, nostrtest.Tag("d", "all"),
		repositoryTag("bob", "keys"), repositoryTag("bob", "diary"))
	require.Contains(t, f.Submit(project).Message, "more than one private channel")
}

func TestMove_TakesTheRepositorysEventsAlong(t *testing.T) {
	t.Parallel()
	f, _ := newVault(t)
	site := repositoryTag("bob", "site")
	events := f.discuss("site")
	project := f.publish("bob", nostr.KindProject, nostrtest.Tag("d", "all"), site)
	message := f.publish("carol", nostr.KindChat, nostrtest.Channel("alice"), site)
	other := f.discuss("keys")
	f.requireIn("alice", events...)

	f.MustAccept(f.announcement("bob", "site", "vault"))
	f.requireIn("vault", append(events, project)...)
	f.requireIn("alice", message)

	f.MustAccept(f.announcement("bob", "site", "bob"))
	f.requireIn("bob", events...)
	f.requireIn("vault", append(other, project)...)
}

func TestUpgrade_MovesStoredEventsToTheirRepositorysChannel(t *testing.T) {
	t.Parallel()
	f, announcement := newVault(t)
	private := append(f.discuss("keys"), announcement,
		f.publish("bob", nostr.KindProject, nostrtest.Tag("d", "all"), repositoryTag("bob", "keys")))
	open := f.discuss("site")
	imported := f.announcement("carol", "imported", "vault")
	f.MustAccept(imported)
	unrelated := f.publish("bob", nostr.KindGitIssue, repositoryTag("bob", "elsewhere"))
	f.Exec(`DELETE FROM media.repositories WHERE community_id = $1 AND name = 'imported'`)
	f.Exec(`UPDATE ingest.events SET channel_id = NULL
		WHERE community_id = $1 AND (kind < 9000 OR kind BETWEEN 30617 AND 30621)`)
	f.Exec(`INSERT INTO search.documents (community_id, ord, seq, kind, author, words)
		SELECT $1, ord, seq, kind, 0, '' FROM ingest.events WHERE kind = 1621`)

	f.Exec(`SELECT public.convert_00610($1)`)
	f.requireIn("vault", append(private, imported)...)
	f.requireIn("alice", open...)
	f.requireIn("", unrelated)
	require.Equal(t, 3, f.Count(`SELECT count(*) FROM search.documents d JOIN ingest.events e USING (community_id, seq)
		WHERE d.channel_id IS NOT DISTINCT FROM e.channel_id`))
}

func TestUpgrade_MovesImportedStateToItsRepositorysChannel(t *testing.T) {
	t.Parallel()
	f, _ := newVault(t)
	state := func(signer, name string) *policy.ValidatedEvent {
		return f.publish(signer, nostr.KindGitState, nostrtest.Tag("d", name))
	}
	keys := state("carol", "keys")
	site := state("carol", "site")
	namesake := state("alice", "keys")
	f.requireIn("", keys, site, namesake)
	f.Exec(`UPDATE ingest.channels SET created_by = $2 WHERE community_id = $1 AND h = 'vault'`,
		channel.Origin(nostrtest.PubKey("carol")))

	f.Exec(`SELECT public.convert_00870($1)`)
	f.requireIn("vault", keys)
	f.requireIn("alice", site)
	f.requireIn("", namesake)
}

func TestCreate_RefusesADeletedName(t *testing.T) {
	t.Parallel()
	f, _ := newVault(t)
	taken := f.Submit(f.announcement("alice", "keys", "alice"))
	require.False(t, taken.Accepted())
	require.Empty(t, f.delete("bob", "keys"))
	require.Equal(t, taken, f.Submit(f.announcement("alice", "keys", "alice")))
	for _, ve := range []*policy.ValidatedEvent{
		f.announcement("bob", "keys", "alice"), f.announcement("bob", "keys", "vault", protectMain),
		f.announcement("bob", "keys", "alice", adoptTag),
	} {
		require.Contains(t, f.Submit(ve).Message, "a deleted repository has this name")
	}
	require.Equal(t, 1, f.readable("carol"))

	missing := f.restore("alice", "missing")
	require.Error(t, missing)
	for _, user := range []string{"alice", "admin", "carol"} {
		require.EqualError(t, f.restore(user, "keys"), missing.Error(), user)
	}
	require.NoError(t, f.restore("bob", "keys"))
	f.requireProtectedInVault()
	require.Equal(t, 2, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 30617 AND expires_at IS NULL`))
	require.EqualError(t, f.restore("bob", "keys"), missing.Error())
}

func TestRestore_PassesToAnAdminWhenTheOwnerLeaves(t *testing.T) {
	t.Parallel()
	f, _ := newVault(t)
	require.Empty(t, f.delete("bob", "keys"))
	f.MustSend("carol", nostr.KindRemoveUser, "vault", storetest.P("bob"))
	require.Error(t, f.restore("bob", "keys"))
	require.Error(t, f.restore("admin", "keys"))
	require.NoError(t, f.restore("carol", "keys"))
	require.Equal(t, 2, f.readable("carol"))
}

func TestCreate_DoesNotExposeAnUnlistedRepository(t *testing.T) {
	t.Parallel()
	f, _ := newVault(t)
	f.MustAccept(f.announcement("bob", "keys", ""))
	require.Contains(t, f.Submit(f.announcement("bob", "keys", "alice", protectMain)).Message, "unlisted")
	require.Contains(t, f.Submit(f.announcement("bob", "keys", "vault")).Message, "unlisted")
	f.MustAccept(f.announcement("bob", "keys", "vault", protectMain))
	f.requireProtectedInVault()
}

func TestSave_NeedsARecentSignInToExposeOrTakeOver(t *testing.T) {
	t.Parallel()
	f, _ := newVault(t)
	withOldSession := func(ve *policy.ValidatedEvent) policy.Verdict {
		ve.Origin = origin.New(origin.Step{Means: origin.Session, Credential: "old", Person: ve.Event.PubKey})
		ve.SelfSigned = false
		return f.Submit(ve)
	}
	weaker := nostrtest.Tag("buzz-protect", "refs/heads/main", "no-force-push")
	for name, ve := range map[string]*policy.ValidatedEvent{
		"no rule":     f.announcement("bob", "keys", "vault"),
		"weaker rule": f.announcement("bob", "keys", "vault", weaker),
		"move":        f.announcement("bob", "keys", "alice", protectMain),
	} {
		require.Equal(t, errcode.RecentSignInRequired, withOldSession(ve).Code, name)
	}
	f.requireProtectedInVault()

	require.Zero(t, withOldSession(f.announcement("bob", "new", "vault")))
	require.Zero(t, withOldSession(f.announcement("bob", "keys", "vault", protectMain,
		nostrtest.Tag("buzz-protect", "refs/tags/*", "no-delete"), nostrtest.Tag("default-branch", "trunk"))))
	f.MustSend("carol", nostr.KindRemoveUser, "vault", storetest.P("bob"))
	require.Equal(t, errcode.RecentSignInRequired, withOldSession(f.announcement("carol", "new", "vault", adoptTag)).Code)
}
