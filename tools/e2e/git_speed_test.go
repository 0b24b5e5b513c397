package e2e_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

var gitCommits = flag.Int("git-commits", 0, "size of the repository for TestGit_ComparedWithHTTPBackend; 0 skips it")

// Both servers use their default settings, so only Apiary authenticates requests and checks
// objects. The times do not include a credential helper.
func TestGit_ComparedWithHTTPBackend(t *testing.T) {
	if *gitCommits == 0 {
		t.Skip("run make bench NAME=git")
	}
	const rounds = 5
	c, local := e2e.AllInOne(t), gittest.Init(t)
	host := c.CreateCommunity(t, strings.TrimPrefix(c.Gateway(0), "ws://"), "alice")
	alice, backend := e2e.DialHost(t, c.Gateway(0), host, "alice"), startHTTPBackend(t)
	mustCommand(t, alice, nostr.KindCreateGroup, nostrtest.Channel("dev"), nostrtest.Tag("name", "dev"))
	local.Commit("main", "", *gitCommits+1)
	local.Git("repack", "-adf")

	operations := []string{"push_all", "push_one", "clone"}
	var times [3][2][]float64 // by operation and server, in milliseconds
	for round := range rounds {
		name := fmt.Sprint("repo", round)
		mustCommand(t, alice, nostr.KindGitRepository, nostrtest.Tag("d", name), nostrtest.Tag("buzz-channel", "dev"))
		hosted := gittest.SignedURL(t, "http://"+host+gitrepo.Path(nostrtest.PubKey("alice"), name), "alice")
		for server, url := range []string{hosted, backend + gittest.Init(t).Dir} {
			clone := t.TempDir()
			for op, args := range [][]string{
				{"push", url, "main~1:refs/heads/main"}, {"push", url, "main"}, {"clone", "--mirror", url, clone},
			} {
				start := time.Now()
				local.Git(args...)
				times[op][server] = append(times[op][server], float64(time.Since(start).Microseconds())/1000)
			}
			require.Equal(t, local.Refs(), local.Git("-C", clone, "for-each-ref"))
		}
	}
	result := map[string]float64{"commits": float64(*gitCommits)}
	median := func(times []float64) float64 { return slices.Sorted(slices.Values(times))[rounds/2] }
	fmt.Fprintf(os.Stdout, "%-10s %10s %13s %6s\n", "operation", "apiary", "http-backend", "ratio")
	for op, name := range operations {
		ours, theirs := median(times[op][0]), median(times[op][1])
		result[name+"_ms"], result[name+"_http_backend_ms"] = ours, theirs
		fmt.Fprintf(os.Stdout, "%-10s %7.0f ms %10.0f ms %6.2f\n", name, ours, theirs, ours/theirs)
	}
	encoded, err := json.Marshal(result)
	require.NoError(t, err)
	fmt.Fprintf(os.Stdout, "RESULT %s\n", encoded)
}

// startHTTPBackend returns a URL under which the test's temporary repositories are served by path.
func startHTTPBackend(t *testing.T) string {
	t.Helper()
	git, err := exec.LookPath("git")
	require.NoError(t, err)
	root := filepath.Dir(t.TempDir())
	backend := &cgi.Handler{
		Path: git, Args: []string{"http-backend"}, Root: root,
		Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=test"},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Package cgi rejects chunked bodies, but git can stream them.
		r.TransferEncoding = nil
		_ = http.NewResponseController(w).EnableFullDuplex()
		backend.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}
