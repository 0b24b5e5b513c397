package account

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const purposeAgentKey = "agent key"

// selectAgentKeys covers hosted agents and bots.
const selectAgentKeys = `
SELECT a.community_id AS community, c.uuid::text AS community_uuid, a.pubkey, a.sealed_key AS sealed
FROM (SELECT community_id, pubkey, sealed_key FROM ingest.hosted_agents
    UNION ALL SELECT community_id, pubkey, sealed_key FROM ingest.bots) AS a
JOIN ingest.communities c ON c.id = a.community_id`

var sqlAgentKey = stmt.Query2[tenant.ID, nostr.PubKey, agentKey](
	selectAgentKeys + ` WHERE a.community_id = $1 AND a.pubkey = $2`)

var sqlStaleAgents = stmt.Query2[[][]byte, int, agentKey](
	selectAgentKeys+` WHERE substr(a.sealed_key, 1, 4) = ANY ($1::bytea[]) LIMIT $2`,
	stmt.Scans("bots", "communities", "hosted_agents"))

var sqlResealAgent = stmt.Exec3[tenant.ID, []byte, []byte](`
WITH bot AS (UPDATE ingest.bots SET sealed_key = $3 WHERE community_id = $1 AND pubkey = $2)
UPDATE ingest.hosted_agents SET sealed_key = $3 WHERE community_id = $1 AND pubkey = $2`)

var errNoAgentSecret = fault.New(fault.Restricted,
	"hosted agents and bots are disabled; the operator must set --ingest.escrow-secret").WithCode(errcode.EscrowDisabled)

// agentKey is a row of selectAgentKeys.
type agentKey struct {
	Community      tenant.ID
	CommunityUUID  string
	PubKey, Sealed []byte
}

func (k agentKey) label() []string {
	return []string{purposeAgentKey, k.CommunityUUID, hex.EncodeToString(k.PubKey)}
}

// SealAgentKey encrypts a hosted agent's or a bot's key for its row.
func (s *Store) SealAgentKey(ctx context.Context, r txn.Reader, key *nostr.SecretKey) ([]byte, error) {
	public := key.PubKey()
	k := agentKey{PubKey: public[:]}
	if err := sqlCommunityUUID(r.Community).Scan(ctx, r.Conn, &k.CommunityUUID); err != nil {
		return nil, fmt.Errorf("read community: %w", err)
	}
	sealed, err := s.keyring.Seal(key.Hex(), k.label()...)
	if errors.Is(err, escrow.ErrNoSecret) {
		return nil, errNoAgentSecret
	}
	return sealed, err
}

// AgentKey returns a hosted agent's or a bot's key, or an error that wraps pgx.ErrNoRows. EscrowedKey never returns
// it, so no ordinary credential can sign with it or export it.
func (s *Store) AgentKey(ctx context.Context, r txn.Reader, agent nostr.PubKey) (*nostr.SecretKey, error) {
	k, err := sqlAgentKey(r.Community, agent).One(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("read agent's key: %w", err)
	}
	text, err := s.keyring.Open(k.Sealed, k.label()...)
	if err != nil {
		return nil, err
	}
	return nostr.ParseSecretKey(text)
}
