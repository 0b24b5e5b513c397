package engine

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

type countUnfinishedRow struct {
	Status string
	Count  int64
}

var sqlCountUnfinished = stmt.Query0[countUnfinishedRow](`
SELECT s.status, count(r.id) AS count
FROM unnest('{pending,running,waiting,waiting_approval}'::text[]) AS s (status)
LEFT JOIN workflow.runs r ON r.status = s.status AND r.completed_at IS NULL
GROUP BY s.status`, stmt.Uses("runs_unfinished"), stmt.CrossesCommunities("runs"))

type metrics struct {
	runs, skips, jobErrors metric.Int64Counter
	writes                 metric.Int64Counter
	stepDuration           metric.Float64Histogram
}

func newMetrics(meter metric.Meter, db *pgxpool.Pool) (*metrics, error) {
	var m metrics
	var errs [6]error
	m.runs, errs[0] = meter.Int64Counter("apiary_workflow_runs", metric.WithUnit("{run}"),
		metric.WithDescription("Runs that ended, by trigger and status."))
	m.skips, errs[1] = meter.Int64Counter("apiary_workflow_skipped_triggers", metric.WithUnit("{trigger}"),
		metric.WithDescription("Triggers that started no run, by reason."))
	m.jobErrors, errs[2] = meter.Int64Counter("apiary_workflow_job_errors", metric.WithUnit("{error}"),
		metric.WithDescription("Jobs postponed because a call to Postgres or ingest failed."))
	m.stepDuration, errs[3] = meter.Float64Histogram("apiary_workflow_step_duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of step attempts, excluding waits, by action and status."),
		metric.WithExplicitBucketBoundaries(.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10))
	_, errs[4] = meter.Int64ObservableGauge("apiary_workflow_unfinished_runs", metric.WithUnit("{run}"),
		metric.WithDescription("Unfinished runs in the cluster, by status. Every replica reports the same value."),
		metric.WithInt64Callback(func(ctx context.Context, o metric.Int64Observer) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			// While Postgres is unavailable, omit the gauge instead of failing the scrape.
			_ = sqlCountUnfinished().Each(ctx, db, func(row countUnfinishedRow) error {
				o.Observe(row.Count, label("status", row.Status))
				return nil
			})
			return nil
		}))
	m.writes, errs[5] = meter.Int64Counter("apiary_workflow_writes", metric.WithUnit("{attempt}"),
		metric.WithDescription("Attempts of runs to publish their messages and status events, by reason."))
	return &m, errors.Join(errs[:]...)
}

// countWrite counts an attempt to publish that ended with err, unless this replica is stopping.
func (m *metrics) countWrite(ctx context.Context, err error) {
	reason := fault.Accepted
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return
	case ctx.Err() != nil:
		reason = fault.Timeout
	case err != nil:
		reason = fault.Overloaded
	}
	m.writes.Add(ctx, 1, label("reason", fault.Label(reason)))
}

func label[T ~string](key string, value T) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String(key, string(value)))
}
