package repos

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Each statement returns the IDs of the announcements. Clients list repositories by those, so an announcement is
// hidden, restored and erased with its repository.
var (
	sqlOrphan = stmt.Query3[tenant.ID, []string, nostr.PubKey, nostr.ID](`
UPDATE media.repositories SET orphaned_at = coalesce(orphaned_at, now()), orphaned_by = $3, state_key = NULL
WHERE community_id = $1 AND name = ANY ($2) RETURNING announcement`)

	sqlRestore = stmt.Query2[tenant.ID, string, nostr.ID](`
UPDATE media.repositories SET orphaned_at = NULL, state_key = NULL
WHERE community_id = $1 AND name = $2 AND orphaned_at IS NOT NULL RETURNING announcement`)

	sqlErase = stmt.Query2[tenant.ID, string, nostr.ID](`SELECT * FROM media.erase_repository($1, $2)`)
)

// Trash deletes a repository, if it exists. It authorizes nobody, and requires the community lock.
func Trash(ctx context.Context, tx *txn.Tx, name string) error { return hide(ctx, tx, []string{name}) }

func hide(ctx context.Context, tx *txn.Tx, list []string) error {
	for _, name := range list {
		if err := tx.Journal(ctx, journal.Act{Kind: journal.DeleteRepository, Target: name}); err != nil {
			return err
		}
	}
	_, err := change(ctx, tx, sqlOrphan(tx.Community, list, tx.Actor), tx.Hide)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	return err
}

// Restore brings back a deleted repository, and reports whether it still has an announcement. It returns
// pgx.ErrNoRows if there is no such repository. It requires the community lock.
func Restore(ctx context.Context, tx *txn.Tx, name string) (announced bool, err error) {
	return change(ctx, tx, sqlRestore(tx.Community, name), tx.Show)
}

// Erase deletes the contents of a deleted repository, and frees its name. Its errors and lock are as for Restore.
func Erase(ctx context.Context, tx *txn.Tx, name string) error {
	_, err := change(ctx, tx, sqlErase(tx.Community, name), tx.Erase)
	return err
}

var sqlNamesInChannel = stmt.Query2[tenant.ID, int64, string](`
SELECT name FROM media.repositories WHERE community_id = $1 AND channel_id = $2`, stmt.Uses("repositories_channel"))

// EraseWithChannel erases the repositories of the channel with the given database key. Without their channel, any
// admin of the community could adopt and read them. It requires the community lock.
func EraseWithChannel(ctx context.Context, tx *txn.Tx, channel int64) error {
	list, err := sqlNamesInChannel(tx.Community, channel).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("list the channel's repositories: %w", err)
	}
	if err := tx.Run(ctx, "delete repositories", sqlOrphan(tx.Community, list, tx.Actor).Command); err != nil {
		return err
	}
	for _, name := range list {
		if err := Erase(ctx, tx, name); err != nil {
			return err
		}
	}
	return nil
}

// change runs a statement, passes the stored announcements to apply, and reports whether there were any.
func change(
	ctx context.Context, tx *txn.Tx, statement *stmt.Rows[nostr.ID], apply func(*nostr.Event),
) (announced bool, err error) {
	ids, err := statement.All(ctx, tx.Conn)
	if err != nil || len(ids) == 0 {
		return false, fmt.Errorf("change repository: %w", cmp.Or(err, pgx.ErrNoRows))
	}
	for _, id := range ids {
		ev, err := events.Read(ctx, tx.Reader, id)
		if err != nil {
			return false, err
		}
		if ev != nil {
			apply(ev)
			announced = true
		}
	}
	return announced, nil
}
