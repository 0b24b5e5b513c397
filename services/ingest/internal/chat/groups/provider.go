package groups

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type providerChange struct {
	Handle string
	Member bool
}

// sqlProviderChanges returns the provider's groups that user $2 must join, and then those to leave.
var sqlProviderChanges = stmt.Query2[tenant.ID, nostr.PubKey, providerChange](`
SELECT g.handle, wanted.member FROM ingest.groups g
JOIN ingest.people p ON p.pubkey = $2 AND p.community_id = $1
CROSS JOIN LATERAL (SELECT CASE WHEN g.source = 'claim' THEN g.claim = ANY (p.groups)
    ELSE p.user_name IS NOT NULL AND EXISTS (SELECT FROM ingest.scim_members_by_key($1, g.handle, p.id))
    END) AS wanted (member)
WHERE g.community_id = $1 AND g.source <> 'manual'
    AND wanted.member <> EXISTS (SELECT FROM ingest.group_members_by_key($1, g.handle, $2))
ORDER BY wanted.member DESC`,
	stmt.ScansCommunity("groups"))

// sqlClaimants returns the keys of the current provider's people who have claim value $2.
var sqlClaimants = stmt.Query2[tenant.ID, string, nostr.PubKey](`
SELECT p.pubkey FROM ingest.people p
WHERE p.community_id = $1 AND public.whole_community(p.community_id) AND $2 = ANY (p.groups) AND p.pubkey IS NOT NULL
    AND p.issuer = (SELECT i.issuer FROM ingest.identity_providers i WHERE i.community_id = $1)`,
	stmt.ScansCommunity("people"))

// FollowProvider gives a person's key exactly the claim and SCIM groups that the provider has named.
// The key loses its channels in tx. The background job adds it to others after the commit.
func (s *Store) FollowProvider(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	changes, err := sqlProviderChanges(tx.Community, key).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("compare provider groups: %w", err)
	}
	for _, c := range changes {
		apply := Remove
		if c.Member {
			apply = Add
		}
		if err := apply(ctx, tx, c.Handle, [][]byte{key[:]}); err != nil {
			return err
		}
	}
	if len(changes) > 0 {
		tx.Effects.Committed = append(tx.Effects.Committed, s.Wake)
	}
	return nil
}

// addClaimants fills a new claim group with the people who have already signed in.
func addClaimants(ctx context.Context, tx *txn.Tx, handle, claim string) error {
	keys, err := sqlClaimants(tx.Community, claim).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find people by claim: %w", err)
	}
	return Add(ctx, tx, handle, nostr.ByteSlices(keys))
}
