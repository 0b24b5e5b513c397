package ingest

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/retention"
)

// Page sizes of maintenance jobs. The small ones limit how long a community stays locked.
const (
	rowPage      = 1000
	expiryPage   = 200
	channelPage  = 100
	reminderPage = 100
	vanishPage   = 16 // users
	groupPage    = 16 // communities
)

const (
	// pruneGrace keeps expired rows a little longer, for processes whose clocks are behind.
	pruneGrace = 5 * time.Minute
	// deletedChannelGrace is how long a deleted channel's events are kept, so that resubmissions are
	// rejected as duplicates.
	deletedChannelGrace = time.Hour
	// purgeTimeout limits one step of a community purge. The lease is longer, so only a crashed or
	// disconnected replica loses it.
	purgeTimeout = 10 * time.Second
	purgeLease   = purgeTimeout + 5*time.Second
)

func (s *Service) jobs() []job {
	return []job{
		{name: "presence-bucket", interval: 30 * time.Second, retry: time.Second, wake: s.bus.Changed, step: s.ensureBucket},
		{name: "postgres-settings", interval: time.Hour, step: s.checkDurability},
		{name: "relay-key", interval: 10 * time.Second, step: whileFull(channelPage, s.syncRelayKey)},
		{name: "escrow-secret", interval: time.Hour, step: untilEmpty(expiryPage, s.people.Reseal)},
		{name: "retention", interval: time.Minute, timeout: retention.Lease, step: s.applyRetention},
		{name: "age-metrics", interval: time.Minute, step: sequence(
			sample(s.metrics.backupAge, s.store.BackupAge),
			sample(s.metrics.sweepLag, s.retention.Lag),
		)},
		{
			name: "expired-events", interval: s.cfg.ExpiryInterval,
			step: untilEmpty(expiryPage, s.olderThan(0, s.expireEvents)),
		},
		{name: "reminders", interval: time.Second, step: whileFull(reminderPage, s.olderThan(0, s.publishReminders))},
		{name: "attestations", interval: time.Second, step: whileFull(rowPage, s.members.ExpireAttestations)},
		{
			name: "moderation-log", interval: time.Hour,
			step: whileFull(rowPage, s.olderThan(s.cfg.ModerationRetention, s.pruneModerationLog)),
		},
		{
			name: "vanished-users", interval: 10 * time.Minute, wake: s.vanished.fired,
			step: untilEmpty(vanishPage, s.store.SweepVanished),
		},
		{name: "deleted-communities", interval: 5 * time.Second, wake: s.deleted.fired, step: s.purgeCommunity},
		{name: "member-lists", interval: 2 * time.Second, step: sequence(
			whileFull(channelPage, s.channels.SignMemberLists),
			whileFull(channelPage, s.members.SignMemberLists),
		)},
		{name: "groups", interval: 30 * time.Second, wake: s.regrouped.fired, step: untilEmpty(groupPage, s.groups.Sweep)},
		{name: "repository-state", interval: 2 * time.Second, step: whileFull(channelPage, s.repos.PublishOutdated)},
		{name: "channels", interval: 10 * time.Second, step: sequence(
			whileFull(channelPage, s.huddles.Sweep),
			whileFull(channelPage, s.olderThan(0, s.channels.ArchiveIdle)),
			whileFull(channelPage, s.channels.SignSnapshots),
			untilEmpty(channelPage, s.olderThan(deletedChannelGrace, s.channels.SweepDeleted)),
		)},
		{name: "expired-rows", interval: time.Minute, step: sequence(
			whileFull(rowPage, s.olderThan(pruneGrace, s.tokens.PruneConsumed)),
			whileFull(rowPage, s.olderThan(pruneGrace, s.tokens.PruneConsumedByOperators)),
			whileFull(rowPage, s.olderThan(pruneGrace, s.moderation.PruneTimeouts)),
			whileFull(rowPage, s.olderThan(pruneGrace, s.store.PruneCommands)),
			whileFull(rowPage, s.olderThan(pruneGrace, s.members.PruneInvites)),
			whileFull(rowPage, s.olderThan(pruneGrace, s.tokens.Prune)),
			whileFull(rowPage, s.olderThan(pruneGrace, s.channels.PruneInvites)),
			whileFull(rowPage, s.moderation.ExpireBans),
		)},
		{name: "commit-log", interval: 5 * time.Second, step: sequence(
			whileFull(rowPage, s.trimLog),
			s.updateLogMetrics,
		)},
	}
}

func (s *Service) runJobs(ctx context.Context, ready func()) error {
	var running sync.WaitGroup
	for _, j := range s.jobs() {
		running.Go(func() { j.run(ctx, s.sampledLog) })
	}
	ready()
	running.Wait()
	return nil
}

// olderThan calls fn with the database's time minus age. A replica's own clock could be wrong and
// make it delete data too early.
func (s *Service) olderThan(age time.Duration, fn func(context.Context, time.Time, int) (int, error)) pageFunc {
	return func(ctx context.Context, limit int) (int, error) {
		now, err := s.store.Now(ctx)
		if err != nil {
			return 0, err
		}
		return fn(ctx, now.Add(-age), limit)
	}
}

