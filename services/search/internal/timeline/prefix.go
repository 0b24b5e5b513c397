package timeline

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

type idsBetweenArgs struct {
	access.Reader
	Low, High nostr.ID
}

// sqlIDsBetween returns the readable IDs among the first 16 in a range.
var sqlIDsBetween = stmt.Query[idsBetweenArgs, []byte](access.ReaderCTE+`
SELECT e.id FROM (
    SELECT * FROM ingest.events e WHERE e.community_id = @community AND e.id BETWEEN @low AND @high
    ORDER BY e.id LIMIT 16
) AS e
WHERE `+access.VisibleEvent, stmt.Uses("events_id"))

// IDsBetween returns the IDs from low to high, inclusive, that r can read. It examines 16 events, so
// the range must be narrow. r has one key.
func IDsBetween(ctx context.Context, conn *pgx.Conn, r access.Reader, low, high nostr.ID) ([][]byte, error) {
	ids, err := sqlIDsBetween(idsBetweenArgs{Reader: r, Low: low, High: high}).All(ctx, conn)
	if err != nil {
		return nil, fmt.Errorf("find event IDs: %w", err)
	}
	return ids, nil
}
