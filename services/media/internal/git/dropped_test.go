package git_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

var siteID = catalog.RepositoryID{Community: 1, Name: "site"}

func (b browser) recover(commit, branch string) error {
	request := api.RecoverRequest{RepositoryRef: site, Commit: commit, Branch: branch}
	_, err := api.RecoverCommit.Call(b.Context(), b.client, request)
	return err
}

// dropped describes the first page of dropped commits.
func (b browser) dropped() (list []string, err error) {
	page, err := api.ListDroppedCommits.Call(b.Context(), b.client, api.DroppedQuery{RepositoryRef: site})
	for _, d := range page.Commits {
		list = append(list, d.ID+" "+d.Ref+" "+d.Subject)
	}
	return list, err
}

// browserOf returns Alice's client with an API token that has one scope.
func (f *fixture) browserOf(r replica, scope string) browser {
	caller := httpapi.Caller{Community: 1, PubKey: site.Owner, Grant: &api.Grant{Scopes: []string{scope}}}
	return browser{f.T, apitest.Client(r.backend.Config.Handler, caller)}
}

// addMember adds an ordinary member to the repository's channel, and returns their client.
func (f *fixture) addMember(r replica, name string) browser {
	key := nostrtest.PubKey(name)
	f.exec(`INSERT INTO ingest.channel_members VALUES (1, 1, $1, 'member')`, key[:])
	return browser{f.T, apitest.Client(r.backend.Config.Handler, httpapi.Caller{Community: 1, PubKey: key})}
}

// forcePush pushes two commits to main, and then removes the second, whose ID it returns.
func (f *fixture) forcePush(r replica) (lost string) {
	first := f.commit("main", "", "First", files{"README": "hello"})
	lost = f.commit("main", first, "Lost\n\nBody", files{"secret": "hunter2"})
	f.local.Git("push", r.url, "main")
	f.local.Git("branch", "-f", "main", first)
	f.local.Git("push", r.url, "+main")
	return lost
}

// share makes the repository's channel public anew, which ends fetches of the commits that were dropped so far.
func (f *fixture) share() {
	f.exec(`UPDATE ingest.channels SET visibility = 'private'; UPDATE ingest.channels SET visibility = 'open'`)
}

// purge does what "apiary objects --repack" does.
func (f *fixture) purge() {
	f.exec(`DELETE FROM media.dropped_commits;
		UPDATE media.repositories SET purges = purges + 1, rewritten_at = NULL, repack_at = now()`)
}

// rewrite runs a rewrite now.
func (f *fixture) rewrite(r replica) {
	f.exec(`UPDATE media.repositories SET rewritten_at = NULL, repack_at = now()`)
	f.maintainAfter(r, "0")
}

func TestDropped_StayRecoverableFor30Days(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	b := f.browser(r)
	lost := f.forcePush(r)
	topic := f.commit("topic", "", "Topic", files{"plan": "a"})
	tagged := f.commit("release", "", "Release", files{"notes": "b"})
	f.local.Git("tag", "-m", "annotated", "v1", tagged)
	tag := f.local.Git("rev-parse", "v1")
	f.local.Git("push", r.url, "topic", "v1")
	f.local.Git("push", r.url, ":topic")
	f.local.Git("push", r.url, ":v1")

	f.maintainAfter(r, "719 hours")
	f.rewrite(r)
	require.Len(t, f.collect(), 1)
	list, err := b.dropped()
	require.NoError(t, err)
	require.Equal(t, []string{
		tag + " refs/tags/v1 ", topic + " refs/heads/topic Topic", lost + " refs/heads/main Lost",
	}, list)

	require.ErrorContains(t, b.recover(lost, "main"), "the branch exists")
	require.Error(t, b.recover(lost, "a..b"))
	require.NoError(t, b.recover(lost[:10], "found"))
	require.NoError(t, b.recover(lost, "found"))
	require.NoError(t, b.recover(tag, "release"))
	clone := gittest.Clone(t, f.start().url)
	require.Equal(t, "hunter2", clone.Git("show", "found:secret"))
	require.Equal(t, tagged, clone.Git("rev-parse", "release"))

	f.maintainAfter(r, "168 hours")
	list, err = b.dropped()
	require.NoError(t, err)
	require.Empty(t, list)
	require.ErrorContains(t, b.recover(topic, "late"), "not found")
}

