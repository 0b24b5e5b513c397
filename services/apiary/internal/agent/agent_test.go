package agent

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/coder/acp-go-sdk"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/acpclient"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/activity"
)

// tools/interop tests the harness with a real relay. These tests cover what it cannot trigger reliably.

var discard = slog.New(slog.DiscardHandler)

func TestPrompt_KillsAgentThatIgnoresCancel(t *testing.T) {
	t.Parallel()
	prompted, stderr := io.Pipe()
	cfg := scriptConfig(t, `read _; echo >&2; cat >/dev/null`)
	cfg.Stderr = stderr
	h, err := newTestRunner(t, cfg)
	require.NoError(t, err)
	w := startWorkspace(t, h, openThread(t, h.store, "a"))
	p, _, err := h.launcher.startProgram(t.Context(), w, api.TurnClaim{Turn: &api.Turn{}}, nil)
	require.NoError(t, err)
	defer p.Stop()
	ctx, cancel := context.WithCancelCause(t.Context())
	go func() {
		_, _ = prompted.Read(make([]byte, 64))
		cancel(errStopped)
	}()
	require.ErrorIs(t, p.Prompt(ctx, []acp.ContentBlock{acp.TextBlock("hello")}, &acpclient.Transcript{}), errStopped)
	status, err := w.container.Wait(t.Context())
	require.NoError(t, err)
	require.Equal(t, "signal: killed", status)
}

func TestCheckBudget_ReportsNewTokensFirst(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancelCause(t.Context())
	running := &turn{activity: new(activity.Log), renewNow: make(chan chan struct{})}
	go func() {
		<-running.renewNow
		stop(errStopped)
	}()
	require.NoError(t, running.checkBudget(ctx))
	running.activity.Charge(activity.Tokens{Input: 101000})
	require.ErrorIs(t, running.checkBudget(ctx), errStopped)
}

func TestRenewal_IncludesTheActivity(t *testing.T) {
	t.Parallel()
	running := &turn{
		claim: api.TurnClaim{Turn: &api.Turn{}}, activity: new(activity.Log), transcript: &acpclient.Transcript{},
	}
	running.activity.Notify("Blocked")
	require.Equal(t, []api.TurnStep{{Title: "Blocked", Status: api.StepFailed, ByHarness: true}}, running.renewal().Tools)
}

func TestTurnLog_CountsTheRecordsThatItDrops(t *testing.T) {
	t.Parallel()
	var output strings.Builder
	limiter := newTurnLog(slog.NewTextHandler(&output, nil))
	for range maxLogRecords + 7 {
		slog.New(limiter).InfoContext(t.Context(), "host refused")
	}
	slog.New(limiter).InfoContext(t.Context(), "request refused")
	limiter.reportOmitted(t.Context())
	require.Contains(t, output.String(), `message="host refused" count=7`)
	require.Contains(t, output.String(), "request refused")
}
