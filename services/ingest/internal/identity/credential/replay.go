package credential

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type consumeArgs struct {
	Community tenant.ID
	ID        nostr.ID
	Expires   time.Time
	RequestID string
}

var (
	// The update changes nothing, but makes a retry count as one affected row.
	sqlConsumeToken = stmt.Exec[consumeArgs](`
INSERT INTO ingest.used_auth_events AS t (community_id, event_id, expires_at, request_id)
VALUES (@community, @id, @expires, nullif(@request_id, ''))
ON CONFLICT (community_id, event_id) DO UPDATE SET request_id = t.request_id WHERE t.request_id = excluded.request_id`)

	sqlConsumeOperatorToken = stmt.Exec3[nostr.ID, time.Time, string](`
INSERT INTO ingest.used_operator_auth_events AS t (event_id, expires_at, request_id) VALUES ($1, $2, nullif($3, ''))
ON CONFLICT (event_id) DO UPDATE SET request_id = t.request_id WHERE t.request_id = excluded.request_id`)

	sqlPruneTokens = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.used_auth_events WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.used_auth_events
    WHERE expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`,
		stmt.Uses("used_auth_events_expiry"), stmt.CrossesCommunities("used_auth_events"))

	sqlPruneOperatorTokens = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.used_operator_auth_events WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.used_operator_auth_events
    WHERE expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`,
		stmt.Uses("used_operator_auth_events_expiry"))
)

// ErrReplayed means that a NIP-98 token was replayed.
var ErrReplayed = errors.New("token already used")

// Consume records a NIP-98 token's ID until it expires, or returns ErrReplayed. Operator
// requests use community 0. It is idempotent for a requestID that is not empty.
func Consume(
	ctx context.Context, db txn.DB, community tenant.ID, id nostr.ID, expires time.Time, requestID string,
) error {
	consume := sqlConsumeToken(consumeArgs{Community: community, ID: id, Expires: expires, RequestID: requestID})
	if community == 0 {
		consume = sqlConsumeOperatorToken(id, expires, requestID)
	}
	tag, err := consume.Exec(ctx, db.Pool)
	switch {
	case postgres.IsForeignKeyViolation(err):
		return txn.ErrNoCommunity
	case err != nil:
		return fmt.Errorf("consume token: %w", err)
	case tag.RowsAffected() == 0:
		return ErrReplayed
	}
	return nil
}

// PruneConsumed deletes up to limit NIP-98 tokens that expired before the given time and returns
// the number deleted.
func (s *Server) PruneConsumed(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune tokens", sqlPruneTokens(before, limit))
}

// PruneConsumedByOperators is like PruneConsumed, but for operator requests.
func (s *Server) PruneConsumedByOperators(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune operator tokens", sqlPruneOperatorTokens(before, limit))
}

// Limits of a ConsumeToken request.
const (
	maxTokenTTL       = time.Hour
	maxRequestIDBytes = 64
)

// ConsumeToken marks a NIP-98 token as used.
func (s *Server) ConsumeToken(
	ctx context.Context, req *ingestv1.ConsumeTokenRequest,
) (*ingestv1.ConsumeTokenResponse, error) {
	id, err := nostrpb.Fixed[nostr.ID](req.GetEventId(), "event_id")
	if err != nil {
		return nil, err
	}
	expires := req.GetExpiresAt()
	if !expires.IsValid() || expires.AsTime().After(s.Now().Add(maxTokenTTL)) {
		return nil, fault.New(fault.Invalid, "expires_at must be within an hour")
	}
	if len(req.GetRequestId()) > maxRequestIDBytes {
		return nil, fault.New(fault.Invalid, "request_id is too long")
	}
	switch err := Consume(ctx, s.DB.DB, tenant.ID(req.GetCommunity()), id, expires.AsTime(), req.GetRequestId()); {
	case errors.Is(err, ErrReplayed):
		return nil, fault.Wrap(fault.Restricted, "token was already used", err)
	case errors.Is(err, txn.ErrNoCommunity):
		return nil, fault.Wrap(fault.NotFound, "no such community", err)
	case err != nil:
		return nil, txn.RPCError(err, "record the token")
	}
	return &ingestv1.ConsumeTokenResponse{}, nil
}
