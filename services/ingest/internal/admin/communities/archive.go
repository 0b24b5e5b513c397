package communities

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlArchive = stmt.Query1[tenant.ID, time.Time](`
UPDATE ingest.communities SET archived_at = coalesce(archived_at, now()) WHERE id = $1 RETURNING archived_at`)

var sqlUnarchive = stmt.Exec1[tenant.ID](`
UPDATE ingest.communities SET archived_at = NULL
WHERE id = $1 AND NOT EXISTS (SELECT FROM commitlog.departures WHERE community_id = $1 AND state = 'moved')`)

// ErrMoved means that another cell serves the community, so this copy must stay archived.
var ErrMoved = errors.New("the community has moved to another cell")

// ArchiveCommunity stops serving a community and returns it with its new ACL version. If owner is
// not nil, it must own the community. Archiving is idempotent.
func (s *Store) ArchiveCommunity(
	ctx context.Context, id tenant.ID, owner *nostr.PubKey,
) (c Community, version uint64, err error) {
	version, err = s.db.Modify(ctx, id, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		if err := requireOwner(ctx, tx, owner); err != nil {
			return err
		}
		wasArchived := tx.CommunityState().Archived
		var archivedAt time.Time
		switch err := sqlArchive(id).Scan(ctx, tx.Conn, &archivedAt); {
		case errors.Is(err, pgx.ErrNoRows):
			return txn.ErrNoCommunity
		case err != nil || wasArchived:
			return err
		}
		tx.Audit(audit.CommunityArchived, audit.Community())
		return tx.BumpACL(ctx)
	})
	if err != nil {
		return Community{}, 0, err
	}
	c, err = s.community(ctx, id)
	return c, version, err
}

// UnarchiveCommunity undoes ArchiveCommunity. It can return ErrMoved.
func (s *Store) UnarchiveCommunity(ctx context.Context, id tenant.ID, owner *nostr.PubKey) (Community, error) {
	if _, err := s.db.Modify(ctx, id, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		if err := requireOwner(ctx, tx, owner); err != nil {
			return err
		}
		return Unarchive(ctx, tx)
	}); err != nil {
		return Community{}, err
	}
	return s.community(ctx, id)
}

// Unarchive is UnarchiveCommunity in a transaction that holds the community lock.
func Unarchive(ctx context.Context, tx *txn.Tx) error {
	if !tx.CommunityState().Archived {
		return nil
	}
	tag, err := sqlUnarchive(tx.Community).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("unarchive: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return ErrMoved
	}
	tx.Audit(audit.CommunityUnarchived, audit.Community())
	return tx.BumpACL(ctx)
}
