package agents

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type namedAgent struct {
	PubKey nostr.PubKey
	Name   string
}

var sqlOwnersAgents = stmt.Query2[tenant.ID, nostr.PubKey, namedAgent](`
SELECT a.pubkey, hosted.name FROM ingest.agents a
CROSS JOIN ingest.hosted_agents_by_pubkey($1, a.pubkey) AS hosted
WHERE a.owner = $2 AND a.community_id = $1`, stmt.Uses("agents_owner"))

// checkName refuses to give agent the name of another agent of r.Actor, because a mention would then reach neither.
// An agent can always keep its name, so that its owner can change its other settings.
func checkName(ctx context.Context, r txn.Reader, agent nostr.PubKey, name string) error {
	owned, err := sqlOwnersAgents(r.Community, r.Actor).All(ctx, r.Conn)
	if err != nil || slices.Contains(owned, namedAgent{PubKey: agent, Name: name}) {
		return err
	}
	for _, other := range owned {
		if other.PubKey != agent && mention.Fold(other.Name) == mention.Fold(name) {
			return fault.New(fault.Conflict, fmt.Sprintf(`you already have an agent named %q; choose another name, `+
				`or get a new token for that agent with "apiary agent token"`, other.Name)).WithCode(errcode.NameTaken)
		}
	}
	return nil
}
