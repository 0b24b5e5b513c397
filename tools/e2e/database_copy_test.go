//go:build integration

package e2e_test

import (
	"bytes"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/platform/objstore/collector"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// copyScene is a running relay with files and a repository, and a copy of its database that nothing uses yet.
type copyScene struct {
	*testing.T

	original *e2e.Cluster
	copied   *pgxpool.Pool
	local    gittest.Repo
	files    map[string]blossom.Descriptor // by content, which is the uploader's name
	setClock func(daysAhead int)
	day      int
}

func forEachCopyScene(t *testing.T, test func(*copyScene)) {
	t.Helper()
	t.Run("directory", func(t *testing.T) { test(newCopyScene(t, objstore.Config{})) })
	t.Run("S3", func(t *testing.T) { test(newCopyScene(t, s3test.New(t))) })
}

func newCopyScene(t *testing.T, s3 objstore.Config) *copyScene {
	t.Helper()
	// fakeDatabaseClock changes the PATH.
	dump := pgtest.Program(t, "pg_dump")
	restore := pgtest.Program(t, "pg_restore")
	s := &copyScene{T: t, setClock: fakeDatabaseClock(t), local: gittest.Init(t), files: map[string]blossom.Descriptor{}}
	c := e2e.New(t, e2e.Configure(func(cfg *apiary.Config) { cfg.Media.S3 = s3 }))
	s.original = c
	c.CreateCommunity(t, mediaHost, "alice")
	c.PutMember(t, mediaHost, "bob")
	for _, name := range []string{"alice", "bob"} {
		s.files[name] = newMediaClient(t, c, name).mustUpload(name)
	}
	alice := e2e.DialHost(t, c.Gateway(0), mediaHost, "alice")
	tag := nostrtest.Tag
	mustCommand(t, alice, nostr.KindCreateChannel, nostrtest.Channel("dev"), tag("name", "dev"))
	alice.MustPublish(nostrtest.Kind(nostr.KindGitRepository), tag("d", "site"), tag("buzz-channel", "dev"))
	s.local.Commit("main", "", 2)
	s.local.Commit("topic", "main", 1)
	s.local.Git("push", "--mirror", s.remote(c))
	c.Settle(t, mediaHost)

	s.count(c, `CREATE DATABASE copied`)
	target, err := url.Parse(c.DatabaseURL())
	require.NoError(t, err)
	target.Path = "/copied"
	archive, err := exec.CommandContext(t.Context(), dump, "--format=custom", c.DatabaseURL()).Output()
	require.NoError(t, err)
	load := exec.CommandContext(t.Context(), restore, "--single-transaction", "--dbname", target.String())
	load.Stdin = bytes.NewReader(archive)
	output, err := load.CombinedOutput()
	require.NoError(t, err, string(output))
	s.copied, err = pgxpool.New(t.Context(), target.String())
	require.NoError(t, err)
	t.Cleanup(s.copied.Close)
	return s
}

// remote returns the repository's URL at c. Git cannot name a host other than the one that it connects to.
func (s *copyScene) remote(c *e2e.Cluster) string {
	address := strings.TrimPrefix(c.Gateway(0), "ws://")
	alias, err := tenant.NormalizeHost(address)
	require.NoError(s, err)
	c.PutHost(s, mediaHost, alias)
	return gittest.SignedURL(s, "http://"+address+gitrepo.Path(nostrtest.PubKey("alice"), "site"), "alice")
}

func (s *copyScene) count(c *e2e.Cluster, sql string) int64 {
	s.Helper()
	tag, err := c.DB().Exec(s.Context(), sql)
	require.NoError(s, err)
	return tag.RowsAffected()
}

// runJobs runs the periodic jobs of all running clusters, until done reports true.
func (s *copyScene) runJobs(done func() bool) {
	s.Helper()
	require.Eventually(s, func() bool { return jobtest.Settle(s) == nil && done() }, time.Minute, 10*time.Millisecond)
}

// passDays advances and confirms the clock. It then runs the jobs more often than a watcher needs.
func (s *copyScene) passDays(days int) {
	s.Helper()
	s.day += days
	s.setClock(s.day)
	for _, db := range []*pgxpool.Pool{s.original.DB(), s.copied} {
		_, err := db.Exec(s.Context(), `UPDATE public.apiary_clock SET confirmed_at = now(), agreed_at = now()`)
		require.NoError(s, err)
	}
	for range collector.WatchSteps + 2 {
		s.runJobs(func() bool { return true })
	}
}

// deleteEverything deletes a branch, a person and then the community.
func (s *copyScene) deleteEverything(c *e2e.Cluster) {
	awaitUnreferenced := func(n int64) {
		s.runJobs(func() bool { return s.count(c, `SELECT FROM media.waiting_objects`) == n })
	}
	s.local.Git("push", s.remote(c), ":topic")
	s.count(c, `DELETE FROM media.dropped_commits`) // as after 30 days
	s.count(c, `UPDATE media.repositories SET repack_at = now(), rewritten_at = NULL`)
	awaitUnreferenced(1)
	ref := api.CommunityRef{Host: mediaHost}
	operator := c.Operator(s)
	require.NoError(s, errOf(api.ErasePerson.Call(s.Context(), operator,
		api.PersonRef{CommunityRef: ref, PubKey: nostrtest.PubKey("bob")})))
	awaitUnreferenced(2)
	require.NoError(s, errOf(api.ArchiveCommunity.Call(s.Context(), operator,
		api.OwnedRef{CommunityRef: ref, AnyOwner: true})))
	require.NoError(s, errOf(api.DeleteCommunity.Call(s.Context(), operator,
		api.DeletionRequest{CommunityRef: ref, Owner: nostrtest.PubKey("alice").String(), RequestID: "test"})))
	awaitUnreferenced(4)
}

func (s *copyScene) stopOriginal() {
	for _, name := range slices.Backward(s.original.Nodes()) {
		s.original.Kill(s, name)
	}
}

// requireIntact needs a media replica that has no packs in its cache. The clone runs "git fsck".
func (s *copyScene) requireIntact(c *e2e.Cluster) {
	s.Helper()
	for name, file := range s.files {
		require.Equal(s, name, newMediaClient(s.T, c, name).download(file))
	}
	require.Equal(s, s.local.Refs(), gittest.Clone(s, s.remote(c)).Refs())
}

func (s *copyScene) diagnose(c *e2e.Cluster) string {
	status, err := api.GetStatus.Call(s.Context(), c.Operator(s), api.StatusQuery{Diagnose: true})
	require.NoError(s, err)
	return string(status)
}

func TestDatabaseCopy_DeletesNothingFromTheOriginal(t *testing.T) {
	forEachCopyScene(t, func(s *copyScene) {
		staging := e2e.New(s.T, e2e.CopyOf(s.original, s.copied))
		s.deleteEverything(staging)
		s.passDays(8)
		s.stopOriginal()
		s.passDays(1)
		for _, name := range s.original.Nodes() {
			s.original.Restart(s, name)
		}
		s.passDays(14)
		s.requireIntact(s.original)
		require.Contains(s, s.diagnose(s.original), "--take-ownership")
		require.Contains(s, s.diagnose(staging), "--take-ownership")
		require.Contains(s, s.diagnose(staging), "more than a day ago")
		require.NotContains(s, s.diagnose(s.original), "more than a day ago")
	})
}

func TestRecovery_FindsEveryObjectOfTheLastWeek(t *testing.T) {
	forEachCopyScene(t, func(s *copyScene) {
		s.deleteEverything(s.original)
		s.passDays(6)
		s.stopOriginal()
		recovered := e2e.New(s.T, e2e.CopyOf(s.original, s.copied))
		s.passDays(2)
		s.requireIntact(recovered)

		// Deletion resumes without a step from the operator.
		require.NotContains(s, s.diagnose(recovered), "--take-ownership")
		s.count(recovered, `DELETE FROM media.uploads`)
		s.passDays(7)
		require.Zero(s, s.count(recovered, `SELECT FROM media.waiting_objects`))
	})
}
