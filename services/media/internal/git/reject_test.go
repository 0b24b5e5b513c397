package git_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/objstore"
)

// pack returns a pack of exactly the given objects.
func (f *fixture) pack(ids ...string) string {
	pack, err := f.local.Run(strings.Join(append(ids, ""), "\n"), "pack-objects", "--stdout", "--quiet")
	require.NoError(f, err, pack)
	return pack
}

func createCommand(id, branch string) string {
	line := fmt.Sprintf("%040d %s refs/heads/%s\x00report-status side-band-64k", 0, id, branch)
	return fmt.Sprintf("%04x%s0000", len(line)+4, line)
}

// rawPush creates a branch with a pack that git would not send, and returns the response.
func (f *fixture) rawPush(r replica, pack, id, branch string) string {
	return f.post(r, strings.NewReader(createCommand(id, branch)+pack))
}

func (f *fixture) post(r replica, body io.Reader) string {
	req, err := http.NewRequestWithContext(f.Context(), http.MethodPost, r.url+"/git-receive-pack", body)
	require.NoError(f, err)
	req.Header.Set("Content-Type", "application/x-git-receive-pack-request")
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	require.NoError(f, err)
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	require.NoError(f, err)
	return string(response)
}

func TestPush_RejectsBadInput(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	base := f.local.Commit("main", "", 1)
	f.local.Git("push", r.url, "main")
	before := f.local.Git("ls-remote", r.url)
	tip, tree := f.local.Commit("main", "main", 1), f.local.Git("rev-parse", base+":")
	pack := f.pack(tip)
	for _, tt := range []struct{ pack, id, branch, want string }{
		{"", tip, "empty", "corrupt"},
		{pack[:40], tip, "truncated", "early EOF"},
		{pack[:len(pack)-4] + "oops", tip, "checksum", "corrupted"},
		{pack, tip, "incomplete", "did not receive expected object"},
		{f.pack(), tip, "missing", "missing necessary objects"},
		{f.pack(), tree, "tree", "non-commit"},
		{f.pack(), base, "../../config", "funny refname"},
		{"PACK\x00\x00\x00\x02\x7f\xff\xff\xff", tip, "count-bomb", "over limit"},
		{pack[:12] + "\xb0\x80\x80\x80\x80\x01" + pack[14:], tip, "size-bomb", "over limit"},
	} {
		response := f.rawPush(r, tt.pack, tt.id, tt.branch)
		require.Contains(t, response, "ng refs/heads/"+tt.branch)
		require.Contains(t, response, tt.want)
		require.NotContains(t, response, f.dir)
	}
	for _, body := range []string{"", "0003", "ffffx", createCommand(base, "a\nb"), createCommand("--help", "a")} {
		require.Contains(t, f.post(r, strings.NewReader(body)), "malformed")
	}

	evil := f.local.Git("commit-tree", "-m", "evil", f.local.Pipe("040000 tree "+tree+"\t.GIT\n", "mktree"))
	f.local.Fails("hasDotgit", "push", r.url, "main", evil+":refs/heads/evil")
	f.local.Fails("non-commit object", "push", r.url, "main", tree+":refs/heads/tree")
	require.Equal(t, before, f.local.Git("ls-remote", r.url))
	require.Len(t, f.collect(), 1)
}

func TestPush_ReplaceRefCannotDisguiseForcePush(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.exec(`UPDATE media.repositories SET rules = '[{"pattern": "refs/heads/main", "no_force_push": true}]'`)
	f.local.Git("replace", "--graft", f.local.Commit("other", "", 1), f.local.Commit("main", "", 1))
	f.local.Git("push", "--mirror", r.url)
	f.local.Fails("no-force-push", "push", r.url, "+other:main")
}

func TestPush_EnforcesSizeLimits(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	f.cfg.MaxPackSize, f.catalog.MaxRepositorySize, f.catalog.CommunityQuota = 40<<10, 20<<10, 10<<10
	r := f.start()
	for commits, want := range map[int]string{
		100: "larger than 40 KiB", 10: "repository size limit of 20 KiB", 5: "storage quota of 10 KiB",
	} {
		f.local.Commit("main", "", commits)
		f.local.Fails(want, "-c", "http.postBuffer=65536", "push", r.url, "main")
	}
	require.Empty(t, f.collect())
}
