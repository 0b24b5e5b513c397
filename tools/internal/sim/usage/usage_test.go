package usage

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/internal/sim/report"
)

func TestMetrics_ReadsProcessMetrics(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/metrics" {
			fmt.Fprint(w, `# TYPE process_cpu_seconds_total counter
process_cpu_seconds_total 1.5
# TYPE process_resident_memory_bytes gauge
process_resident_memory_bytes 2097152
# TYPE apiary_ingest_log_consumer_lag_seconds gauge
apiary_ingest_log_consumer_lag_seconds{scope="a b"} 3
# TYPE apiary_fanout_delivered_total counter
apiary_fanout_delivered_total 7
`)
		}
	}))
	defer server.Close()
	u, cpu, err := Metrics(server.URL + "/metrics")(t.Context())
	require.NoError(t, err)
	require.Equal(t, report.Usage{MemoryMiB: 2, ConsumerLag: 3, Deliveries: 7}, u)
	require.InDelta(t, 1.5, cpu, 0)
	_, _, err = Metrics(server.URL)(t.Context())
	require.ErrorContains(t, err, "no process metrics")
}

func TestProcessTree_StopsWhenCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, _, err := ProcessTree(1)(ctx)
	require.Error(t, err)
}

func TestTree_ListsProcessAndThenDescendants(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	child := exec.CommandContext(t.Context(), "sleep", "600")
	require.NoError(t, child.Start())
	tree, err := Tree(t.Context(), os.Getpid())
	require.NoError(t, err)
	require.Len(t, tree, 2)
	require.Equal(t, []int{os.Getpid(), child.Process.Pid}, []int{tree[0].PID, tree[1].PID})

	require.NoError(t, child.Process.Kill())
	require.Error(t, child.Wait())
	_, err = TreeCPU(t.Context(), child.Process.Pid)
	require.ErrorContains(t, err, "is not running")
}

func TestSampler_ComputesRatesAcrossRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cpu float64
		sampler := Sampler{Sources: map[string]Source{
			"a": func(context.Context) (report.Usage, float64, error) {
				return report.Usage{Deliveries: 100 * cpu}, cpu, nil
			},
		}}
		var got []map[string]report.Usage
		for _, cpu = range []float64{10, 11, 0, 4} {
			<-time.After(2 * time.Second)
			sample, err := sampler.Sample(t.Context())
			require.NoError(t, err)
			got = append(got, sample)
		}
		require.Equal(t, []map[string]report.Usage{
			{}, {"a": {Cores: 0.5, Deliveries: 50}}, {}, {"a": {Cores: 2, Deliveries: 200}},
		}, got)
	})
}
