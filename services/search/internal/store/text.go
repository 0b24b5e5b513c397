package store

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// Hit is a full-text match.
type Hit struct {
	CreatedAt int64
	ID        nostr.ID
	// Edit is the edit whose text matched, or zero if the event was not edited.
	Edit  nostr.ID
	Score float64
}

// Hits runs a plan from plan.Hits.
func (s *Store) Hits(ctx context.Context, p plan.Plan, observe Observer) (hits []Hit, err error) {
	collect := func(rows pgx.Rows) (n int, err error) {
		hits, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (h Hit, err error) {
			var id, edit []byte
			err = row.Scan(&h.CreatedAt, &id, &edit, &h.Score)
			copy(h.ID[:], id)
			copy(h.Edit[:], edit)
			return h, err
		})
		return len(hits), err
	}
	err = s.run(ctx, []plan.Plan{p}, func() {}, collect, observe)
	return hits, err
}

type channelNamesRow struct {
	H    string
	Name string
}

var sqlChannelNames = stmt.Query1[tenant.ID, channelNamesRow](`
SELECT h, name FROM ingest.channels WHERE community_id = $1 AND public.whole_community(community_id) AND type <> 'dm'`,
	stmt.ScansCommunity("channels"))

// ChannelsNamed returns the IDs of the channels that have one of the names, compared by
// fulltext.NameKey. It does not check access, so the result must only be used to narrow a query.
func (s *Store) ChannelsNamed(ctx context.Context, community tenant.ID, names []string) (ids []string, err error) {
	keys := make([]string, len(names))
	for i, name := range names {
		keys[i] = fulltext.NameKey(name)
	}
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		ids = nil
		err = sqlChannelNames(community).Each(ctx, conn, func(row channelNamesRow) error {
			if slices.Contains(keys, fulltext.NameKey(row.Name)) {
				ids = append(ids, row.H)
			}
			return nil
		})
		return err
	})
	return ids, err
}
