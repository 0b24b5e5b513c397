package timeline

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// sqlIDsBetween returns the readable IDs among the first 16 from $4 to $5. Index: events_id.
var sqlIDsBetween = statement(`
SELECT e.id FROM (
    SELECT * FROM ingest.events e WHERE e.community_id = @community AND e.id BETWEEN $4 AND $5 ORDER BY e.id LIMIT 16
) AS e
WHERE ` + access.VisibleEvent + ` AND ` + access.Unexpired("e", "$3"))

// IDsBetween returns the IDs from low to high, inclusive, that r can read. It examines 16 events, so
// the range must be narrow. r has one key.
func IDsBetween(ctx context.Context, conn *pgx.Conn, r access.Reader, low, high nostr.ID) ([][]byte, error) {
	rows, err := conn.Query(ctx, sqlIDsBetween, arguments(r, low[:], high[:])...)
	if err != nil {
		return nil, fmt.Errorf("find event IDs: %w", err)
	}
	return pgx.CollectRows(rows, pgx.RowTo[[]byte])
}