func TestDropped_AreFetchedUntilOthersCanClone(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"a move": func(f *fixture) {
			f.exec(`INSERT INTO ingest.channels (community_id, id, h, created_by)
					OVERRIDING SYSTEM VALUE SELECT 1, 2, 'other', owner FROM media.repositories;
				INSERT INTO ingest.channel_members SELECT 1, 2, owner, 'owner' FROM media.repositories;
				UPDATE media.repositories SET channel_id = 2`)
		},
		"a channel that becomes public": (*fixture).share,
		"a purge":                       (*fixture).purge,
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, objstore.Config{})
			r := f.start()
			// The dropped commit also brings back a file that only older history has.
			first := f.commit("main", "", "Add", files{"old": "reverted", "README": "hello"})
			second := f.commit("main", first, "Remove", files{"old": ""})
			lost := f.commit("main", second, "Lost", files{"old": "reverted", "secret": "hunter2"})
			f.local.Git("push", r.url, "main")
			f.local.Git("push", r.url, "+main~1:main")
			f.exec(`UPDATE media.repositories SET channel_id = 1`) // as every announcement does
			dropped := []string{lost, lost + "^{tree}", lost + ":secret"}
			for _, object := range dropped {
				gittest.Init(t).Git("fetch", r.url, f.local.Git("rev-parse", object))
			}
			_, err := f.browserOf(r, api.ScopeReposRead).tryContents(lost, "secret")
			require.NoError(t, err)

			change(f)
			for _, object := range dropped {
				gittest.Init(t).Fails("not our ref", "fetch", r.url, f.local.Git("rev-parse", object))
			}
			require.Contains(t, f.rawFetch(r, 0, "want "+lost, "0000", "done"), "not our ref")
			_, err = f.browserOf(r, api.ScopeReposRead).tryContents(lost, "secret")
			require.ErrorContains(t, err, "not found")
			for _, object := range []string{first, lost + ":old", lost + ":README"} {
				gittest.Init(t).Git("fetch", r.url, f.local.Git("rev-parse", object))
			}

			f.local.Git("push", r.url, "+main~2:main")
			gittest.Init(t).Git("fetch", r.url, second)
		})
	}
}

func TestFetch_GetsWhatWasAdvertisedBeforeAForcePush(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	advertised := f.commit("topic", "", "First", files{"a": "1"})
	f.local.Git("push", r.url, "topic")
	f.commit("topic", advertised, "Second", files{"a": "2"})
	f.local.Git("push", r.url, "topic")
	f.commit("rewritten", "", "Squashed", files{"a": "3"})
	f.local.Git("push", r.url, "+rewritten:topic")

	require.Contains(t, f.rawFetch(r, 0, "want "+advertised, "0000", "done"), "PACK")
	require.Contains(t, f.rawFetch(r, 2, "command=fetch", "0001", "want "+advertised, "done", "0000"), "PACK")
}

func TestFetch_CompletesAPartialCloneAfterAForcePush(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	first := f.commit("main", "", "First", files{"README": "hello"})
	lost := f.commit("main", first, "Lost", files{"draft": "an idea"})
	f.local.Git("push", r.url, "main")
	clone := gittest.Clone(t, "--filter=blob:none", r.url)
	f.local.Git("push", r.url, "+main~1:main")
	f.rewrite(r)

	require.Contains(t, clone.Git("log", "-p", lost), "+an idea")
}

