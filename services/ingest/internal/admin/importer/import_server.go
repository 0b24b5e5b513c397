package importer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/verify"
)

// ImportServer implements ingestv1.ImportServiceServer. All fields except Key are required.
type ImportServer struct {
	ingestv1.UnimplementedImportServiceServer

	Store        *events.Store
	Communities  *communities.Store
	KeyTransfers *keytransfer.Store
	Verifier     *verify.Pool
	// Key is the relay's signing key.
	Key *nostr.SecretKey
	// Now is the clock.
	Now func() time.Time
	// OnPurgePending is called when a vanish request needs background cleanup. It must not block.
	OnPurgePending func()
	// Imported counts events by outcome.
	Imported metric.Int64Counter
}

var sqlAccess = stmt.Query1[tenant.ID, string](`
SELECT access FROM ingest.communities WHERE id = $1 AND deleting_at IS NULL`)

// FindCommunity implements ingestv1.ImportServiceServer.
func (s *ImportServer) FindCommunity(
	ctx context.Context, req *ingestv1.FindCommunityRequest,
) (*ingestv1.FindCommunityResponse, error) {
	host, err := tenant.NormalizeHost(req.GetHost())
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, "invalid hostname", err)
	}
	resp := &ingestv1.FindCommunityResponse{}
	if s.Key != nil {
		key := s.Key.PubKey()
		resp.RelayKey = key[:]
	}
	community, err := s.Communities.CommunityByHost(ctx, host)
	if err == nil {
		resp.Community = int64(community)
		resp.Access, err = s.access(ctx, tenant.ID(resp.GetCommunity()))
	}
	return resp, rpcError(err)
}

// access returns a community's access policy, or txn.ErrNoCommunity.
func (s *ImportServer) access(ctx context.Context, community tenant.ID) (access string, err error) {
	err = sqlAccess(community).Scan(ctx, s.Store.Pool, &access)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", txn.ErrNoCommunity
	}
	return access, err
}

func parseKeys(list [][]byte) (keys []nostr.PubKey, err error) {
	for i, b := range list {
		if i == maxKeys || len(b) != len(nostr.PubKey{}) {
			return nil, fault.New(fault.Invalid, fmt.Sprintf("need at most %d keys of 32 bytes", maxKeys))
		}
		keys = append(keys, nostr.PubKey(b))
	}
	return keys, nil
}
