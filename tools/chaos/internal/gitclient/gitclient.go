// Package gitclient runs git against a repository that a relay hosts.
package gitclient

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// Repository is a local repository and the identity that it pushes with.
type Repository struct {
	// Dir is the directory of the local repository, and URL is the relay's clone URL.
	Dir, URL string
	// User signs the requests.
	User client.Config
}

// Init creates the local repository, with the branch main.
func (r Repository) Init(ctx context.Context) error {
	if err := os.Mkdir(r.Dir, 0o700); err != nil {
		return err
	}
	_, err := r.Run(ctx, "init", "--initial-branch=main")
	return err
}

// Push adds an empty commit, pushes it and returns its ID.
func (r Repository) Push(ctx context.Context) (string, error) {
	if _, err := r.Run(ctx, "commit", "--allow-empty", "--message", rand.Text()); err != nil {
		return "", err
	}
	commit, err := r.Run(ctx, "rev-parse", "HEAD")
	if err != nil {
		return "", err
	}
	_, err = r.Run(ctx, "push", "--quiet", r.URL, "main")
	return commit, err
}

// CountMissing returns how many of the commits a new clone lacks. Call it once.
func (r Repository) CountMissing(ctx context.Context, commits []string) (missing int, err error) {
	if _, err := r.Run(ctx, "clone", "--bare", "--quiet", r.URL, "clone"); err != nil {
		return 0, err
	}
	for _, commit := range commits {
		if _, err := r.Run(ctx, "--git-dir=clone", "cat-file", "-e", commit); err != nil {
			missing++
		}
	}
	return missing, nil
}

// Run runs git in the local repository and returns its trimmed output.
func (r Repository) Run(ctx context.Context, args ...string) (string, error) {
	token, err := r.User.Authorization(http.MethodGet, r.URL, nil)
	if err != nil {
		return "", err
	}
	options := []string{
		"-c", "http.extraHeader=Authorization: " + token, "-c", "user.name=T", "-c", "user.email=t@localhost",
	}
	cmd := exec.CommandContext(ctx, "git", append(options, args...)...) //nolint:gosec // not user input
	cmd.Dir = r.Dir
	cmd.Env = []string{"GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0"}
	cmd.WaitDelay = time.Second // its HTTP helper survives the kill and holds the output open
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
