// Package headroom tells the operator which community-wide limits are filling up, through a gauge and
// through "apiary doctor".
package headroom

import (
	"context"
	"fmt"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
)

// almostFull is also the threshold of the alert ApiaryStorageQuotaAlmostFull.
const almostFull = 0.9

// Usage says how much of one limit a community has used.
type Usage struct {
	Host, Quota string
	// Flag sets the limit. It is empty if the limit is fixed.
	Flag  string
	Ratio float64
}

// Query returns a statement whose rows are of type Usage. limits is a list for VALUES, in which c is a row of
// ingest.communities. Its columns are the quota, the flag, the amount used and the maximum, where 0 is unlimited.
//
// To bound the gauge's series, the statement returns only the fullest limits, and none under half full. It reads
// all communities, and the index community_hosts_community.
func Query(limits string) string {
	return `
SELECT q.*, coalesce((SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = c.id
    ORDER BY h.is_primary DESC, h.host LIMIT 1), '') AS host
FROM ingest.communities c CROSS JOIN LATERAL (
    SELECT quota, flag, used::float8 / nullif(maximum, 0) AS ratio
    FROM (VALUES ` + limits + `) AS l (quota, flag, used, maximum) OFFSET 0) AS q
WHERE c.archived_at IS NULL AND q.ratio >= 0.5 ORDER BY q.ratio DESC LIMIT 100`
}

// Monitor watches one service's limits. It is safe for concurrent use.
type Monitor struct {
	// Read runs the service's [Query].
	Read func(context.Context) ([]Usage, error)

	latest atomic.Value // of type []Usage
}

// Refresh updates the gauge.
func (m *Monitor) Refresh(ctx context.Context) error {
	all, err := m.Read(ctx)
	if err != nil {
		return fmt.Errorf("read quota usage: %w", err)
	}
	m.latest.Store(all)
	return nil
}

// Observe registers the gauge under the given name.
func (m *Monitor) Observe(meter metric.Meter, name string) error {
	_, err := meter.Float64ObservableGauge(name,
		metric.WithDescription("Used share of each community-wide limit that is at least half full."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			all, _ := m.latest.Load().([]Usage)
			for _, u := range all {
				o.Observe(u.Ratio, metric.WithAttributes(
					attribute.String("host", u.Host), attribute.String("quota", u.Quota), attribute.String("flag", u.Flag)))
			}
			return nil
		}))
	return err
}

// Probe implements clusterstatus.Probe.
func (m *Monitor) Probe(ctx context.Context) (found []*clusterstatus.Finding, _ error) {
	all, err := m.Read(ctx)
	for _, u := range all {
		if u.Ratio >= almostFull {
			problem := fmt.Sprintf("%s has used at least %.0f%% of its %s quota", u.Host, 100*almostFull, u.Quota)
			found = append(found, clusterstatus.Warning(problem, u.remedy()))
		}
	}
	return found, err
}

func (u Usage) remedy() string {
	switch {
	case u.Flag == "":
		return "No flag raises this limit. See the runbook of ApiaryStorageQuotaAlmostFull."
	case quota.IsSize(u.Quota):
		return fmt.Sprintf(`Run "apiary community quota %s %s=SIZE", or raise its default, %s.`, u.Host, u.Quota, u.Flag)
	}
	return "Raise " + u.Flag + "."
}
