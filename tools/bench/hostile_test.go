package main

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// built caches the apiary binary, compiled with the race detector.
var built struct {
	once   sync.Once
	path   string
	output []byte
	err    error
}

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == brokenPeer {
		panic(serveBrokenPeer(os.Args[1]))
	}
	dir, err := os.MkdirTemp("", "bench-test-")
	if err != nil {
		panic(err)
	}
	built.path = filepath.Join(dir, "apiary")
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(dir)
		os.Exit(code)
	}))
}

func allInOne(t *testing.T) string {
	t.Helper()
	built.once.Do(func() {
		// Use the same flags as `make test` to share its build cache.
		race := strings.Fields(cmp.Or(os.Getenv("RACE"), "-race"))
		args := append([]string{"build", "-ldflags=-s", "-o", built.path}, race...)
		build := exec.CommandContext(t.Context(), "go", append(args, "./services/apiary/cmd/apiary")...)
		build.Dir = filepath.Join("..", "..")
		built.output, built.err = build.CombinedOutput()
	})
	require.NoError(t, built.err, string(built.output))
	return built.path
}

func TestHostile_RelaySurvivesWithoutLoss(t *testing.T) {
	var out strings.Builder
	h := hostile{
		binary: allInOne(t), megabytes: 8, seed: 1, sockets: 24, slowClients: 4, rounds: 1, baseline: time.Second,
		rssLimit: 4096,
	}
	require.NoError(t, runHostile(t.Context(), h, &out), out.String())
	t.Log(out.String())
	line := out.String()[strings.Index(out.String(), "RESULT ")+len("RESULT "):]
	var res hostileResult
	require.NoError(t, json.Unmarshal([]byte(line), &res))
	require.GreaterOrEqual(t, res.HostileMB, 8.0)
	require.Positive(t, res.P99Ratio)
}

func TestHostile_FailsOnIncorrectResultsOnly(t *testing.T) {
	h := hostile{rssLimit: 100}
	require.NoError(t, h.check(hostileResult{P99Ratio: 1000, IdleRatio: 1000, AttackCores: 64}))
	for _, res := range []hostileResult{{Lost: 1}, {Duplicates: 1}, {GoroutinesLeft: 1}, {RSSMax: 101}} {
		require.Error(t, h.check(res), "%+v", res)
	}
}
