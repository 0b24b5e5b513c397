package git_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
)

// enoughObjects is more than a repository may have without indexes.
const enoughObjects = 5500

// grow adds a commit with enoughObjects new files to main.
func (f *fixture) grow(parent string) string {
	changes := files{}
	for i := range enoughObjects {
		changes[fmt.Sprintf("bulk/%d/%d", i%20, i)] = fmt.Sprint(parent, i)
	}
	return f.commit("main", parent, "Grow", changes)
}

// indexFiles returns the commit-graphs and bitmaps in the first replica's cache.
func (f *fixture) indexFiles() []string {
	graphs, _ := filepath.Glob(f.dir + "/cache/0/files/*-commit-graph")
	bitmaps, _ := filepath.Glob(f.dir + "/cache/0/files/*-multi-pack-index*")
	return append(graphs, bitmaps...)
}

// awaitIndexes waits until the cache has a set of indexes that is not among old, and no temporary repository.
func (f *fixture) awaitIndexes(old []string) []string {
	f.Helper()
	require.Eventually(f, func() bool {
		added := slices.DeleteFunc(f.indexFiles(), func(path string) bool { return slices.Contains(old, path) })
		open, _ := filepath.Glob(f.dir + "/cache/0/files/*/HEAD")
		return len(added) >= 3 && len(open) == 0
	}, time.Minute, 10*time.Millisecond)
	return f.indexFiles()
}

// index makes the first replica build its first indexes.
func (f *fixture) index(r replica) []string {
	f.Helper()
	f.local.Git("ls-remote", r.url)
	return f.awaitIndexes(nil)
}

// cloneReusing clones the repository, and returns how many objects git sent straight from a bitmap.
func (f *fixture) cloneReusing(r replica) (clone gittest.Repo, reused int) {
	f.Helper()
	clone = gittest.Init(f)
	progress := clone.Git("-c", "fetch.unpackLimit=1", "fetch", "--progress", r.url, "refs/*:refs/*")
	clone.Git("fsck", "--full")
	match := regexp.MustCompile(`pack-reused (\d+)`).FindStringSubmatch(progress)
	require.NotNil(f, match, progress)
	reused, _ = strconv.Atoi(match[1])
	return clone, reused
}

// indexesName reports whether a file of the indexes has an object's ID.
func (f *fixture) indexesName(id string) bool {
	raw, err := hex.DecodeString(id)
	require.NoError(f, err)
	return slices.ContainsFunc(f.indexFiles(), func(path string) bool {
		content, err := os.ReadFile(path)
		require.NoError(f, err)
		return bytes.Contains(content, raw)
	})
}

func requireLacks(t *testing.T, repo gittest.Repo, ids ...string) {
	t.Helper()
	for _, id := range ids {
		require.Equal(t, id+" missing", repo.Pipe(id+"\n", "cat-file", "--batch-check"))
	}
}

func TestIndexes_SurvivePushesAndFollowRepacks(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	first := f.grow("")
	tip := f.commit("main", first, "Second", files{"文档/说明": "a"})
	f.local.Git("push", r.url, "main")
	built := f.index(r)

	last := f.commit("main", tip, "Third", files{"文档/说明": "b"})
	f.local.Git("push", r.url, "main")
	clone, reused := f.cloneReusing(r)
	require.Equal(t, f.local.Refs(), clone.Refs())
	require.Greater(t, reused, enoughObjects/2)
	require.Equal(t, built, f.awaitIndexes(nil), "a small push starts no build")
	var log []string
	for _, c := range f.browser(r).commits("main", "文档/说明", 0).Commits {
		log = append(log, c.ID)
	}
	require.Equal(t, []string{last, tip}, log)

	// A large push replaces them.
	changes := files{}
	for i := range enoughObjects - 200 {
		changes[fmt.Sprint("vendor/", i)] = fmt.Sprint("vendored ", i)
	}
	large := f.commit("main", last, "Vendor", changes)
	f.local.Git("push", r.url, "main")
	f.local.Git("ls-remote", r.url)
	rebuilt := f.awaitIndexes(built)
	require.Len(t, rebuilt, len(built))
	require.True(t, f.indexesName(large))

	// A merge of the small packs outdates them, and starts a build without any reader.
	f.exec(`UPDATE media.repositories SET rewritten_at = now()`)
	for i := range 4 {
		f.commit("main", f.local.Git("rev-parse", "main"), "Small", files{"a": strconv.Itoa(i)})
		f.local.Git("push", r.url, "main")
	}
	f.exec(`UPDATE media.repositories SET repack_at = now()`)
	f.maintainAfter(r, "0")
	f.awaitIndexes(rebuilt)
	clone, reused = f.cloneReusing(r)
	require.Equal(t, f.local.Refs(), clone.Refs())
	require.Greater(t, reused, enoughObjects/2)
}

