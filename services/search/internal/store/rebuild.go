package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// maxCounted is the number of events at which CountEvents stops.
const maxCounted = 10_000_000

// All statements on search.rebuilds use rebuilds_pkey.

var sqlRequestRebuild = stmt.Exec1[tenant.ID](`
SELECT search.request_rebuild(id) FROM ingest.communities WHERE id = $1`)

type lockRebuildRow struct {
	CommunityID tenant.ID
	Ord         int64
}

var sqlLockRebuild = stmt.Query0[lockRebuildRow](`
SELECT community_id, ord FROM search.rebuilds ORDER BY community_id LIMIT 1 FOR UPDATE SKIP LOCKED`,
	stmt.Uses("rebuilds_pkey"), stmt.CrossesCommunities("rebuilds"))

type rebuildPageRow struct {
	Ords []int64
	Seqs []int64
}

// sqlRebuildPage returns the $3 highest keys up to ord $2 that have an event, a document or both.
var sqlRebuildPage = stmt.Query3[tenant.ID, int64, int, rebuildPageRow](`
SELECT array_agg(ord) AS ords, array_agg(seq) AS seqs FROM (
    (SELECT ord, seq FROM ingest.events
    WHERE community_id = $1 AND public.whole_community(community_id) AND ord <= $2
    ORDER BY ord DESC FETCH FIRST ($3) ROWS WITH TIES)
    UNION
    (SELECT ord, seq FROM search.documents
    WHERE community_id = $1 AND ord <= $2 ORDER BY ord DESC FETCH FIRST ($3) ROWS WITH TIES)
    ORDER BY ord DESC FETCH FIRST ($3) ROWS WITH TIES
) AS page`, stmt.Uses("documents_time", "events_time"))

var sqlAdvanceRebuild = stmt.Exec3[tenant.ID, int64, int](`
UPDATE search.rebuilds SET ord = $2, scanned = scanned + $3 WHERE community_id = $1`)

var sqlFinishRebuild = stmt.Exec1[tenant.ID](`DELETE FROM search.rebuilds WHERE community_id = $1`)

type progressRow struct {
	Scanned int64
	Done    bool
}

var sqlRebuildProgress = stmt.Query1[tenant.ID, progressRow](`
SELECT coalesce(max(scanned), 0) AS scanned, count(*) = 0 AS done FROM search.rebuilds WHERE community_id = $1`)

var sqlRebuildingHosts = stmt.Query0[string](`
SELECT h.host FROM search.rebuilds r CROSS JOIN LATERAL (
    SELECT host FROM ingest.community_hosts WHERE community_id = r.community_id AND is_primary LIMIT 1) AS h
ORDER BY r.community_id`, stmt.Uses("rebuilds_pkey", "community_hosts_community"),
	stmt.CrossesCommunities("rebuilds"))

var sqlCountEvents = stmt.Query2[tenant.ID, int, int64](`
SELECT count(*) FROM (SELECT FROM ingest.events WHERE community_id = $1 AND public.whole_community(community_id)
    LIMIT $2) AS counted`, stmt.Uses("events_time"))

// RequestRebuild starts or restarts the rebuild of a community's full-text index.
func (s *Store) RequestRebuild(ctx context.Context, community tenant.ID) error {
	return s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := sqlRequestRebuild(community).Exec(ctx, tx)
		return err
	})
}

// RebuildStep advances one requested rebuild by up to limit events. It returns false if there was
// none to work on. Any replica can take the next step.
func (s *Store) RebuildStep(ctx context.Context, limit int) (worked bool, err error) {
	err = s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		row, err := sqlLockRebuild().One(ctx, tx)
		worked = !errors.Is(err, pgx.ErrNoRows)
		if !worked {
			return nil
		}
		if err != nil {
			return fmt.Errorf("find rebuild: %w", err)
		}
		w, err := newIndexWriter(ctx, tx, row.CommunityID)
		if err != nil {
			return err
		}
		return w.rebuild(ctx, row.Ord, limit)
	})
	return worked, err
}

func (w indexWriter) rebuild(ctx context.Context, high int64, limit int) error {
	row, err := sqlRebuildPage(w.community, high, limit).One(ctx, w.tx)
	if err != nil {
		return fmt.Errorf("list events to index: %w", err)
	}
	if err := w.refresh(ctx, nil, row.Seqs); err != nil {
		return err
	}
	b := &pgx.Batch{}
	sqlDeleteOrphans(w.community, row.Ords, row.Seqs).Queue(b)
	if len(row.Seqs) < limit {
		sqlFinishRebuild(w.community).Queue(b)
	} else {
		sqlAdvanceRebuild(w.community, slices.Min(row.Ords)-1, len(row.Seqs)).Queue(b)
	}
	return w.tx.SendBatch(ctx, b).Close()
}

// RebuildProgress returns the number of events that a community's rebuild has scanned. done is true
// if no rebuild is in progress.
func (s *Store) RebuildProgress(ctx context.Context, community tenant.ID) (scanned int64, done bool, err error) {
	var row progressRow
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return sqlRebuildProgress(community).Scan(ctx, conn, &row)
	})
	return row.Scanned, row.Done, err
}

// RebuildingHosts returns the primary hostname of each community whose rebuild has not finished.
func (s *Store) RebuildingHosts(ctx context.Context) (hosts []string, err error) {
	err = s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		hosts, err = sqlRebuildingHosts().All(ctx, conn)
		return err
	})
	return hosts, err
}

// CountEvents returns the number of events in a community, or 0 if there are too many to count.
func (s *Store) CountEvents(ctx context.Context, community tenant.ID) (n int64, err error) {
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return sqlCountEvents(community, maxCounted).Scan(ctx, conn, &n)
	})
	if n == maxCounted {
		n = 0
	}
	return n, err
}
