package moderation

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type decidedByRow struct {
	DecidedBy  []byte
	TimedOutBy []byte
}

// sqlDecidedBy returns who imposed the user's current ban and timeout.
var sqlDecidedBy = stmt.Query2[tenant.ID, nostr.PubKey, decidedByRow](`
SELECT (SELECT decided_by FROM ingest.banned_pubkeys
        WHERE community_id = $1 AND pubkey = $2 AND (expires_at IS NULL OR expires_at > now())) AS decided_by,
    (SELECT decided_by FROM ingest.timeouts WHERE community_id = $1 AND pubkey = $2
        AND expires_at > now()) AS timed_out_by`)

// Imported is a ban or timeout that another relay has imposed or lifted.
type Imported struct {
	Sanction

	Timeout, Lifted bool
	// Source holds that relay's keys. The first is recorded as having decided.
	Source []nostr.PubKey
}

// Import applies s, unless the user is under a sanction of the same type that was decided here.
func Import(ctx context.Context, tx *txn.Tx, s Imported) error {
	var row decidedByRow
	if err := sqlDecidedBy(tx.Community, s.Target).Scan(ctx, tx.Conn, &row); err != nil {
		return fmt.Errorf("read sanctions: %w", err)
	}
	decidedBy := row.DecidedBy
	if s.Timeout {
		decidedBy = row.TimedOutBy
	}
	bySource := slices.ContainsFunc(s.Source, func(key nostr.PubKey) bool { return slices.Equal(key[:], decidedBy) })
	if !bySource && (decidedBy != nil || s.Lifted) {
		return nil
	}
	s.Reason = strings.ToValidUTF8(s.Reason[:min(len(s.Reason), api.MaxReasonBytes)], "")
	operator := tx.Actor
	tx.Actor = s.Source[0]
	defer func() { tx.Actor = operator }()
	object := sanctionObject(tx, &s.Sanction).With("cause", "import")
	switch {
	case s.Timeout && s.Lifted:
		tx.Audit(audit.UserTimeoutLifted, object)
		return tx.Run(ctx, "lift timeout", sqlUntimeout(tx.Community, s.Target))
	case s.Timeout:
		tx.Audit(audit.UserTimedOut, object)
		return timeOut(ctx, tx, &s.Sanction)
	case s.Lifted:
		v, err := unban(ctx, tx, s.Target, ByModerator)
		if v.Accepted() {
			tx.Audit(audit.UserUnbanned, object)
		}
		return err
	}
	tx.Audit(audit.UserBanned, object)
	return ban(ctx, tx, &s.Sanction)
}