func TestIndexes_CountAgainstTheCacheAndExpire(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.grow("")
	f.local.Git("push", r.url, "main")
	contents, err := f.catalog.Contents(t.Context(), siteID)
	require.NoError(t, err)
	want := contents.Size() + 32<<10 // the overhead of a pack
	for _, path := range f.index(r) {
		info, err := os.Stat(path)
		require.NoError(t, err)
		want += info.Size()
	}
	require.Eventually(t, func() bool { return r.Cache.Used() == want }, time.Minute, 10*time.Millisecond)
	require.Eventually(t, func() bool {
		r.Cache.Expire(time.Now())
		return r.Cache.Used() == 0
	}, time.Minute, 10*time.Millisecond)
	left, err := os.ReadDir(f.dir + "/cache/0/files")
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestIndexes_DoNotServeDroppedOrPurgedCommits(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	kept := f.commit("main", f.grow(""), "Kept", files{"bulk/0/0": ""})
	leak := f.commit("main", kept, "Leak", files{"secret": "hunter2"})
	lost := f.commit("main", leak, "Lost", files{"README": "hello"})
	secret := f.local.Git("rev-parse", leak+":secret")
	hidden := []string{lost, leak, secret, f.local.Git("rev-parse", leak+"^{tree}")}
	f.local.Git("push", r.url, "main")
	built := f.index(r)
	f.local.Git("push", r.url, "+"+kept+":main")
	f.share()
	require.True(t, f.indexesName(lost) && f.indexesName(secret))

	caller := httpapi.Caller{Community: 1, PubKey: site.Owner, Grant: &api.Grant{Scopes: []string{api.ScopeReposRead}}}
	reader := browser{t, apitest.Client(r.backend.Config.Handler, caller)}
	requireHidden := func() {
		t.Helper()
		clone, reused := f.cloneReusing(r)
		require.Positive(t, reused)
		requireLacks(t, clone, hidden...)
		for _, id := range hidden {
			gittest.Init(t).Fails("not our ref", "fetch", r.url, id)
		}
		gittest.Init(t).Git("fetch", r.url, f.local.Git("rev-parse", kept+"~1:bulk/0/0"))
		_, err := reader.tryContents(lost, "secret")
		require.ErrorContains(t, err, "not found")
	}
	requireHidden()
	_, err := f.browser(r).tryContents(lost, "secret")
	require.NoError(t, err, "those who may force-push still read it")

	f.purge()
	requireHidden() // before the repack
	f.maintainAfter(r, "0")
	f.awaitIndexes(built)
	repacked := time.Now()
	requireHidden()
	require.ErrorContains(t, f.browser(r).recover(lost, "found"), "not found")
	r.Cache.Expire(repacked) // the replaced packs have not been used since
	require.True(t, f.indexesName(kept))
	require.False(t, slices.ContainsFunc(hidden, f.indexesName))
}

// A clone that was made before a force push names dropped commits in its next fetch.
func TestFetch_TreatsEarlierDropsAsUnknown(t *testing.T) {
	for _, indexed := range []bool{false, true} {
		t.Run(fmt.Sprint("indexed=", indexed), func(t *testing.T) {
			f := newFixture(t, objstore.Config{})
			r := f.start()
			kept := f.commit("main", "", "Start", files{"README": "hello"})
			if indexed {
				kept = f.grow(kept)
			}
			leak := f.commit("main", kept, "Leak", files{"secret": "hunter2"})
			lost := f.commit("main", leak, "Remove", files{"secret": ""})
			f.local.Git("push", r.url, "main")
			if indexed {
				f.index(r)
			}
			var clones []gittest.Repo
			for _, version := range []string{"0", "2"} {
				clones = append(clones, gittest.Clone(t, "--config=protocol.version="+version, "--depth=1", r.url))
			}
			tip := f.commit("main", kept, "Again", files{"README": "again"})
			f.local.Git("push", r.url, "+main")
			f.share()

			for _, clone := range clones {
				clone.Git("fetch", "--unshallow")
				clone.Git("fsck", "--full")
				require.Equal(t, f.local.Git("rev-list", tip), clone.Git("rev-list", "main"))
				requireLacks(t, clone, leak, f.local.Git("rev-parse", leak+":secret"))
			}
			response := f.rawFetch(r, 2, "command=fetch", "0001", "want "+tip, "have "+lost, "0000")
			require.Regexp(t, `^....acknowledgments\n....NAK`, response)
		})
	}
}