// ensureBucket creates the presence bucket, which NATS may have lost.
func (s *Service) ensureBucket(ctx context.Context) (more bool, err error) {
	if !s.bus.Connected() {
		return false, nil
	}
	return false, s.bus.EnsureBucket(ctx, bus.BucketOptions{
		Name: subject.BucketPresence, Description: "Online users, with one key per user and gateway.",
		TTL: s.cfg.PresenceTTL, MaxBytes: s.cfg.PresenceBucketSize, Replicas: s.cfg.PresenceReplicas,
	})
}

// checkDurability warns about unsafe Postgres settings. They are not an error, because test servers
// use them on purpose.
func (s *Service) checkDurability(ctx context.Context) (more bool, err error) {
	unsafe, err := s.store.UnsafeSettings(ctx)
	if len(unsafe) > 0 {
		s.log.LogAttrs(ctx, slog.LevelWarn,
			"unsafe Postgres settings: a host crash may lose acknowledged events and corrupt the database",
			slog.Any("settings_off", unsafe))
	}
	return false, err
}

func (s *Service) syncRelayKey(ctx context.Context, limit int) (int, error) {
	if err := s.relayKeys.Register(ctx); err != nil {
		return 0, err
	}
	found, finished, err := s.relayKeys.Resign(ctx, limit)
	if found > 0 {
		s.sampledLog.LogAttrs(ctx, slog.LevelInfo, "re-signed relay state", slog.Int("events", found))
	}
	if finished {
		s.log.LogAttrs(ctx, slog.LevelInfo, "relay key rotation finished")
	}
	return found, err
}

func (s *Service) expireEvents(ctx context.Context, now time.Time, limit int) (int, error) {
	deleted, err := s.store.SweepExpired(ctx, now, limit)
	s.metrics.expired.Add(ctx, int64(deleted))
	return deleted, err
}

func (s *Service) applyRetention(ctx context.Context) (more bool, err error) {
	deleted, more, err := s.retention.Sweep(ctx)
	s.metrics.oldEvents.Add(ctx, deleted.Events)
	s.metrics.oldFiles.Add(ctx, deleted.Files)
	return more, err
}

func (s *Service) publishReminders(ctx context.Context, now time.Time, limit int) (int, error) {
	published, found, err := s.store.Remind(ctx, now, limit)
	s.metrics.reminders.Add(ctx, int64(published))
	return found, err
}

func (s *Service) pruneModerationLog(ctx context.Context, before time.Time, limit int) (int, error) {
	if s.cfg.ModerationRetention == 0 {
		return 0, nil
	}
	return modlog.Prune(ctx, s.store.DB, before, limit)
}

// purgeCommunity deletes one page of a deleted community's rows, or finishes the deletion.
func (s *Service) purgeCommunity(ctx context.Context) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	start := time.Now()
	page, err := s.communities.PurgeCommunity(ctx, s.replicaID, purgeLease, rowPage)
	if err != nil || page.RequestID == "" {
		return false, err
	}
	ctx = tenant.With(ctx, tenant.ID(page.Community))
	s.metrics.purged.Add(ctx, int64(page.Removed))
	if !page.Empty {
		lifecycle.Sleep(ctx, time.Since(start)) // limit the load on the database
		return true, nil
	}
	if err := s.presence.Purge(ctx, page.Community); err != nil {
		return false, err
	}
	finished, err := s.communities.FinishDeletion(ctx, page.RequestID, s.replicaID)
	if finished {
		s.log.LogAttrs(ctx, slog.LevelInfo, "community deleted", slog.String("request", page.RequestID))
	}
	return true, err
}

func (s *Service) trimLog(ctx context.Context, limit int) (int, error) {
	trimmed, dropped, err := commitlog.Trim(ctx, s.store.Pool, s.cfg.CommitLogRetention, limit)
	s.metrics.dropped.Add(ctx, int64(dropped))
	if dropped > 0 {
		s.sampledLog.LogAttrs(ctx, slog.LevelError,
			"dropped unprocessed entries; fix the lagging consumer or raise commit-log-retention", slog.Int("entries", dropped))
	}
	return trimmed + dropped, err
}

func (s *Service) updateLogMetrics(ctx context.Context) (more bool, err error) {
	stats, err := commitlog.ReadStats(ctx, s.store.Pool)
	if err == nil {
		s.metrics.logStats.Store(&stats)
	}
	return false, err
}

// sample returns a step that sets gauge to the result of read, in seconds.
func sample(gauge metric.Float64Gauge, read func(context.Context) (time.Duration, error)) step {
	return func(ctx context.Context) (bool, error) {
		d, err := read(ctx)
		if err == nil {
			gauge.Record(ctx, d.Seconds())
		}
		return false, err
	}
}