func TestDropped_AreOnlyForThoseWhoMayForcePush(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	lost := f.forcePush(r)
	f.share()
	requireRefused := func(b browser) {
		t.Helper()
		_, err := b.dropped()
		require.Error(t, err)
		require.Error(t, b.recover(lost, "found"))
	}
	requireHidden := func(b browser) {
		t.Helper()
		requireRefused(b)
		_, err := b.tryContents(lost[:7], "secret")
		require.ErrorContains(t, err, "not found")
		_, err = b.tryContents(f.local.Git("rev-parse", "main"), "README")
		require.NoError(t, err)
	}
	_, err := f.browser(r).tryContents(lost, "secret")
	require.NoError(t, err)
	requireRefused(f.browserOf(r, api.ScopeReposWrite))
	requireHidden(f.browserOf(r, api.ScopeReposRead))

	bob := f.addMember(r, "bob")
	requireHidden(bob)
	f.exec(`UPDATE ingest.channel_members SET role = 'admin' WHERE role = 'member'`)
	list, err := bob.dropped()
	require.NoError(t, err)
	require.Len(t, list, 1)
	require.NoError(t, bob.recover(lost, "rescued"))
	f.local.Git("push", r.url, ":rescued")
	f.share()

	f.exec(`UPDATE media.repositories SET rules = '[{"pattern": "refs/heads/*", "require_patch": true}]'`)
	require.ErrorContains(t, f.browser(r).recover(lost, "found"), "require-patch")
	f.exec(`UPDATE ingest.channel_members SET role = 'guest'`)
	requireHidden(f.browser(r))
}

func TestDropped_OutlastALegalHold(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	lost := f.forcePush(r)
	for _, change := range []string{`legal_hold = true`, `legal_hold = false, hold_changed_at = now()`} {
		f.exec(`UPDATE ingest.communities SET ` + change)
		f.repack(r)
		_, err := f.browser(r).tryContents(lost, "secret")
		require.NoError(t, err, change)
	}
	f.exec(`UPDATE ingest.communities SET hold_changed_at = now() - interval '721 hours'`)
	f.repack(r)
	require.ErrorContains(t, f.browser(r).recover(lost, "found"), "not found")
}

func TestRepack_KeepsWhatIsDroppedMeanwhile(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.forcePush(r)
	brief := f.commit("brief", "", "Brief", files{"a": "b"})
	f.store.beforeNextPut(func() { // the refs are the same afterward
		f.local.Git("push", r.url, "brief")
		f.local.Git("push", r.url, ":brief")
	})
	f.rewrite(r)
	require.NoError(t, f.browser(r).recover(brief, "found"))
}

func TestRepack_HonorsAConcurrentPurge(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	lost := f.forcePush(r)
	f.store.beforeNextPut(f.purge)
	f.rewrite(r)
	require.ErrorContains(t, f.browser(r).recover(lost, "found"), "not found")
	require.Len(t, f.collect(), 1)
	f.requireMirrored()
}

func TestRepack_SkipsADroppedCommitThatIsMissing(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.forcePush(r)
	before := f.collect()
	f.exec(`UPDATE media.dropped_commits SET id = repeat('a', 40)`)
	f.rewrite(r)
	require.NotEqual(t, before, f.collect())
}

func TestPush_NeverEvictsADroppedCommit(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.local.Commit("main", "", 2)
	f.local.Git("push", r.url, "main")
	f.exec(`INSERT INTO media.dropped_commits SELECT 1, 'site', n, '' FROM generate_series(1, 100000) AS n`)
	f.local.Fails("keeps 100000 dropped commits", "push", r.url, "+main~1:main")
	f.local.Git("push", r.url, "main:topic")
}

func TestRecover_IsAuditedAsAPush(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	require.NoError(t, f.browser(r).recover(f.forcePush(r), "found"))
	var data []byte
	const latest = `SELECT records FROM commitlog.audit_records ORDER BY id DESC LIMIT 1`
	require.NoError(t, f.db.QueryRow(t.Context(), latest).Scan(&data))
	var batch busv1.AuditBatch
	require.NoError(t, proto.Unmarshal(data, &batch))
	require.Equal(t, "repository.pushed", batch.GetRecords()[0].GetAction())
	require.Equal(t, "refs/heads/found", batch.GetRecords()[0].GetDetails()["ref"])
}
