package importer

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const maxSlackIDs = 100

var sqlAuthorSlackID = stmt.Exec3[tenant.ID, nostr.PubKey, string](`
UPDATE ingest.archived_identities SET slack_id = $3
WHERE community_id = $1 AND pubkey = $2 AND imported AND ` + access.VanishedUntil("$1", "$2") + ` IS NULL`)

type channelSlackIDArgs struct {
	Community tenant.ID
	H, ID     string
	Origin    []byte
}

var sqlChannelSlackID = stmt.Exec[channelSlackIDArgs](`
UPDATE ingest.channels SET slack_id = @id
WHERE community_id = @community AND h = @h AND created_by = coalesce(@origin::bytea, created_by)`)

// ImportSlackIDs implements ingestv1.ImportServiceServer.
func (s *ImportServer) ImportSlackIDs(
	ctx context.Context, req *ingestv1.ImportSlackIDsRequest,
) (*ingestv1.ImportSlackIDsResponse, error) {
	if len(req.GetIds()) > maxSlackIDs {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("too many IDs (maximum %d)", maxSlackIDs))
	}
	var origin []byte
	if len(req.GetSourceKey()) > 0 {
		keys, err := parseKeys([][]byte{req.GetSourceKey()})
		if err != nil {
			return nil, err
		}
		origin = channel.Origin(keys[0])
	}
	resp := &ingestv1.ImportSlackIDsResponse{Recorded: make([]bool, len(req.GetIds()))}
	_, err := s.Store.Modify(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(tx *txn.Tx) error {
		for i, id := range req.GetIds() {
			update := sqlChannelSlackID(channelSlackIDArgs{
				Community: tx.Community, H: id.GetChannel(), ID: id.GetId(), Origin: origin,
			})
			if len(id.GetAuthor()) == len(nostr.PubKey{}) {
				update = sqlAuthorSlackID(tx.Community, nostr.PubKey(id.GetAuthor()), id.GetId())
			}
			tag, err := update.Exec(ctx, tx.Conn)
			if err != nil {
				return fmt.Errorf("record Slack's ID: %w", err)
			}
			resp.Recorded[i] = tag.RowsAffected() > 0
		}
		return nil
	})
	return resp, rpcError(err)
}
