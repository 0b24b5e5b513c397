package credential

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// maxCheckedSessions limits a CheckSessions request.
const maxCheckedSessions = 4096

const (
	// Ends all but the $3 sessions that were used last. Refusing a new session instead would let a thief lock
	// the person out. Indexes: credentials_issuer, credentials_pkey.
	sqlEvictSessions = `
UPDATE ingest.credentials SET expires_at = now() WHERE community_id = $1 AND id = ANY (ARRAY(
    SELECT id FROM ingest.credentials WHERE community_id = $1 AND issuer = $2 AND signed_in AND expires_at > now()
    ORDER BY coalesce(last_used_at, created_at) DESC OFFSET $3))`

	// A session ends no later than its parent, or a thief could renew one forever.
	// Indexes: communities_pkey, credentials_pkey.
	sqlInsertSession = `
INSERT INTO ingest.credentials AS t
    (community_id, issuer, id, secret_hash, name, scopes, channel_ids, signed_in, parent, sid, expires_at)
SELECT $1, $2, $3, $4, $5, '{` + api.ScopeAccount + `}', '{}', true, nullif($6, ''), nullif($7, ''),
    least(now() + make_interval(days => c.session_days),
        (SELECT p.expires_at FROM ingest.credentials p WHERE p.community_id = $1 AND p.id = $6))
FROM ingest.communities c WHERE c.id = $1
RETURNING ` + tokenColumns

	// Index: credentials_pkey.
	sqlEndSession = `UPDATE ingest.credentials SET expires_at = now() WHERE community_id = $1 AND id = $2`

	// Index: credentials_pkey.
	sqlEndedSessions = `
SELECT ARRAY(SELECT asked.id FROM unnest($2::text[]) AS asked (id) WHERE NOT EXISTS (
    SELECT FROM ingest.credentials t
    WHERE t.community_id = $1 AND t.id = asked.id AND t.signed_in AND t.expires_at > now() OFFSET 0))`

	// Index: credentials_pkey.
	sqlShortenSessions = `
UPDATE ingest.credentials SET expires_at = created_at + make_interval(days => $2)
WHERE community_id = $1 AND signed_in AND expires_at > created_at + make_interval(days => $2)`
)

var (
	errNeedsKey     = fault.New(fault.Restricted, "a session cannot start another; sign the request (NIP-98)")
	errNeedsSession = fault.New(fault.Restricted, "this operation requires a session; sign in first")
)

// Session describes a session to start.
type Session struct {
	Issuer nostr.PubKey
	// Name identifies the device.
	Name string
	// Parent is the ID of the session that approved this one. SID is the provider's ID for the sign-in. Both
	// can be empty.
	Parent, SID string
}

// StartSession returns a new session with its secret. It requires the community lock.
func StartSession(ctx context.Context, tx *txn.Tx, s Session) (api.Token, error) {
	err := tx.Exec(ctx, "evict sessions", sqlEvictSessions, tx.Community, s.Issuer[:], MaxPerIssuer-1)
	if err != nil {
		return api.Token{}, err
	}
	secret := api.TokenPrefix + rand.Text()
	id, hash := digest(secret)
	t, err := scan(tx.Conn.QueryRow(ctx, sqlInsertSession, tx.Community, s.Issuer[:], id, hash, s.Name, s.Parent, s.SID))
	if err != nil {
		return t, fmt.Errorf("start session: %w", err)
	}
	t.Secret = secret
	tx.Audit(audit.TokenCreated, object(id).Until(t.ExpiresAt).With("scopes", api.ScopeAccount))
	return t, tx.Exec(ctx, "delete unusable tokens", sqlDeleteUnusable, tx.Community, s.Issuer[:])
}

// ShortenSessions applies a new maximum age to the community's sessions. Gateways close their sockets at
// the next periodic check.
func ShortenSessions(ctx context.Context, tx *txn.Tx, days int) error {
	return tx.Exec(ctx, "shorten sessions", sqlShortenSessions, tx.Community, days)
}

func (s *Server) startSession(ctx context.Context, c httpapi.Caller, in api.SessionRequest) (t api.Token, err error) {
	if c.Grant != nil {
		return t, errNeedsKey
	}
	err = s.modify(ctx, c, func(tx *txn.Tx) (err error) {
		t, err = StartSession(ctx, tx, Session{Issuer: c.PubKey, Name: in.Name})
		return err
	})
	return t, err
}

func (s *Server) endSession(ctx context.Context, c httpapi.Caller, _ api.Empty) (api.Empty, error) {
	if c.Session == "" {
		return api.Empty{}, errNeedsSession
	}
	return api.Empty{}, s.modify(ctx, c, func(tx *txn.Tx) error {
		tx.Audit(audit.TokenRevoked, object(c.Session).With("reason", "signed_out"))
		tx.Revoke(c.PubKey)
		return tx.Exec(ctx, "end session", sqlEndSession, tx.Community, c.Session)
	})
}

// CheckSessions reports which of the given sessions have ended.
func (s *Server) CheckSessions(
	ctx context.Context, req *ingestv1.CheckSessionsRequest,
) (*ingestv1.CheckSessionsResponse, error) {
	if len(req.GetIds()) > maxCheckedSessions {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("too many sessions (maximum %d)", maxCheckedSessions))
	}
	resp := &ingestv1.CheckSessionsResponse{}
	err := s.DB.Precheck(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(r txn.Reader) error {
		return r.Conn.QueryRow(ctx, sqlEndedSessions, r.Community, req.GetIds()).Scan(&resp.Ended)
	})
	return resp, txn.RPCError(err, "check the sessions")
}
