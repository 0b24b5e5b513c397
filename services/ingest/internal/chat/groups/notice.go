package groups

import (
	"context"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type providerCauseRow struct {
	Source api.GroupSource
	Claim  string
	Owner  []byte
}

// sqlProviderCause returns the source of group $2, the provider's groups claim, and the owner through
// whom user $3 is in the group.
var sqlProviderCause = stmt.Query3[tenant.ID, string, nostr.PubKey, providerCauseRow](`
SELECT g.source, coalesce(i.groups_claim, '') AS claim, CASE WHEN g.source = 'claim' THEN i.groups_set_by ELSE (
    SELECT s.added_by FROM ingest.scim_members s WHERE s.community_id = $1 AND s.handle = $2
        AND s.person = (SELECT p.id FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $3)) END AS owner
FROM ingest.groups g LEFT JOIN ingest.identity_providers i ON i.community_id = $1
WHERE g.community_id = $1 AND g.handle = $2`)

// addedBy says who has put a user in a group. actor is a moderator's hex key, or "" for one of the
// provider's groups. Those name an owner too, because the relay cannot tell the provider from an owner who
// uses its SCIM token or chooses a claim that suits them.
func addedBy(ctx context.Context, tx *txn.Tx, handle string, user nostr.PubKey, actor string) (string, error) {
	if moderator, err := nostr.ParsePubKey(actor); err == nil {
		return "added by " + profileLink(moderator), nil
	}
	row, err := sqlProviderCause(tx.Community, handle, user).One(ctx, tx.Conn)
	if err != nil {
		return "", fmt.Errorf("find who added a group member: %w", err)
	}
	name := "an owner"
	if row.Owner != nil {
		name = profileLink(nostr.PubKey(row.Owner))
	}
	if row.Source == api.SourceSCIM {
		return "added through SCIM with a token of " + name, nil
	}
	// The owner must not be able to write the rest of the notice.
	row.Claim = strings.NewReplacer("`", "", "\n", "", "\r", "").Replace(row.Claim)
	return "added by the sign-in claim `" + row.Claim + "`, which " + name + " selected", nil
}
