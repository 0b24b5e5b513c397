package tokens

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Index: http_tokens_pkey.
	sqlConsumeToken = `
INSERT INTO ingest.http_tokens (community_id, event_id, expires_at) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`

	// Index: operator_tokens_pkey.
	sqlConsumeOperatorToken = `
INSERT INTO ingest.operator_tokens (event_id, expires_at) VALUES ($1, $2) ON CONFLICT DO NOTHING`

	// Indexes: http_tokens_expiry, http_tokens_pkey.
	sqlPruneTokens = `
DELETE FROM ingest.http_tokens t
USING (
    SELECT community_id, event_id FROM ingest.http_tokens
    WHERE expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED) AS q
WHERE t.community_id = q.community_id AND t.event_id = q.event_id`

	// Indexes: operator_tokens_expiry, operator_tokens_pkey.
	sqlPruneOperatorTokens = `
DELETE FROM ingest.operator_tokens t
USING (
    SELECT event_id FROM ingest.operator_tokens
    WHERE expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED) AS q
WHERE t.event_id = q.event_id`
)

// ErrReplayed means that a NIP-98 token was replayed.
var ErrReplayed = errors.New("token already used")

// Consume records a NIP-98 token's ID until it expires, or returns ErrReplayed. Operator
// requests use community 0.
//
// It does not retry: if the first insert had succeeded, the retry would look like a replay.
func Consume(ctx context.Context, db txn.DB, community int64, id nostr.ID, expires time.Time) error {
	query := sqlConsumeToken
	args := []any{community, id[:], expires}
	if community == 0 {
		query = sqlConsumeOperatorToken
		args = args[1:]
	}
	tag, err := db.Pool.Exec(ctx, query, args...)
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
func (s *Server) PruneConsumed(ctx context.Context, before time.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune tokens", sqlPruneTokens, before, limit)
}

// PruneConsumedByOperators is like PruneConsumed, but for operator requests.
func (s *Server) PruneConsumedByOperators(ctx context.Context, before time.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune operator tokens", sqlPruneOperatorTokens, before, limit)
}
