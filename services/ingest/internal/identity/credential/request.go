package credential

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlLastMessageAt = stmt.Query2[tenant.ID, string, int64](`
SELECT coalesce((SELECT last_message_at FROM ingest.credentials WHERE community_id = $1 AND id = $2), 0)`)

type recordRequestArgs struct {
	Community  tenant.ID
	Credential string
	Key        []byte
	Event      nostr.ID
	CreatedAt  int64
	Window     time.Duration
}

// sqlRecordRequest returns the first message that had the key. The last update changes nothing, but returns the row.
var sqlRecordRequest = stmt.Query[recordRequestArgs, nostr.ID](`
WITH dated AS (
    UPDATE ingest.credentials SET last_message_at = @created_at WHERE community_id = @community AND id = @credential)
INSERT INTO ingest.message_requests AS r (community_id, key, event_id, expires_at)
VALUES (@community, @key, @event, now() + @window::interval)
ON CONFLICT (community_id, key) DO UPDATE SET event_id = r.event_id
RETURNING event_id`)

var sqlPruneRequests = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.message_requests WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.message_requests WHERE expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`,
	stmt.Uses("message_requests_expiry"), stmt.CrossesCommunities("message_requests"))

// RepeatedError means that an earlier request had the same idempotency key.
type RepeatedError struct {
	// First is the ID of that request's message.
	First nostr.ID
}

func (e *RepeatedError) Error() string { return "the request repeats message " + e.First.String() }

// Request is a credential's request for a message that the relay dates. The methods of a nil Request do nothing,
// because the ID of an event that its sender has dated already identifies a retry.
type Request struct {
	credential string
	key        [sha256.Size]byte
	createdAt  int64
}

// newRequest returns the request with an idempotency key from the credential with the given ID. Each channel has its
// own keys, so that a script which uses one key for several channels loses no message.
func (s *Server) newRequest(ctx context.Context, r txn.Reader, id, channel, key string) (*Request, error) {
	last, err := sqlLastMessageAt(r.Community, id).One(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("read the time of the last message: %w", err)
	}
	return &Request{
		credential: id,
		key:        sha256.Sum256([]byte(id + ":" + channel + ":" + key)),
		createdAt:  nostr.NextMessageTime(last, s.Now().Unix()),
	}, nil
}

// Complete dates ev after the credential's previous message, and makes it unique.
func (q *Request) Complete(ev *nostr.Event) {
	if q != nil {
		ev.CreatedAt = q.createdAt
		ev.Tags = append(ev.Tags, nostr.NonceTag())
	}
}

// Record uses up the request's key. It must run in the transaction that stores ev, so that a failed request can be
// retried. If the key belongs to another message, Record returns a *RepeatedError.
func (q *Request) Record(ctx context.Context, tx *txn.Tx, ev *nostr.Event) error {
	if q == nil {
		return nil
	}
	first, err := sqlRecordRequest(recordRequestArgs{
		Community: tx.Community, Credential: q.credential, Key: q.key[:], Event: ev.ID, CreatedAt: q.createdAt,
		Window: api.IdempotencyWindow,
	}).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("record the request: %w", err)
	}
	if first == ev.ID {
		return nil
	}
	return &RepeatedError{First: first}
}

// PruneRequests deletes up to limit idempotency keys that expired before the given time, and returns their number.
func (s *Server) PruneRequests(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune idempotency keys", sqlPruneRequests(before, limit))
}
