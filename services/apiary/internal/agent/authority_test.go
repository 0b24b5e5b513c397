package agent

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/githost"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/threadstore"
)

func TestAuthority_ChangesWithEachRightAndSecret(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(*Config)
		isKept bool
	}{
		"a restart":               {func(*Config) {}, true},
		"a further host":          {func(c *Config) { c.AllowHosts = append(c.AllowHosts, "pypi.org") }, false},
		"a further secret":        {func(c *Config) { c.Secrets = append(c.Secrets, "DEPLOY=production") }, false},
		"the provider's tools":    {func(c *Config) { c.AllowProviderTools = true }, false},
		"a further field":         {func(c *Config) { c.AllowModelFields = []string{"api_base"} }, false},
		"no approvals":            {func(c *Config) { c.Ask = "never" }, false},
		"another gateway":         {func(c *Config) { c.Environ = append(c.Environ, "OPENAI_BASE_URL=https://a") }, false},
		"a new key for the model": {func(c *Config) { c.Environ = append(c.Environ, "OPENAI_API_KEY=new") }, true},
		"no secret file":          {func(c *Config) { c.SecretFiles = nil }, false},
		"another login":           {func(c *Config) { os.WriteFile(c.SecretFiles[0], []byte("a guest's"), 0o600) }, false},
		"no secret":               {func(c *Config) { c.Secrets = nil }, false},
		"another secret":          {func(c *Config) { c.Environ = append(c.Environ, "GH=a-weaker-login") }, false},
		"no variable":             {func(c *Config) { c.Env = nil }, false},
		"no host":                 {func(c *Config) { c.AllowHosts = nil }, false},
		"no node":                 {func(c *Config) { c.AllowNodeAccess = false }, false},
		"no longer the machine's": {func(c *Config) { c.Sandbox = "podman" }, false},
	} {
		home := t.TempDir()
		cfg := scriptConfig(t, "")
		cfg.Environ = append(cfg.Environ, "HOME="+home)
		cfg.SecretFiles = []string{filepath.Join(home, "login.json")}
		require.NoError(t, os.WriteFile(cfg.SecretFiles[0], []byte("the owner's"), 0o600))
		cfg.Secrets = []string{"GH"}
		cfg.Env = []string{"DATABASE_URL=postgres://me:password@db"}
		cfg.AllowHosts = []string{"db.corp.example:5432"}
		cfg.AllowNodeAccess = true
		open := func() *threadstore.Dir {
			owner, err := readOwnerEnvironment(cfg)
			require.NoError(t, err)
			l, err := newLauncher(cfg, owner, nil)
			require.NoError(t, err)
			return openThread(t, threadstore.Store(cfg.Data), "thread", l.authority(&api.Turn{})...)
		}
		dir := open()
		saveText(t, dir, "a copy")
		dir.Close()
		tt.change(&cfg)
		require.Equal(t, tt.isKept, !open().IsNew, name)
	}
}

func TestAuthority_ChangesWithTheRightToPush(t *testing.T) {
	t.Parallel()
	l := &launcher{grants: githost.Grants{{Fingerprint: testChannel}}}
	require.NotEqual(t, l.authority(&api.Turn{Fingerprint: testChannel}),
		l.authority(&api.Turn{Fingerprint: testChannel, MayPush: true}))
	require.NotEqual(t, l.authority(&api.Turn{Repositories: []api.TurnRepository{{}}}),
		l.authority(&api.Turn{Repositories: []api.TurnRepository{{MayPush: true}}}))
}

// keptFiles opens a thread's files for a series of turns.
type keptFiles struct {
	*testing.T
	runner *runner
	// narrowed is the latest request to the relay.
	narrowed api.TurnSources
}

func newKeptFiles(t *testing.T) *keptFiles {
	t.Helper()
	f := &keptFiles{T: t}
	relay := startRelay(t, func(w http.ResponseWriter, r *http.Request) {
		json.NewDecoder(r.Body).Decode(&f.narrowed)
		io.WriteString(w, "{}")
	})
	var err error
	f.runner, err = newRunner(t.Context(), scriptConfig(t, ""), relay)
	require.NoError(t, err)
	return f
}

// open reports whether claimed receives the earlier files. It then saves files, after change has modified their state.
func (f *keptFiles) open(claimed api.Turn, change func(*threadstore.Dir)) (isKept bool) {
	f.Helper()
	claimed.ID = "turn"
	running := f.runner.newTurn(api.TurnClaim{Turn: &claimed})
	defer running.asAgent.Close()
	dir, err := running.openFiles(f.Context())
	require.NoError(f, err)
	defer dir.Close()
	change(dir)
	saveText(f.T, dir, "work")
	return !dir.IsNew
}

func markUnpushed(dir *threadstore.Dir) { dir.Unpushed = true }

func TestOpenFiles_KeepsUnpushedWorkByWithholdingNewSources(t *testing.T) {
	t.Parallel()
	f := newKeptFiles(t)
	first := api.Turn{Channels: []string{"team"}, Repositories: []api.TurnRepository{{Name: "shop"}}}
	f.open(first, markUnpushed)
	wider := api.Turn{Channels: []string{"team", "new"}}
	wider.Repositories = []api.TurnRepository{{Name: "mal"}, {Name: "shop"}}
	require.True(t, f.open(wider, func(dir *threadstore.Dir) { dir.Unpushed = false }))
	require.Equal(t, api.TurnSources{Channels: first.Channels, Repositories: []string{"shop"}}, f.narrowed)
	require.False(t, f.open(wider, markUnpushed), "once the work is pushed, the new sources come without the files")
}

func TestOpenFiles_IgnoresOnlyTheLossOfARepositoryThatNoTurnUsed(t *testing.T) {
	t.Parallel()
	f := newKeptFiles(t)
	all := []api.TurnRepository{{Name: "shop"}, {Name: "mal"}}
	first := &turn{claim: api.TurnClaim{Turn: &api.Turn{Repositories: all}}}
	f.open(*first.claim.Turn, func(dir *threadstore.Dir) { first.recordUse(dir, []string{"mal"}) })
	require.True(t, f.open(api.Turn{Repositories: all[:1]}, markUnpushed))
	require.False(t, f.open(api.Turn{Repositories: []api.TurnRepository{{Name: "shop", MayPush: true}}}, markUnpushed))
}

func TestOpenFiles_KeepsEachWorkflowApartFromItsOwner(t *testing.T) {
	t.Parallel()
	f := newKeptFiles(t)
	turns := []api.Turn{{}, {Workflow: "triage"}, {Workflow: "release"}}
	for _, isKept := range []bool{false, true} {
		for _, claimed := range turns {
			require.Equal(t, isKept, f.open(claimed, markUnpushed), claimed)
		}
	}
}
