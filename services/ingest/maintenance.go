package ingest

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/declaration"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/replay"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
)

// Page sizes of maintenance jobs. The small ones limit how long a community stays locked.
const (
	rowPage      = 1000
	resealPage   = 200
	channelPage  = 100
	reminderPage = 100
	vanishPage   = 16 // users
	erasurePage  = 16 // communities
	trashPage    = 16
	leaverPage   = 16 // communities
	groupPage    = 16 // communities
)

const (
	// pruneGrace keeps expired rows a little longer, for processes whose clocks are behind.
	pruneGrace = 5 * time.Minute
	// deletedChannelGrace is how long the events of a channel that bypasses the trash are kept, so that
	// resubmissions are rejected as duplicates.
	deletedChannelGrace = time.Hour
	// purgeTimeout limits one step of a community purge. The lease is longer, so only a crashed or
	// disconnected replica loses it.
	purgeTimeout = 10 * time.Second
	purgeLease   = purgeTimeout + 5*time.Second
)

func (s *Service) jobs() []lifecycle.Job {
	resetter := &clock.Resetter{DB: s.store.Pool, Log: s.log, Resets: resets, OnCorrection: s.recheckAccess}
	replayer := replay.Replayer{DB: s.store, Accounts: s.accounts, PersonalData: s.personalData}
	return []lifecycle.Job{
		{Name: "clock", Local: true, Interval: clock.Interval, Step: lifecycle.Once(s.advanceClock)},
		resetter.Job(),
		{
			Name: "presence-bucket", Interval: 30 * time.Second, Retry: time.Second, Wake: s.bus.Changed,
			Step: s.ensureBucket, Local: true,
		},
		{Name: "postgres-settings", Interval: time.Hour, Step: s.checkDurability},
		{Name: "relay-key", Local: true, Interval: 10 * time.Second, Step: lifecycle.WhileFull(channelPage, s.syncRelayKey)},
		{Name: "escrow-secret", Local: true, Interval: time.Hour, Step: lifecycle.UntilEmpty(resealPage, s.accounts.Reseal)},
		{Name: "name-skeletons", Interval: 24 * time.Hour, Step: lifecycle.Once(s.rehashNames)},
		{
			Name: "workflow-secrets", Local: true, Interval: time.Minute,
			Step: lifecycle.WhileFull(resealPage, s.vault().Reseal),
		},
		{Name: "retention", Interval: time.Minute, Timeout: retention.Interval, Step: s.applyRetention},
		{
			Name: "storage-quotas", Local: true, Interval: 5 * time.Second, BacksOff: true,
			Step: lifecycle.Paced(s.eventQuota.Step),
		},
		{Name: "quota-usage", Local: true, Interval: time.Minute, Step: lifecycle.Once(s.headroom.Refresh)},
		{Name: "legal-holds", Local: true, Interval: time.Minute, Step: lifecycle.Sequence(
			s.countHolds,
			lifecycle.Paced(lifecycle.WhileFull(rowPage, s.sweep("held events", retention.HoldGrace, s.releaseHeldEvents))),
		)},
		{Name: "declaration", Local: true, Interval: time.Minute, Step: lifecycle.Once(s.countConflicts)},
		{Name: "age-metrics", Local: true, Interval: time.Minute, Step: lifecycle.Sequence(
			s.sampleBackup,
			sample(s.metrics.sweepLag, s.retention.Lag),
			sample(s.metrics.promptWait, s.agents.LongestWait),
		)},
		{
			Name: "expired-events", Interval: s.cfg.ExpiryInterval,
			Step: lifecycle.Paced(lifecycle.UntilEmpty(events.ErasePage, s.sweep("expired events", 0, s.expireEvents))),
		},
		{
			Name: "reminders", Interval: time.Second, BacksOff: true, DueWithin: s.store.RemindsWithin,
			Step: lifecycle.WhileFull(reminderPage, s.publishReminders),
		},
		{
			Name: "scheduled-messages", Interval: time.Second, BacksOff: true, DueWithin: s.later.DueWithin,
			Step: lifecycle.WhileFull(reminderPage, s.later.Release),
		},
		{Name: "agent-turns", Interval: 5 * time.Second, Wake: s.agents.Due.Fired, Step: s.agents.Work},
		{Name: "agent-claims", Local: true, Interval: time.Second, Step: lifecycle.Once(s.agents.WakeClaims)},
		{Name: "integrations", Interval: time.Minute, Step: lifecycle.Sequence(
			lifecycle.Paced(lifecycle.UntilEmpty(channelPage, s.bots.Announce)),
			lifecycle.Once(s.bots.PublishProfiles),
		)},
		{Name: "attestations", Interval: time.Second, Step: lifecycle.WhileFull(rowPage, s.members.ExpireAttestations)},
		{
			Name: "moderation-log", Interval: time.Hour,
			Step: lifecycle.WhileFull(rowPage, s.sweep("moderation entries", s.cfg.ModerationRetention, s.pruneModerationLog)),
		},
		{
			Name: "vanished-users", Interval: 10 * time.Minute, Wake: s.vanished.Fired,
			Step: lifecycle.UntilEmpty(vanishPage, s.store.SweepVanished),
		},
		{Name: "history-notices", Interval: time.Minute, Wake: s.rewritten.Fired, Step: s.store.AnnounceChanges},
		{
			Name: "erased-copies", Interval: time.Minute, Wake: s.erased.Fired,
			Step: lifecycle.UntilEmpty(erasurePage, s.personalData.SweepCopies),
		},
		{
			Name: "trash", Interval: time.Minute,
			Step: lifecycle.Paced(lifecycle.UntilEmpty(trashPage,
				s.sweep("items in the trash", api.TrashPeriod, s.trash.Sweep))),
		},
		{
			Name: "huddle-chats", Interval: 2 * time.Second, BacksOff: true,
			Step: lifecycle.Paced(lifecycle.UntilEmpty(trashPage, s.trash.SyncChats)),
		},
		{
			Name: "leavers", Interval: time.Minute,
			Step: lifecycle.Paced(lifecycle.UntilEmpty(leaverPage,
				s.sweep("banned keys' memberships", api.RemovalDelay, s.moderation.RemoveLeavers))),
		},
		{Name: "replays", Interval: 2 * time.Second, Step: lifecycle.UntilEmpty(erasurePage, replayer.Step)},
		{
			Name: "deleted-communities", Interval: 5 * time.Second, BacksOff: true, Wake: s.deleted.Fired,
			Step: s.purgeCommunity,
		},
		{Name: "member-lists", Interval: 2 * time.Second, BacksOff: true, Step: lifecycle.Sequence(
			lifecycle.WhileFull(channelPage, s.channels.SignMemberLists),
			lifecycle.WhileFull(channelPage, s.members.SignMemberLists),
			lifecycle.Paced(lifecycle.UntilEmpty(groupPage, s.channels.SendNotifications)),
		)},
		{
			Name: "groups", Interval: 30 * time.Second, Wake: s.regrouped.Fired,
			Step: lifecycle.UntilEmpty(groupPage, s.groups.Sweep),
		},
		{
			Name: "repository-state", Interval: 2 * time.Second, BacksOff: true,
			Step: lifecycle.WhileFull(channelPage, s.repos.PublishOutdated),
		},
		{
			Name: "channel-state", Interval: 2 * time.Second, BacksOff: true,
			Step: lifecycle.Paced(lifecycle.WhileFull(channelPage, s.channels.SignSnapshots)),
		},
		{Name: "channels", Interval: 10 * time.Second, Step: lifecycle.Sequence(
			lifecycle.WhileFull(channelPage, s.huddles.Sweep),
			lifecycle.WhileFull(channelPage, s.prune("deadlines of idle channels", 0, s.channels.ArchiveIdle)),
			lifecycle.Paced(lifecycle.UntilEmpty(events.ErasePage,
				s.sweep("rows of deleted channels", deletedChannelGrace, s.channels.SweepDeleted))),
		)},
		{Name: "expired-rows", Interval: time.Minute, Step: lifecycle.Sequence(
			lifecycle.WhileFull(rowPage, s.prune("used auth events", pruneGrace, s.credentials.PruneConsumed)),
			lifecycle.WhileFull(rowPage, s.prune("used operator events", pruneGrace, s.credentials.PruneConsumedByOperators)),
			lifecycle.WhileFull(rowPage, s.prune("expired timeouts", pruneGrace, s.moderation.PruneTimeouts)),
			lifecycle.WhileFull(rowPage, s.prune("command IDs", pruneGrace, s.store.PruneCommands)),
			lifecycle.WhileFull(rowPage, s.prune("invites", pruneGrace, s.members.PruneInvites)),
			lifecycle.WhileFull(rowPage, s.prune("credentials", pruneGrace, s.credentials.Prune)),
			lifecycle.WhileFull(rowPage, s.prune("idempotency keys", 0, s.credentials.PruneRequests)),
			lifecycle.WhileFull(rowPage, s.prune("upload URLs", 0, s.bots.PruneUploads)),
			lifecycle.WhileFull(rowPage, s.prune("device logins", 0, s.oauth.PruneLogins)),
			lifecycle.WhileFull(rowPage, s.prune("channel invites", pruneGrace, s.channels.PruneInvites)),
			lifecycle.WhileFull(rowPage, s.sweep("agent turns", agents.Retention, s.agents.Prune)),
			lifecycle.WhileFull(rowPage, s.expireBans),
		)},
		{Name: "commit-log", Local: true, Interval: 5 * time.Second, BacksOff: true, Step: lifecycle.Sequence(
			lifecycle.WhileFull(rowPage, s.trimLog),
			s.updateLogMetrics,
		)},
	}
}

