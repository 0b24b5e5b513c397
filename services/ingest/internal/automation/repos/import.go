package repos

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type ownerRow struct {
	Owner     nostr.PubKey
	ChannelID int64
	Deleted   bool
}

var sqlOwner = stmt.Query2[tenant.ID, string, ownerRow](`
SELECT owner, channel_id, orphaned_at IS NOT NULL AS deleted FROM media.repositories
WHERE community_id = $1 AND name = $2`)

// Import saves the repository of an announcement that another relay authorized. update states that an
// earlier import created it. Import returns a *txn.RejectedError if the name is taken.
func Import(
	ctx context.Context, tx *txn.Tx, ev *nostr.Event, a gitrepo.Announcement, channel int64, update bool,
) error {
	var row ownerRow
	switch err := sqlOwner(tx.Community, a.Name).Scan(ctx, tx.Conn, &row); {
	case errors.Is(err, pgx.ErrNoRows):
	case err != nil:
		return fmt.Errorf("read repository: %w", err)
	case row.Owner != ev.PubKey, !update && (!row.Deleted || row.ChannelID != channel):
		return &txn.RejectedError{Verdict: policy.Restricted("another repository has this name here")}
	}
	tx.Audit(audit.RepositorySaved, auditObject(a.Name, a.Channel))
	err := store(ctx, tx, saveArgs{
		Community: tx.Community, Name: a.Name, Actor: ev.PubKey, ChannelID: channel, Announcement: ev.ID,
		Rules: a.Rules, DefaultBranch: a.DefaultBranch,
	}, row.ChannelID)
	if err == nil && row.Deleted { // the source has brought it back
		_, err = Restore(ctx, tx, a.Name)
	}
	return err
}

// ImportDeletion ends access to a repository that another relay has deleted.
func ImportDeletion(ctx context.Context, tx *txn.Tx, name string) error {
	return hide(ctx, tx, []string{name})
}

// ChannelOf returns the ID of a repository's channel, or "" if either does not exist.
func ChannelOf(ctx context.Context, tx *txn.Tx, name string) (string, error) {
	a, err := readAccess(ctx, tx, name)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return "", fmt.Errorf("read repository: %w", err)
	}
	return a.Channel, nil
}
