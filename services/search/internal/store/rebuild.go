package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/tenant"
)

// maxCounted is the number of events at which CountEvents stops.
const maxCounted = 10_000_000

// All statements on search.rebuilds use rebuilds_pkey.
const (
	// Index: communities_pkey.
	requestRebuild = `SELECT search.request_rebuild(id) FROM ingest.communities WHERE id = $1`

	lockRebuild = `
SELECT community_id, ord FROM search.rebuilds ORDER BY community_id LIMIT 1 FOR UPDATE SKIP LOCKED`

	// rebuildPage returns the $3 highest keys up to ord $2 that have an event, a document or both.
	//
	// Index: events_time, documents_time.
	rebuildPage = `
SELECT array_agg(ord), array_agg(seq) FROM (
    (SELECT ord, seq FROM ingest.events
    WHERE community_id = $1 AND ord <= $2 ORDER BY ord DESC FETCH FIRST ($3) ROWS WITH TIES)
    UNION
    (SELECT ord, seq FROM search.documents
    WHERE community_id = $1 AND ord <= $2 ORDER BY ord DESC FETCH FIRST ($3) ROWS WITH TIES)
    ORDER BY ord DESC FETCH FIRST ($3) ROWS WITH TIES
) AS page`

	advanceRebuild  = `UPDATE search.rebuilds SET ord = $2, scanned = scanned + $3 WHERE community_id = $1`
	finishRebuild   = `DELETE FROM search.rebuilds WHERE community_id = $1`
	rebuildProgress = `SELECT coalesce(max(scanned), 0), count(*) = 0 FROM search.rebuilds WHERE community_id = $1`

	// Index: events_pkey.
	countEvents = `SELECT count(*) FROM (SELECT FROM ingest.events WHERE community_id = $1 LIMIT $2) AS counted`
)

// RequestRebuild starts or restarts the rebuild of a community's full-text index.
func (s *Store) RequestRebuild(ctx context.Context, community tenant.ID) error {
	return s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, requestRebuild, community)
		return err
	})
}

// RebuildStep advances one requested rebuild by up to limit events. It returns false if there was
// none to work on. Any replica can take the next step.
func (s *Store) RebuildStep(ctx context.Context, limit int) (worked bool, err error) {
	err = s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		var community tenant.ID
		var high int64
		err := tx.QueryRow(ctx, lockRebuild).Scan(&community, &high)
		worked = !errors.Is(err, pgx.ErrNoRows)
		if !worked {
			return nil
		}
		if err != nil {
			return fmt.Errorf("find rebuild: %w", err)
		}
		w, err := newIndexWriter(ctx, tx, community)
		if err != nil {
			return err
		}
		return w.rebuild(ctx, high, limit)
	})
	return worked, err
}

func (w indexWriter) rebuild(ctx context.Context, high int64, limit int) error {
	var ords, seqs []int64
	err := w.tx.QueryRow(ctx, rebuildPage, w.community, high, limit).Scan(&ords, &seqs)
	if err != nil {
		return fmt.Errorf("list events to index: %w", err)
	}
	if err := w.refresh(ctx, nil, seqs); err != nil {
		return err
	}
	b := &pgx.Batch{}
	b.Queue(deleteOrphans, w.community, ords, seqs)
	if len(seqs) < limit {
		b.Queue(finishRebuild, w.community)
	} else {
		b.Queue(advanceRebuild, w.community, slices.Min(ords)-1, len(seqs))
	}
	return w.tx.SendBatch(ctx, b).Close()
}

// RebuildProgress returns the number of events that a community's rebuild has scanned. done is true
// if no rebuild is in progress.
func (s *Store) RebuildProgress(ctx context.Context, community tenant.ID) (scanned int64, done bool, err error) {
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, rebuildProgress, community).Scan(&scanned, &done)
	})
	return scanned, done, err
}

// CountEvents returns the number of events in a community, or 0 if there are too many to count.
func (s *Store) CountEvents(ctx context.Context, community tenant.ID) (n int64, err error) {
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, countEvents, community, maxCounted).Scan(&n)
	})
	if n == maxCounted {
		n = 0
	}
	return n, err
}
