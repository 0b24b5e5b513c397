package notify

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/workflow/internal/sweep"
)

// Conditions for sweep.Delete.
const (
	// A renewal can still restore an overdue lease, and nobody would notice that push had stopped. Leases
	// expire by the wall clock, so nobody counts as a former member while that clock is not confirmed.
	whereNotAdmitted = `(SELECT public.confirmed_now() = now()) AND workflow.community_role(community_id, pubkey) IS NULL
AND NOT EXISTS (SELECT FROM workflow.overdue_leases l WHERE l.community_id = t.community_id
    AND l.pubkey = t.pubkey OFFSET 0)`

	wherePurgedSubscriber = `community_id = @community AND (@user::bytea IS NULL OR pubkey = @user
    AND created_at < @before)`

	// A user's codes keep counting toward the limits, and are pruned within a day.
	wherePurgedCommunity = `community_id = $1 AND $2::bytea IS NULL`
)

var sqlPruneDevices = stmt.Query0[sweep.Batch](
	sweep.Delete("devices", whereNotAdmitted), stmt.Scans("devices"), stmt.WallClock("runs only while it is confirmed"))

var sqlPruneEmailCodes = stmt.Query1[clock.Time, sweep.Batch](
	sweep.Delete("email_codes", `created_at < $1`), stmt.Scans("email_codes"))

var sqlPruneDigestItems = stmt.Query1[clock.Time, sweep.Batch](
	sweep.Delete("digest_items", `created_at < $1`), stmt.Scans("digest_items"))

// Resets returns the stored times that would stop notifications after a clock that was ahead has been corrected.
func Resets() []clock.Reset { return resets }

var resets = []clock.Reset{
	clock.Due("workflow.email_addresses", "mail_after", emailDelay),
	clock.Due("workflow.devices", "retry_at", 24*time.Hour), // a push service can ask for a long pause
	clock.Due("workflow.subscribers", "active_until", activeFor),
	clock.Limit("workflow.subscribers", "active_at", 0),
	clock.Limit("workflow.email_codes", "created_at", 0),
	clock.Limit("workflow.digest_items", "created_at", 0),
}

var sqlPurgeSubscribers = stmt.Query[sweep.Scope, sweep.Batch](
	sweep.Delete("subscribers", wherePurgedSubscriber),
	stmt.ScansCommunity("subscribers"), stmt.WallClock("the time is that of the request"))

var sqlPurgeEmailCodes = stmt.Query2[tenant.ID, *nostr.PubKey, sweep.Batch](
	sweep.Delete("email_codes", wherePurgedCommunity),
	stmt.ScansCommunity("email_codes"))

var sqlPurgeNotificationSettings = stmt.Query2[tenant.ID, *nostr.PubKey, sweep.Batch](
	sweep.Delete("notification_settings", wherePurgedCommunity))

// Prune deletes a batch of former members' devices, and of old email codes and digest items.
func (s *Service) Prune(ctx context.Context, log *slog.Logger, now clock.Time) (more bool, err error) {
	return sweep.Prune(ctx, s.db, log, slog.LevelInfo,
		sqlPruneDevices(),
		sqlPruneEmailCodes(now.Add(-24*time.Hour)),
		sqlPruneDigestItems(now.Add(-7*24*time.Hour)),
	)
}

// Purge deletes a batch of a community's or a user's notification state. It implements
// commitlog.Consumer.Purge.
func (s *Service) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	if p.PubKey != nil {
		if _, err := sqlWithdrawCodes(p.Community, *p.PubKey).Exec(ctx, s.db); err != nil {
			return false, fmt.Errorf("withdraw email codes: %w", err)
		}
	}
	return sweep.Purge(ctx, s.db,
		sqlPurgeSubscribers(sweep.ScopeOf(p)),
		sqlPurgeEmailCodes(p.Community, p.PubKey),
		sqlPurgeNotificationSettings(p.Community, p.PubKey),
	)
}
