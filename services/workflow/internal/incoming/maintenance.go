package incoming

import (
	"context"
	"log/slog"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/workflow/internal/sweep"
)

// Conditions for sweep.Delete.
const (
	whereChannelDeleted = `NOT EXISTS (SELECT FROM workflow.webhook_channels_by_id(t.community_id, t.channel_id))`

	wherePurged = `community_id = $1 AND public.whole_community(community_id)`
)

var sqlPruneWebhookDeliveries = stmt.Query1[clock.Time, sweep.Batch](
	sweep.Delete("webhook_deliveries", `expires_at < $1`),
	stmt.Uses("webhook_deliveries_expiry"))

var sqlPruneWebhookThreads = stmt.Query1[clock.Time, sweep.Batch](
	sweep.Delete("webhook_threads", `public.by_deadline(expires_at) AND expires_at < $1`),
	stmt.Uses("webhook_threads_expiry"))

var sqlPruneWebhooks = stmt.Query0[sweep.Batch](
	sweep.Delete("webhooks", whereChannelDeleted), stmt.Scans("webhooks"))

var sqlPurgeWebhooks = stmt.Query1[tenant.ID, sweep.Batch](
	sweep.Delete("webhooks", wherePurged), stmt.ScansCommunity("webhooks"))

// Prune deletes a batch of expired deliveries and threads, and of deleted channels' webhooks.
func (s *Service) Prune(ctx context.Context, log *slog.Logger, now clock.Time) (more bool, err error) {
	return sweep.Prune(ctx, s.db, log, slog.LevelInfo,
		sqlPruneWebhookDeliveries(now),
		sqlPruneWebhookThreads(now),
		sqlPruneWebhooks(),
	)
}

// Purge deletes a batch of a community's webhooks. It implements commitlog.Consumer.Purge. Those of an erased user
// belong to their channels, and stay suspended.
func (s *Service) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	if p.PubKey != nil {
		return true, nil
	}
	return sweep.Purge(ctx, s.db, sqlPurgeWebhooks(p.Community))
}