// ensureBucket creates the presence bucket, which NATS may have lost.
func (s *Service) ensureBucket(ctx context.Context) (more bool, err error) {
	if !s.bus.Connected() {
		return false, nil
	}
	return false, s.bus.EnsureBucket(ctx, bus.BucketOptions{
		Name: subject.BucketPresence, TTL: s.cfg.PresenceTTL,
		MaxBytes: s.cfg.PresenceBucketSize, Replicas: s.cfg.PresenceReplicas,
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
	found, finished, err := s.relayKeys.Resign(ctx, limit)
	if found > 0 {
		s.sampledLog.LogAttrs(ctx, slog.LevelInfo, "re-signed relay state", slog.Int("events", found))
	}
	if finished {
		s.log.LogAttrs(ctx, telemetry.LevelNotice, "relay key rotation finished")
	}
	return found, err
}

func (s *Service) expireEvents(ctx context.Context, now clock.Time, limit int) (int, error) {
	deleted, err := s.store.SweepExpired(ctx, now, limit)
	s.metrics.expired.Add(ctx, int64(deleted))
	return deleted, err
}

func (s *Service) expireBans(ctx context.Context, limit int) (int, error) {
	communities, err := s.moderation.ExpireBans(ctx, limit)
	clock.LogSweep(ctx, s.log, slog.LevelInfo, "communities' expired bans", communities)
	return communities, err
}

func (s *Service) applyRetention(ctx context.Context) (more bool, err error) {
	deleted, more, err := s.retention.Sweep(ctx)
	s.metrics.oldEvents.Add(ctx, deleted.Events)
	s.metrics.oldFiles.Add(ctx, deleted.Files)
	return more, err
}

// rehashNames also runs after the start, because a restore can bring older names at any time.
func (s *Service) rehashNames(ctx context.Context) error { return names.Rehash(ctx, s.store.Pool) }

func (s *Service) countConflicts(ctx context.Context) error {
	n, err := declaration.CountConflicts(ctx, s.store.Pool)
	if err == nil {
		s.metrics.conflicts.Record(ctx, n)
	}
	return err
}

func (s *Service) sampleBackup(ctx context.Context) (more bool, err error) {
	state, err := s.store.BackupState(ctx)
	if err == nil {
		s.metrics.backupAge.Record(ctx, state.Age.Seconds())
		s.metrics.damaged.Record(ctx, state.DamagedObjects)
	}
	return false, err
}

func (s *Service) countHolds(ctx context.Context) (more bool, err error) {
	n, err := s.holds.Count(ctx)
	if err == nil {
		s.metrics.holds.Record(ctx, n)
	}
	return false, err
}

func (s *Service) releaseHeldEvents(ctx context.Context, before clock.Time, limit int) (int, error) {
	released, err := s.holds.Release(ctx, before, limit)
	s.metrics.released.Add(ctx, int64(released))
	return released, err
}

// publishReminders does not wait for the confirmed time, which would make every reminder late after an
// outage. It is enough that this replica's clock agrees with the database's.
func (s *Service) publishReminders(ctx context.Context, limit int) (int, error) {
	reading, err := s.clock.Read(ctx)
	if err != nil {
		return 0, err
	}
	now := reading.Wall
	if local := time.Now(); local.Before(now) {
		now = clock.Later(local, reading.Confirmed.Time())
	}
	published, found, err := s.store.Remind(ctx, now, limit)
	s.metrics.reminders.Add(ctx, int64(published))
	return found, err
}

func (s *Service) pruneModerationLog(ctx context.Context, before clock.Time, limit int) (int, error) {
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
	ctx = tenant.With(ctx, page.Community)
	s.metrics.purged.Add(ctx, int64(page.Removed))
	if !page.Empty {
		lifecycle.Pace(ctx, start)
		return true, nil
	}
	if err := s.presence.Purge(ctx, page.Community); err != nil {
		return false, err
	}
	finished, err := s.communities.FinishDeletion(ctx, page.RequestID, s.replicaID)
	if finished {
		s.log.LogAttrs(ctx, telemetry.LevelNotice, "community deleted", slog.String("request", page.RequestID))
	}
	return true, err
}

func (s *Service) trimLog(ctx context.Context, limit int) (int, error) {
	trimmed, dropped, err := commitlog.Trim(ctx, s.store.Pool, s.cfg.CommitLogRetention, limit)
	s.metrics.dropped.Add(ctx, int64(dropped))
	clock.LogSweep(ctx, s.log, slog.LevelDebug, "commit log entries", trimmed) // every few seconds on a busy relay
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
func sample(gauge metric.Float64Gauge, read func(context.Context) (time.Duration, error)) lifecycle.Step {
	return func(ctx context.Context) (bool, error) {
		d, err := read(ctx)
		if err == nil {
			gauge.Record(ctx, d.Seconds())
		}
		return false, err
	}
}
