package clusterstatus

import (
	"context"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

func TestUtilization_NamesTheSaturatedParts(t *testing.T) {
	for name, c := range map[string]struct {
		limit, cores, node float64
		isCrowded          bool
		want               []string
	}{
		"idle":                            {limit: 16, cores: 0.7, node: 0.5},
		"busy, with CPU to spare":         {limit: 16, cores: 4, node: 0.5},
		"on a full node":                  {limit: 16, cores: 4, node: 1, want: []string{"node"}},
		"starved, so its pool is crowded": {limit: 0.5, cores: 0.5, isCrowded: true, want: []string{"search"}},
		"waiting for Postgres":            {limit: 2, cores: 0.5, isCrowded: true, want: []string{"postgres"}},
		"at its limit on a full node":     {limit: 1, cores: 1, node: 1, want: []string{"node", "search"}},
		"waiting for Postgres on a full node": {
			limit: 16, cores: 1, node: 1, isCrowded: true, want: []string{"node", "postgres"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u, err := NewUtilization("search", noop.Meter{})
				require.NoError(t, err)
				u.AddPool(func() bool { return c.isCrowded })
				start := time.Now()
				u.readCPU = func() cpuSample {
					elapsed := time.Since(start)
					return cpuSample{
						time: time.Now(), process: time.Duration(c.cores * float64(elapsed)), limit: c.limit,
						nodeBusy: c.node * elapsed.Seconds(), nodeTotal: elapsed.Seconds(),
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), (windowSeconds+1)*time.Second)
				defer cancel()
				require.NoError(t, u.Run(ctx, func() {}))

				reporter := &Reporter{Utilization: u}
				var got []string
				for _, b := range Bottlenecks([]*statusv1.Replica{{Stats: reporter.readStats()}}) {
					got = append(got, b.Part)
				}
				require.Equal(t, c.want, got)
			})
		})
	}
}

func TestLowerLimit_ReadsBothVersionsOfControlGroups(t *testing.T) {
	mount := fstest.MapFS{
		"pod/cpu.max":               {Data: []byte("50000 100000\n")},
		"pod/container/cpu.max":     {Data: []byte("max 100000\n")},
		"cpu/cpu.cfs_quota_us":      {Data: []byte("150000\n")},
		"cpu/cpu.cfs_period_us":     {Data: []byte("100000\n")},
		"cpu/own/cpu.cfs_quota_us":  {Data: []byte("-1\n")},
		"cpu/own/cpu.cfs_period_us": {Data: []byte("100000\n")},
	}
	require.InDelta(t, 0.5, lowerLimit(8, mount, []procfs.Cgroup{{Path: "/pod/container"}}), 0)
	require.InDelta(t, 8, lowerLimit(8, mount, []procfs.Cgroup{{Path: "/other"}}), 0)
	for _, path := range []string{"/own", "/not/visible"} {
		group := procfs.Cgroup{HierarchyID: 3, Controllers: []string{"cpu", "cpuacct"}, Path: path}
		require.InDelta(t, 1.5, lowerLimit(8, mount, []procfs.Cgroup{group}), 0)
	}
}
