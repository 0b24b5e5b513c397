package names

import (
	"bytes"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Every version of Unicode classifies ASCII alike.
var sqlUnicodeNames = stmt.Query0[putArgs](`
SELECT community_id AS community, pubkey, from_provider, name, skeleton FROM ingest.names
WHERE octet_length(name) > length(name)`, stmt.Scans("names"))

// The key keeps its seniority, and a name that has changed since it was read is left alone.
var sqlRehash = stmt.Exec[putArgs](`
UPDATE ingest.names SET skeleton = @skeleton
WHERE community_id = @community AND pubkey = @pubkey AND from_provider = @from_provider AND name = @name`)

// Rehash corrects the skeletons that were stored by a build with another version of Unicode. Such a build dropped
// the letters and emoji that it did not know, so an exact copy of the name would have no mark.
func Rehash(ctx context.Context, db *pgxpool.Pool) error {
	var stale []putArgs
	err := sqlUnicodeNames().Each(ctx, db, func(row putArgs) error {
		if current := skeleton(row.Name); !bytes.Equal(current, row.Skeleton) {
			row.Skeleton = current
			stale = append(stale, row)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read names: %w", err)
	}
	for _, row := range stale {
		if _, err := sqlRehash(row).Exec(ctx, db); err != nil {
			return fmt.Errorf("store the skeleton of a name: %w", err)
		}
	}
	return nil
}
