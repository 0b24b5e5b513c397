package channel

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type namesakeArgs struct {
	Community tenant.ID
	Channel   string
	Name      string
	Actor     nostr.PubKey
}

// sqlNamesake finds a channel other than @channel that has the name @name and that user @actor can see.
// It scans the community's channels, which the quota bounds.
var sqlNamesake = stmt.Query[namesakeArgs, bool](`
SELECT ch.archived_at IS NOT NULL FROM ingest.channels ch
WHERE ch.community_id = @community AND ch.participants IS NULL AND ch.h IS DISTINCT FROM @channel
    AND ingest.fold_case(ch.name) = (SELECT ingest.fold_case(@name))
    AND `+access.ReachedChannel("ch", "false")+` AND `+access.SeesChannel("@community", "ch", "@actor")+`
ORDER BY 1 LIMIT 1`, stmt.Uses("channels_named"))

// CheckName rejects a command with a unique_name tag if another channel has the name, ignoring
// case. NIP-29 allows duplicates, so the client must ask for the check. Hidden channels do not
// count, because the rejection would reveal their names.
func CheckName(ctx context.Context, tx *txn.Tx, name string) (policy.Verdict, error) {
	if name == "" || tx.Event.Tags.Count("unique_name") == 0 {
		return policy.Verdict{}, nil
	}
	var archived bool
	args := namesakeArgs{Community: tx.Community, Channel: tx.Channel, Name: name, Actor: tx.Actor}
	err := sqlNamesake(args).Scan(ctx, tx.Conn, &archived)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return policy.Verdict{}, nil
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("look up channel name: %w", err)
	case archived:
		return nameArchived, nil
	}
	return nameTaken, nil
}

var (
	nameTaken    = policy.Invalid("another channel already has this name").WithCode(errcode.ChannelNameTaken)
	nameArchived = policy.Invalid("an archived channel has this name; unarchive it or choose another name").
			WithCode(errcode.ChannelNameArchived)
)

// IsNameTaken reports whether v is a rejection from CheckName.
func IsNameTaken(v policy.Verdict) bool { return v == nameTaken || v == nameArchived }
