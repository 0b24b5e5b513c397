// Package gittest runs the git client in tests, isolated from the user's configuration.
package gittest

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// Repo is a local bare repository.
type Repo struct {
	Dir string
	tb  testing.TB
}

// Init creates an empty repository.
func Init(tb testing.TB) Repo {
	tb.Helper()
	r := Repo{tb.TempDir(), tb}
	r.Git("init", "--bare", "--template=", "--initial-branch=main")
	return r
}

// Clone mirrors a repository and checks its integrity. args end with the URL.
func Clone(tb testing.TB, args ...string) Repo {
	tb.Helper()
	r := Repo{tb.TempDir(), tb}
	r.Git(append(append([]string{"clone", "--mirror", "--template="}, args...), ".")...)
	r.Git("fsck", "--full")
	return r
}

// SignedURL adds a NIP-98 token of the named nostrtest key to a clone URL, as its password.
func SignedURL(tb testing.TB, cloneURL, name string, authTags ...nostr.Tag) string {
	tb.Helper()
	header, err := client.Config{Key: nostrtest.Key(name), AuthTags: authTags}.Authorization(http.MethodGet, cloneURL, nil)
	require.NoError(tb, err)
	password := strings.ReplaceAll(strings.TrimPrefix(header, "Nostr "), "/", "%2F")
	return strings.Replace(cloneURL, "://", "://nostr:"+password+"@", 1)
}

// Run runs git and returns its combined output.
func (r Repo) Run(stdin string, args ...string) (string, error) {
	cmd := exec.CommandContext(r.tb.Context(), "git", args...) //nolint:gosec // arguments come from tests
	cmd.Dir = r.Dir
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0", //nolint:forbidigo // git needs the PATH
		"GIT_AUTHOR_NAME=Test", "GIT_COMMITTER_NAME=Test", "EMAIL=test@example.com",
	}
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// Pipe requires git to succeed and returns its trimmed output.
func (r Repo) Pipe(stdin string, args ...string) string {
	r.tb.Helper()
	output, err := r.Run(stdin, args...)
	require.NoError(r.tb, err, output)
	return strings.TrimSpace(output)
}

// Git is Pipe without input.
func (r Repo) Git(args ...string) string {
	r.tb.Helper()
	return r.Pipe("", args...)
}

// Fails requires git to fail with a message that contains want.
func (r Repo) Fails(want string, args ...string) {
	r.tb.Helper()
	output, err := r.Run("", args...)
	require.Error(r.tb, err, output)
	require.Contains(r.tb, output, want)
}

// Refs lists all refs and their object IDs.
func (r Repo) Refs() string {
	r.tb.Helper()
	return r.Git("for-each-ref")
}

// Commit points branch at a chain of n new commits and returns the last one's ID. parent is a
// revision, or empty to start a new history. Each commit appends 4 KiB to one of 200 files.
func (r Repo) Commit(branch, parent string, n int) string {
	r.tb.Helper()
	var script strings.Builder
	var files [200][]byte
	for i := range n {
		fmt.Fprintf(&script, "commit refs/heads/%s\nmark :1\ncommitter T <t@example.com> %d +0000\ndata 0\n", branch, i+1e9)
		if i == 0 && parent != "" {
			fmt.Fprintf(&script, "from %s^0\n", parent)
		}
		f := i % len(files)
		for range 256 {
			files[f] = fmt.Appendf(files[f], "%015x\n", rand.Uint64()>>4) //nolint:gosec // test data
		}
		fmt.Fprintf(&script, "M 644 inline dir%d/file%d\ndata %d\n%s\n", f%10, f, len(files[f]), files[f])
	}
	return r.Pipe(script.String()+"get-mark :1\n", "fast-import", "--quiet", "--force")
}
