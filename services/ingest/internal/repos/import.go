package repos

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Index: repositories_pkey.
const sqlOwner = `SELECT owner, orphaned_at IS NOT NULL FROM media.repositories WHERE community_id = $1 AND name = $2`

// Import saves the repository of an announcement that another relay authorized. update states that an
// earlier import created it. Import returns a *txn.RejectedError if the name is taken.
func Import(
	ctx context.Context, tx *txn.Tx, ev *nostr.Event, a gitrepo.Announcement, channel int64, update bool,
) error {
	var owner []byte
	var deleted bool
	switch err := tx.Conn.QueryRow(ctx, sqlOwner, tx.Community, a.Name).Scan(&owner, &deleted); {
	case errors.Is(err, pgx.ErrNoRows):
	case err != nil:
		return fmt.Errorf("read repository: %w", err)
	case nostr.PubKey(owner) != ev.PubKey, !update && !deleted:
		return &txn.RejectedError{Verdict: policy.Restricted("another repository has this name here")}
	}
	tx.Audit(audit.RepositorySaved, audit.Object{Type: "repository", ID: a.Name}.In(a.Channel))
	return tx.Exec(ctx, "save repository", sqlSave,
		tx.Community, a.Name, ev.PubKey[:], channel, ev.ID[:], a.Rules, a.DefaultBranch)
}

// ImportDeletion ends access to a repository that another relay has deleted.
func ImportDeletion(ctx context.Context, tx *txn.Tx, name string) error {
	return tx.Exec(ctx, "delete repository", sqlOrphan, tx.Community, []string{name})
}
