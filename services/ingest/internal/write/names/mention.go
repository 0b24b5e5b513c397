package names

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type membersNamedRow struct {
	PubKey nostr.PubKey
	Name   string
}

// sqlMembersNamed returns the members of channel $2 whose names have a skeleton in $3.
var sqlMembersNamed = stmt.Query3[tenant.ID, int64, [][]byte, membersNamedRow](`
SELECT DISTINCT n.pubkey, n.name FROM (SELECT DISTINCT unnest($3::bytea[])) AS q (skeleton)
CROSS JOIN LATERAL (
    SELECT pubkey, name FROM ingest.names WHERE community_id = $1 AND skeleton = q.skeleton OFFSET 0) AS n
WHERE `+access.InChannel("$1", "$2", "n.pubkey")+` AND `+access.Listed("$1", "n.pubkey"), stmt.Uses("names_skeleton"))

// Mentioned returns the members of the channel with the given database key whom text names as @Name. It
// ignores a name that several members share. missed is as in mention.Missed.
func Mentioned(
	ctx context.Context, r txn.Reader, channel int64, text string,
) (members []nostr.PubKey, missed []string, err error) {
	var skeletons [][]byte
	for _, candidate := range slices.Concat(mention.Candidates(text)...) {
		skeletons = append(skeletons, skeleton(clean(candidate)))
	}
	if len(skeletons) == 0 {
		return nil, nil, nil
	}
	keysByName := map[string][]nostr.PubKey{}
	err = sqlMembersNamed(r.Community, channel, skeletons).Each(ctx, r.Conn, func(row membersNamedRow) error {
		keysByName[row.Name] = append(keysByName[row.Name], row.PubKey)
		return nil
	})
	return mention.Find(text, keysByName), mention.Missed(text, keysByName), err
}
