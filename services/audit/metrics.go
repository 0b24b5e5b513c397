package audit

import (
	"context"
	"errors"
	"log/slog"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
)

type metrics struct {
	appended, resigned  metric.Int64Counter
	corrupt, verifiedAt metric.Int64Gauge
	lag                 metric.Float64Histogram
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	var (
		m    metrics
		errs [5]error
	)
	m.appended, errs[0] = meter.Int64Counter("apiary_audit_entries",
		metric.WithDescription("Entries appended to audit logs."))
	m.resigned, errs[1] = meter.Int64Counter("apiary_audit_resigned_logs",
		metric.WithDescription("Times a log did not match its checkpoint because of a key change or tampering."))
	m.corrupt, errs[2] = meter.Int64Gauge("apiary_audit_corrupt_logs",
		metric.WithDescription("Logs that failed the latest verification run."))
	m.verifiedAt, errs[3] = meter.Int64Gauge("apiary_audit_last_verification_timestamp", metric.WithUnit("s"),
		metric.WithDescription("Unix time at which the latest complete verification run ended."))
	m.lag, errs[4] = meter.Float64Histogram("apiary_audit_lag", metric.WithUnit("s"),
		metric.WithDescription("Age of the oldest change in each batch from the commit log, after processing it."),
		metric.WithExplicitBucketBoundaries(0.1, 0.5, 1, 2, 5, 15, 60, 300, 3600))
	return &m, errors.Join(errs[:]...)
}

func (s *Service) observeAppend(ctx context.Context, entries []auditlog.Entry) {
	s.metrics.appended.Add(ctx, int64(len(entries)))
	if first := entries[0]; first.Action == auditlog.LogResigned {
		s.metrics.resigned.Add(ctx, 1)
		s.log.LogAttrs(ctx, slog.LevelError,
			"audit log does not match its checkpoint; --audit.signing-key changed or the database was modified",
			slog.String("log", first.Log), slog.Int64("seq", first.Seq))
	}
}
