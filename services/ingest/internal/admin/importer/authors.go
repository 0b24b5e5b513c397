package importer

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// ImportAuthors implements ingestv1.ImportServiceServer.
func (s *ImportServer) ImportAuthors(
	ctx context.Context, req *ingestv1.ImportAuthorsRequest,
) (*ingestv1.ImportAuthorsResponse, error) {
	var list [][]byte
	for _, a := range req.GetAuthors() {
		list = append(list, a.GetPubkey())
	}
	keys, err := parseKeys(list)
	if err != nil {
		return nil, err
	}
	authors := make([]keytransfer.Author, len(keys))
	for i, key := range keys {
		authors[i] = keytransfer.Author{PubKey: key, Email: req.GetAuthors()[i].GetEmail()}
	}
	var added, claimed int
	_, err = s.Store.Modify(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(tx *txn.Tx) (err error) {
		added, claimed, err = s.KeyTransfers.Import(ctx, tx, authors)
		return err
	})
	return &ingestv1.ImportAuthorsResponse{Added: int64(added), Claimed: int64(claimed)}, rpcError(err)
}
