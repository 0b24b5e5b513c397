package settings

import (
	"context"
	"fmt"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlHasMembers counts the owners who have yet to sign in.
var sqlHasMembers = stmt.Query1[tenant.ID, bool](`
SELECT EXISTS (SELECT FROM ingest.community_members m
        WHERE community_id = $1 AND NOT `+access.HasBan("$1", "m.pubkey")+`)
    OR EXISTS (SELECT FROM ingest.identity_providers WHERE community_id = $1 AND owner_groups || owner_emails <> '{}')`,
	stmt.ScansCommunity("community_members"))

var sqlRequiresSignIn = stmt.Query1[tenant.ID, bool](`
SELECT EXISTS (SELECT FROM ingest.identity_providers WHERE community_id = $1 AND required)`)

// Without a closed community they admit nobody, but would still pass on bans.
var sqlDeleteProvisionalAgents = stmt.Exec1[tenant.ID](`
DELETE FROM ingest.agents WHERE community_id = $1 AND public.whole_community(community_id) AND provisional`,
	stmt.ScansCommunity("agents"))

// sqlHoldChanged starts the grace period of a hold that has ended.
var sqlHoldChanged = stmt.Exec1[tenant.ID](`UPDATE ingest.communities SET hold_changed_at = now() WHERE id = $1`)

// The trigger ingest.delay_retention decides when a shorter period starts.
var sqlScheduleSweep = stmt.Exec1[tenant.ID](`
UPDATE ingest.communities SET retention_due_at = interval '1 hour'
    + greatest(clock_timestamp(), (SELECT c.confirmed_at FROM public.apiary_clock c WHERE c.id = 1))
WHERE id = $1`)

// Errors that the state of a community causes.
var (
	// ErrNoMembers means that closing the community would lock everyone out.
	ErrNoMembers = fault.New(fault.Exists, "add an owner before closing the community").WithCode(errcode.NoMembers)
	// ErrRequiresSignIn means that opening the community would admit keys without company sign-in.
	ErrRequiresSignIn = fault.New(fault.Exists,
		"the community requires company sign-in; an owner must turn that off first").WithCode(errcode.SignInEnforced)
)

// applyEffects does what a change needs besides being stored. changed has only the fields that differ.
func applyEffects(ctx context.Context, tx *txn.Tx, changed *api.Settings) error {
	if changed.RetentionDays != nil {
		if err := ScheduleSweep(ctx, tx, "", *changed.RetentionDays); err != nil {
			return err
		}
	}
	if changed.TokenDays != nil {
		if err := credential.Shorten(ctx, tx, *changed.TokenDays, api.TokenCredential, api.AssistantCredential); err != nil {
			return err
		}
	}
	if changed.SessionDays != nil {
		if err := credential.Shorten(ctx, tx, *changed.SessionDays, api.SessionCredential); err != nil {
			return err
		}
	}
	if changed.LegalHold != nil {
		if err := tx.Run(ctx, "record change of hold", sqlHoldChanged(tx.Community)); err != nil {
			return err
		}
	}
	if changed.Access != nil {
		if err := changeAccess(ctx, tx, *changed.Access); err != nil {
			return err
		}
	}
	if changed.Access == nil && changed.Agents == nil && changed.Quotas == nil {
		return nil
	}
	// Gateways must see these immediately.
	return tx.RevokeAll(ctx)
}

// HasMembers reports whether someone could use the community if it were closed.
func HasMembers(ctx context.Context, tx *txn.Tx) (bool, error) {
	hasMembers, err := sqlHasMembers(tx.Community).One(ctx, tx.Conn)
	if err != nil {
		return false, fmt.Errorf("check for members: %w", err)
	}
	return hasMembers, nil
}

// checkClosing returns ErrNoMembers if changed would lock everyone out. A declaration is exempt,
// because no community may stay more open than declared.
func checkClosing(ctx context.Context, tx *txn.Tx, changed *api.Settings) error {
	if changed.Access == nil || *changed.Access != api.AccessClosed {
		return nil
	}
	hasMembers, err := HasMembers(ctx, tx)
	if err == nil && !hasMembers {
		return ErrNoMembers
	}
	return err
}

func changeAccess(ctx context.Context, tx *txn.Tx, access api.Access) error {
	if access == api.AccessClosed {
		return nil
	}
	var required bool
	if err := sqlRequiresSignIn(tx.Community).Scan(ctx, tx.Conn, &required); err != nil {
		return fmt.Errorf("check for required sign-in: %w", err)
	}
	if required {
		return ErrRequiresSignIn
	}
	return tx.Run(ctx, "delete provisional agents", sqlDeleteProvisionalAgents(tx.Community))
}

// ScheduleSweep audits a new retention period of channel h, or of the community if h is empty. It
// stops a sweep that is running, and starts the next one in an hour. It requires the community lock.
func ScheduleSweep(ctx context.Context, tx *txn.Tx, h string, days int) error {
	tx.Audit(audit.RetentionUpdated, audit.Community().In(h).With("days", strconv.Itoa(days)))
	return tx.Run(ctx, "schedule retention", sqlScheduleSweep(tx.Community))
}
