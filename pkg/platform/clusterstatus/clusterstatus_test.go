package clusterstatus

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

func TestGetStatus_MergesFindingsAndDetectsSkew(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	a, b := NewReporter("a", server.Connect(t)), NewReporter("b", server.Connect(t))
	b.now = func() time.Time { return time.Now().Add(-90 * time.Minute) }
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, r := range []*Reporter{a, b} {
		r.host = "h"
		r.Checks["postgres"] = func(context.Context) error { return errors.New("bad \xff") }
		running.Go(func() { _ = r.Run(t.Context(), func() {}) })
	}
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		resp, err := a.GetStatus(t.Context(), &statusv1.GetStatusRequest{Diagnose: true})
		require.NoError(ct, err)
		found := resp.GetFindings()
		require.Len(ct, found, 2)
		require.Regexp(ct, `^the clock of b@h is 1h\w+ behind a@h$`, found[0].GetProblem())
		require.Equal(ct, []string{"a@h", "b@h"}, found[1].GetReplicas())
	}, time.Minute, time.Millisecond)
}

func TestMerge_ReportsUnresponsiveAndOutdatedReplicas(t *testing.T) {
	t.Parallel()
	found := merge([]reply{
		{Report: &statusv1.Report{Replica: &statusv1.Replica{Service: "a", Host: "h", Version: "v1", State: unresponsive}}},
		{Report: &statusv1.Report{Replica: &statusv1.Replica{Service: "b", Host: "h", Version: "v2"}}},
	}, "b@h")
	require.Len(t, found, 2)
	require.Equal(t, []string{"a@h"}, found[0].GetReplicas())
	require.Contains(t, found[1].GetProblem(), `"v1" on a@h; "v2" on b@h`)
}

func TestSkew_ExcludesNetworkDelay(t *testing.T) {
	t.Parallel()
	for remote, want := range map[int64]time.Duration{95: -5 * time.Second, 130: 0, 162: 2 * time.Second} {
		require.Equal(t, want, Skew(time.Unix(100, 0), time.Unix(remote, 0), time.Unix(160, 0)))
	}
}
