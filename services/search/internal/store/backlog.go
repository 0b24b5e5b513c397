package store

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

type takeBacklogRow struct {
	Community tenant.ID
	Seqs      []int64
}

// sqlTakeBacklog removes the entries of one community from among the $1 oldest.
var sqlTakeBacklog = stmt.Query1[int, takeBacklogRow](`
WITH oldest AS MATERIALIZED (
    SELECT position, community_id FROM search.backlog ORDER BY position LIMIT $1 FOR UPDATE SKIP LOCKED
), taken AS (
    DELETE FROM search.backlog WHERE position = ANY (ARRAY(
        SELECT position FROM oldest WHERE community_id = (SELECT community_id FROM oldest LIMIT 1)))
    RETURNING community_id, seq
)
SELECT coalesce(min(community_id), 0) AS community, array_agg(seq) AS seqs FROM taken`, stmt.Uses("backlog_pkey"))

// IndexBacklog indexes up to limit events of the kinds that the previous release does not index, and returns
// their number.
func (s *Store) IndexBacklog(ctx context.Context, limit int) (int, error) {
	var row takeBacklogRow
	err := s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		err := sqlTakeBacklog(limit).Scan(ctx, tx, &row)
		if err != nil || len(row.Seqs) == 0 {
			return err
		}
		w, err := newIndexWriter(ctx, tx, row.Community)
		if err != nil {
			return err
		}
		return w.refresh(ctx, nil, row.Seqs)
	})
	return len(row.Seqs), err
}
