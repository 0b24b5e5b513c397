package events

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

var sqlOwnedAgents = stmt.Query3[tenant.ID, nostr.PubKey, [][]byte, nostr.PubKey](`
SELECT q.pubkey FROM unnest($3::bytea[]) AS q (pubkey)
WHERE ` + access.Owns("$1", "$2", "q.pubkey") + ` AND NOT ` + access.LockedOut("$1", "q.pubkey"))

// OwnedAgents returns those of keys that are owner's agents, and are not locked out.
func (s *Store) OwnedAgents(
	ctx context.Context, community tenant.ID, owner nostr.PubKey, keys []nostr.PubKey,
) ([]nostr.PubKey, error) {
	owned, err := sqlOwnedAgents(community, owner, nostr.ByteSlices(keys)).All(ctx, s.Pool)
	if err != nil {
		return nil, fmt.Errorf("read owned agents: %w", err)
	}
	return owned, nil
}
