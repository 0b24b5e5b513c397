package channel

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Finds a channel other than $2 that has the name $3 and that user $4 can see. It scans the
// community's channels, which the quota bounds. Indexes: channels_pkey, channel_members_pkey.
var sqlNamesake = `
SELECT ch.archived_at IS NOT NULL FROM ingest.channels ch
WHERE ch.community_id = $1 AND ch.h <> $2 AND ch.type <> 'dm' AND lower(ch.name) = lower($3)
    AND ` + access.SeesChannel("$1", "ch", "$4") + `
ORDER BY 1 LIMIT 1`

// CheckName rejects a command with a unique_name tag if another channel has the name, ignoring
// case. NIP-29 allows duplicates, so the client must ask for the check. Hidden channels do not
// count, because the rejection would reveal their names.
func CheckName(ctx context.Context, tx *txn.Tx, name string) (policy.Verdict, error) {
	if name == "" || tx.Event.Tags.Count("unique_name") == 0 {
		return policy.Verdict{}, nil
	}
	var archived bool
	err := tx.Conn.QueryRow(ctx, sqlNamesake, tx.Community, tx.Channel, name, tx.Actor[:]).Scan(&archived)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return policy.Verdict{}, nil
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("look up channel name: %w", err)
	case archived:
		return policy.Invalid("an archived channel has this name; unarchive it or choose another name"), nil
	}
	return policy.Invalid("another channel already has this name"), nil
}
