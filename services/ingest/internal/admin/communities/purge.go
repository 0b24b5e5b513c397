package communities

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// sqlLease renews the caller's lease or takes over an expired one. The row lock keeps a step that
// outlives its lease from overlapping with the next holder.
var sqlLease = stmt.Query2[string, float64, PurgeStep](`
UPDATE ingest.community_deletions d
SET lease_holder = $1, lease_until = now() + make_interval(secs => $2)
WHERE d.request_id = (
    SELECT request_id FROM ingest.community_deletions
    WHERE finished_at IS NULL AND (lease_holder = $1 OR lease_until < now())
    ORDER BY requested_at, request_id LIMIT 1 FOR UPDATE SKIP LOCKED)
RETURNING d.request_id, d.community_id AS community`, stmt.Uses("community_deletions_open"),
	stmt.WallClock("the deletion was requested"), stmt.CrossesCommunities("community_deletions"))

var sqlAddRemoved = stmt.Exec2[string, int](`
UPDATE ingest.community_deletions SET removed = removed + $2 WHERE request_id = $1`,
	stmt.CrossesCommunities("community_deletions"))

// The community's hosts remain and become retired.
var sqlDropCommunity = stmt.Exec1[tenant.ID](`DELETE FROM ingest.communities WHERE id = $1`)

var sqlFinishDeletion = stmt.Query2[string, string, tenant.ID](`
UPDATE ingest.community_deletions SET finished_at = now()
WHERE request_id = $1 AND finished_at IS NULL AND lease_holder = $2
RETURNING community_id`, stmt.Uses("community_deletions_open"), stmt.CrossesCommunities("community_deletions"))

// purgeStatements each delete up to $2 rows of community $1. Referencing rows go before referenced
// ones, to avoid unbounded cascades.
var purgeStatements = func() (list []func(tenant.ID, int) stmt.Command) {
	for _, table := range slices.Backward(schema.Tables()) {
		if table.NoPurge == "" {
			list = append(list, purgeTable(table.Name))
		}
	}
	return list
}()

// purgeTable returns the purge statement for a table with an index that starts with
// community_id. The rows are no longer updated, so their ctids are stable.
func purgeTable(table string) func(tenant.ID, int) stmt.Command {
	_, name, _ := strings.Cut(table, ".")
	return stmt.Exec2[tenant.ID, int](`
DELETE FROM `+table+` WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM `+table+` WHERE community_id = $1 AND public.whole_community(community_id) LIMIT $2))`,
		stmt.ScansCommunity(name))
}

// PurgeStep is the result of one PurgeCommunity call.
type PurgeStep struct {
	// RequestID identifies the deletion. It is empty if there was no work.
	RequestID string
	Community tenant.ID
	// Removed is the number of rows deleted.
	Removed int
	// Empty is true if no rows remain, so the caller should call FinishDeletion.
	Empty bool
}

// PurgeCommunity deletes up to limit rows of one community that is marked for deletion. Each call
// leases the community to the named replica, so another replica takes over only after the lease
// expires.
func (s *Store) PurgeCommunity(
	ctx context.Context, replica string, lease time.Duration, limit int,
) (step PurgeStep, err error) {
	err = s.db.InTx(ctx, func(conn *pgx.Conn) error {
		step = PurgeStep{}
		switch err := sqlLease(replica, lease.Seconds()).Scan(ctx, conn, &step); {
		case errors.Is(err, pgx.ErrNoRows):
			return nil
		case err != nil:
			return fmt.Errorf("acquire lease: %w", err)
		}
		if step.Removed, err = purgeRows(ctx, conn, step.Community, limit); err != nil {
			return err
		}
		step.Empty = step.Removed == 0
		_, err = sqlAddRemoved(step.RequestID, step.Removed).Exec(ctx, conn)
		return err
	})
	if err != nil {
		return PurgeStep{}, fmt.Errorf("purge community: %w", err)
	}
	return step, nil
}

func purgeRows(ctx context.Context, conn *pgx.Conn, community tenant.ID, limit int) (removed int, err error) {
	for _, statement := range purgeStatements {
		if removed >= limit {
			break
		}
		tag, err := statement(community, limit-removed).Exec(ctx, conn)
		if err != nil {
			return 0, fmt.Errorf("purge rows: %w", err)
		}
		removed += int(tag.RowsAffected())
	}
	return removed, nil
}

// FinishDeletion deletes the row of a fully purged community, retires its hosts and asks the other
// services to purge their data. It returns false if another replica has taken over the lease.
func (s *Store) FinishDeletion(ctx context.Context, requestID, replica string) (bool, error) {
	finished := false
	err := s.db.InTx(ctx, func(conn *pgx.Conn) error {
		finished = false
		var community tenant.ID
		switch err := sqlFinishDeletion(requestID, replica).Scan(ctx, conn, &community); {
		case errors.Is(err, pgx.ErrNoRows):
			return nil
		case err != nil:
			return err
		}
		finished = true
		b := &pgx.Batch{}
		sqlDropCommunity(community).Queue(b)
		commitlog.Purge{Community: community}.Queue(b)
		return conn.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return false, fmt.Errorf("finish deletion: %w", err)
	}
	return finished, nil
}
