package store

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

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
	Edit nostr.ID
	// Size is the length of the event's JSON, in bytes.
	Size  int64
	Score float64
}

// Found is the result of one step of a full-text search.
type Found struct {
	// Hits are newest first. If they reach the plan's limit, the other fields are zero.
	Hits []Hit
	// Since is the created_at from which on the step has searched, or 0 if no document is older.
	Since int64
	// Spent is the step's cost and number of segments.
	Spent plan.Step
}

// Hits runs a plan from plan.Hits.
func (s *Store) Hits(ctx context.Context, p plan.Plan, observe Observer) (found Found, err error) {
	collect := func(_ int, rows pgx.Rows) (int, error) {
		found = Found{}
		var h Hit
		var id, edit []byte
		var createdAt, cost, segments pgtype.Int8
		_, err := pgx.ForEachRow(rows, []any{&createdAt, &id, &edit, &h.Size, &h.Score, &cost, &segments}, func() error {
			if id == nil {
				found.Since = createdAt.Int64
				found.Spent = plan.Step{Cost: cost.Int64, Segments: segments.Int64}
				return nil
			}
			h.CreatedAt = createdAt.Int64
			h.ID = nostr.ID(id)
			h.Edit = nostr.ID{}
			copy(h.Edit[:], edit)
			found.Hits = append(found.Hits, h)
			return nil
		})
		return len(found.Hits), err
	}
	err = s.asSlowWork(ctx, p.Reader(), func() error { return s.run(ctx, []plan.Plan{p}, collect, observe) })
	return found, err
}

type channelNamesRow struct {
	H    string
	Name string
}

var sqlChannelNames = stmt.Query1[tenant.ID, channelNamesRow](`
SELECT h, name FROM ingest.channels WHERE community_id = $1 AND participants IS NULL`,
	stmt.Uses("channels_named"))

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
