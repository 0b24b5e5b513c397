package audit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

const (
	// maintenanceDelay precedes the first run, and the run after a failure.
	maintenanceDelay = 10 * time.Minute
	// maintenanceTimeout is long, because a run reads every log and starts over if it is interrupted.
	maintenanceTimeout = 24 * time.Hour
)

func (s *Service) runJobs(ctx context.Context) {
	lifecycle.RunJobs(ctx, "audit", s.log, s.meter, lifecycle.Job{
		Name: "verification", Interval: s.cfg.VerifyInterval, Step: lifecycle.Once(s.maintain),
		Delay: maintenanceDelay, Retry: maintenanceDelay, Timeout: max(maintenanceTimeout, s.cfg.VerifyInterval),
	})
}

// maintain verifies this replica's share of the logs and prunes the intact ones. A corrupt log is kept as evidence.
func (s *Service) maintain(ctx context.Context) error {
	communities, err := s.store.Communities(ctx)
	if err != nil {
		return err
	}
	var (
		corrupt int64
		lastErr error
		cutoff  clock.Time
	)
	if s.cfg.Retention > 0 {
		now, err := clock.Now(ctx, s.store.DB)
		if err != nil {
			return err
		}
		cutoff = now.Add(-s.cfg.Retention)
	}
	for _, community := range communities {
		if !s.replicas.Owns(community) {
			continue
		}
		log, err := s.store.Verify(ctx, community, cutoff)
		if err == nil && s.cfg.Retention > 0 {
			var dropped int64
			dropped, err = s.store.Prune(ctx, log, cutoff)
			clock.LogSweep(tenant.With(ctx, community), s.log, telemetry.LevelNotice, "audit entries", int(dropped))
		}
		if errors.Is(err, store.ErrCorrupt) {
			corrupt++
			s.log.LogAttrs(tenant.With(ctx, community), slog.LevelError, "audit log failed verification",
				slog.Any(telemetry.KeyError, err))
		} else if err != nil && !errors.Is(err, store.ErrNotFound) {
			lastErr = fmt.Errorf("community %d: %w", community, err)
		}
	}
	if lastErr == nil || corrupt > 0 { // an incomplete run must not clear an alert
		s.metrics.corrupt.Record(ctx, corrupt)
	}
	if lastErr == nil {
		s.metrics.verifiedAt.Record(ctx, time.Now().Unix())
	}
	expired, err := s.store.ExpireKeys(ctx)
	clock.LogSweep(ctx, s.log, slog.LevelInfo, "idempotency keys", expired)
	return errors.Join(lastErr, err)
}
