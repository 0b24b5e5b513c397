package incoming

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/services/workflow/internal/sweep"
)

// Conditions for sweep.Where.
const (
	whereChannelDeleted = `NOT EXISTS (
    SELECT FROM workflow.webhook_channels c WHERE c.community_id = t.community_id AND c.id = t.channel_id)`

	wherePurged = `community_id = $1 AND ($2::bytea IS NULL OR creator = $2 AND created_at < $3)`
)

// Prune deletes a batch of expired deliveries and threads, and of deleted channels' webhooks. It is a
// lifecycle.Step.
func (s *Service) Prune(ctx context.Context) (more bool, err error) {
	now := time.Now()
	return sweep.Prune(ctx, s.db,
		sweep.Where("webhook_deliveries", `expires_at < $1`, now),
		sweep.Where("webhook_threads", `expires_at < $1`, now),
		sweep.Where("webhooks", whereChannelDeleted),
	)
}

// Purge deletes a batch of a community's or a user's webhooks. It implements commitlog.Consumer.Purge.
func (s *Service) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	return sweep.Purge(ctx, s.db, sweep.Where("webhooks", wherePurged, sweep.PurgeArgs(p)...))
}
