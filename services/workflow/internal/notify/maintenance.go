package notify

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/workflow/internal/sweep"
)

// Conditions for sweep.Delete.
const (
	// A renewal can still restore an overdue lease, and nobody would notice that push had stopped.
	whereNotAdmitted = `workflow.community_role(community_id, pubkey) IS NULL
AND NOT EXISTS (SELECT FROM workflow.overdue_leases l WHERE l.community_id = t.community_id
    AND l.pubkey = t.pubkey OFFSET 0)`

	wherePurgedSubscriber = `community_id = @community AND (@user::bytea IS NULL OR pubkey = @user
    AND created_at < @before)`

	// A user's codes keep counting toward the limits, and are pruned within a day.
	wherePurgedCommunity = `community_id = $1 AND $2::bytea IS NULL`
)

var sqlPruneDevices = stmt.Query0[bool](sweep.Delete("devices", whereNotAdmitted), stmt.Scans("devices"))

var sqlPruneEmailCodes = stmt.Query1[time.Time, bool](
	sweep.Delete("email_codes", `created_at < $1`), stmt.Scans("email_codes"))

var sqlPruneDigestItems = stmt.Query1[time.Time, bool](
	sweep.Delete("digest_items", `created_at < $1`), stmt.Scans("digest_items"))

var sqlPurgeSubscribers = stmt.Query[sweep.Scope, bool](sweep.Delete("subscribers", wherePurgedSubscriber),
	stmt.ScansCommunity("subscribers"))

var sqlPurgeEmailCodes = stmt.Query2[tenant.ID, *nostr.PubKey, bool](sweep.Delete("email_codes", wherePurgedCommunity),
	stmt.ScansCommunity("email_codes"))

var sqlPurgeNotificationSettings = stmt.Query2[tenant.ID, *nostr.PubKey, bool](
	sweep.Delete("notification_settings", wherePurgedCommunity))

// Prune deletes a batch of former members' devices, and of old email codes and digest items. It is a
// lifecycle.Step.
func (s *Service) Prune(ctx context.Context) (more bool, err error) {
	now := time.Now()
	return sweep.Prune(ctx, s.db,
		sqlPruneDevices(),
		sqlPruneEmailCodes(now.Add(-24*time.Hour)),
		sqlPruneDigestItems(now.Add(-7*24*time.Hour)),
	)
}

// Purge deletes a batch of a community's or a user's notification state. It implements
// commitlog.Consumer.Purge.
func (s *Service) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	return sweep.Purge(ctx, s.db,
		sqlPurgeSubscribers(sweep.ScopeOf(p)),
		sqlPurgeEmailCodes(p.Community, p.PubKey),
		sqlPurgeNotificationSettings(p.Community, p.PubKey),
	)
}
