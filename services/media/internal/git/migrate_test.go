package git_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
)

func TestPush_AcceptsMalformedIdentities(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	tree := f.local.Git("mktree")
	for name, identity := range map[string]string{
		"no-space":      "A<a@example.com> 1300000000 +0000",
		"address-twice": "A <a@example.com> <a@example.com> 1300000000 +0000",
		"no-name":       "<a@example.com> 1300000000 +0000",
		"no-address":    "A 1300000000 +0000",
		"nested":        "A <A <a@example.com>> 1300000000 +0000",
		"stray-bracket": "A> <a@example.com> 1300000000 +0000",
		"padded-date":   "A <a@example.com> 0130000000 +0000",
		"negative-date": "A <a@example.com> -1 +0000",
		"two-authors":   "A <a@example.com> 1 +0000\nauthor B <b@example.com> 1 +0000",
	} {
		commit := fmt.Sprintf("tree %s\nauthor %s\ncommitter C <c@example.com> 1 +0000\n\nold\n", tree, identity)
		id := f.local.Pipe(commit, "hash-object", "-t", "commit", "-w", "--literally", "--stdin")
		t.Run(name, func(t *testing.T) {
			output, err := f.local.Run("", "push", r.url, id+":refs/heads/"+name)
			require.NoError(t, err, output)
		})
	}
}

// pullRequests returns a push command for each of n refs, as in a mirror of a GitHub repository.
func pullRequests(id string, n int) string {
	var b strings.Builder
	for i := range n {
		line := fmt.Sprintf("%040d %s refs/pull/%d/head", 0, id, i)
		fmt.Fprintf(&b, "%04x%s", len(line)+4, line)
	}
	return b.String() + "0000"
}

func TestPush_AcceptsLargeMirror(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	tip := f.local.Commit("main", "", 1)
	f.local.Git("push", r.url, "main")
	f.post(r, strings.NewReader(pullRequests(tip, 2100)+f.pack()))
	require.Equal(t, 2100, strings.Count(f.local.Git("ls-remote", r.url), "refs/pull/"))
}

func TestPush_ExplainsHowToPushTooLargeMirror(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	tip := f.local.Commit("main", "", 1)
	f.local.Git("push", r.url, "main")
	// These exceed the limits of the repository, of one push and of the command list's size.
	for _, n := range []int{gitrepo.MaxRefs, gitrepo.MaxRefs + 1, 50_000} {
		response := f.post(r, strings.NewReader(pullRequests(tip, n)+f.pack()))
		require.Contains(t, response[:min(len(response), 300)], "only branches and tags", n)
	}
}

func TestServer_ExplainsWhichPasswordsItAccepts(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	_, address, _ := strings.Cut(r.url, "@")
	r.url = "http://alice:hunter2@" + address
	require.Contains(t, f.post(r, strings.NewReader("0000")), "use an API token as the password")
}

func TestPush_SelectsDefaultBranchOnceItExists(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.exec(`UPDATE media.repositories SET default_branch = 'refs/heads/develop'`)
	for _, branch := range []string{"1.x", "develop"} {
		f.local.Commit(branch, "", 1)
		f.local.Git("push", r.url, branch)
		require.Contains(t, f.local.Git("ls-remote", "--symref", r.url), "ref: refs/heads/"+branch+"\tHEAD")
	}
}
