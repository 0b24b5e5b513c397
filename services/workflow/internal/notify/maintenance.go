package notify

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/services/workflow/internal/sweep"
)

// Conditions for sweep.Where.
const (
	// A renewal can still restore an overdue lease, and nobody would notice that push had stopped.
	whereNotAdmitted = `workflow.community_role(community_id, pubkey) IS NULL
AND NOT EXISTS (SELECT FROM workflow.overdue_leases l WHERE l.community_id = t.community_id AND l.pubkey = t.pubkey)`

	wherePurgedSubscriber = `community_id = $1 AND ($2::bytea IS NULL OR pubkey = $2 AND created_at < $3)`

	// A user's codes keep counting toward the limits, and are pruned within a day.
	wherePurgedCommunity = `community_id = $1 AND $2::bytea IS NULL`
)

// Prune deletes a batch of former members' devices, and of old email codes and digest items. It is a
// lifecycle.Step.
func (s *Service) Prune(ctx context.Context) (more bool, err error) {
	now := time.Now()
	return sweep.Prune(ctx, s.db,
		sweep.Where("devices", whereNotAdmitted),
		sweep.Where("email_codes", `created_at < $1`, now.Add(-24*time.Hour)),
		sweep.Where("digest_items", `created_at < $1`, now.Add(-7*24*time.Hour)),
	)
}

// Purge deletes a batch of a community's or a user's notification state. It implements
// commitlog.Consumer.Purge.
func (s *Service) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	args := sweep.PurgeArgs(p)
	return sweep.Purge(ctx, s.db,
		sweep.Where("subscribers", wherePurgedSubscriber, args...),
		sweep.Where("email_codes", wherePurgedCommunity, args[:2]...),
		sweep.Where("notification_settings", wherePurgedCommunity, args[:2]...),
	)
}
