// Package tokens stores scoped API tokens and the IDs of used NIP-98 tokens. Nothing is cached and
// every lookup reads the primary, so a revocation applies to the next request on every gateway.
package tokens

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// MaxPerIssuer is the maximum number of unexpired tokens per user and community.
const MaxPerIssuer = 50

// Returns the surrogate keys of the channels in $3 that user $2 can see. Index: channels_h_key.
var sqlResolveChannels = `
SELECT ARRAY(SELECT ch.id FROM ingest.channels ch
    WHERE ch.community_id = $1 AND ch.h = ANY ($3::text[]) AND ` + access.SeesChannel("$1", "ch", "$2") + `)`

const (
	// The channels of token t that still exist. Index: channels_pkey.
	fromChannels = `FROM ingest.channels ch WHERE ch.community_id = t.community_id AND ch.id = ANY (t.channel_ids)`

	// The columns that scan reads.
	tokenColumns = `t.id, t.name, t.issuer, t.scopes, ARRAY(SELECT ch.h ` + fromChannels + ` ORDER BY ch.h) AS channels,
    t.created_at, t.expires_at, coalesce(t.last_used_at, 'epoch') AS last_used_at`

	// A token ends with its last channel. Callers would take its empty list to mean all channels.
	isUsable = `(t.expires_at > now() AND (t.channel_ids = '{}' OR EXISTS (SELECT ` + fromChannels + `)))`

	// Index: api_tokens_issuer.
	sqlDeleteUnusable = `DELETE FROM ingest.api_tokens t WHERE t.community_id = $1 AND t.issuer = $2 AND NOT ` + isUsable

	// Index: api_tokens_issuer.
	sqlInsert = `
INSERT INTO ingest.api_tokens AS t (community_id, issuer, id, secret_hash, name, scopes, channel_ids, expires_at)
SELECT $1, $2, $3, $4, $5, $6, $7, now() + make_interval(secs => $8)
WHERE (SELECT count(*) FROM ingest.api_tokens WHERE community_id = $1 AND issuer = $2) < $9
RETURNING ` + tokenColumns

	// Index: api_tokens_issuer.
	sqlList = `SELECT ` + tokenColumns + `
FROM ingest.api_tokens t WHERE t.community_id = $1 AND t.issuer = $2 AND ` + isUsable + ` ORDER BY t.created_at, t.id`

	// Index: api_tokens_pkey.
	sqlDelete = `DELETE FROM ingest.api_tokens WHERE community_id = $1 AND id = $2 AND (issuer = $3 OR $4)`

	// Writes at most once a minute per token. Index: api_tokens_pkey.
	sqlVerify = `
WITH touched AS (
    UPDATE ingest.api_tokens SET last_used_at = now()
    WHERE community_id = $1 AND id = $2 AND secret_hash = $3
        AND coalesce(last_used_at, 'epoch') < now() - interval '1 minute')
SELECT ` + tokenColumns + `
FROM ingest.api_tokens t WHERE t.community_id = $1 AND t.id = $2 AND t.secret_hash = $3 AND ` + isUsable

	// Indexes: api_tokens_expiry, api_tokens_pkey.
	sqlPrune = `
DELETE FROM ingest.api_tokens t
USING (
    SELECT community_id, id FROM ingest.api_tokens
    WHERE expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED) AS q
WHERE t.community_id = q.community_id AND t.id = q.id`
)

var (
	errNotFound = fault.New(fault.NotFound, "API token not found")
	errTooMany  = fault.New(fault.Restricted,
		fmt.Sprintf("too many API tokens (maximum %d); revoke one first", MaxPerIssuer)).WithCode(errcode.LimitReached)
	errNotIssuer = fault.New(fault.Restricted,
		"only owners and admins may list another user's API tokens").WithCode(errcode.ModeratorRequired)
)

// Server serves the operations on API tokens, and implements ingestv1.TokenServiceServer. It is safe for
// concurrent use.
type Server struct {
	ingestv1.UnimplementedTokenServiceServer
	DB *events.Store
	// Now is the clock that validates the expiration of a used NIP-98 token.
	Now func() time.Time
}

// Handle registers the operations on API tokens.
func (s *Server) Handle(m *httpapi.Mux) {
	httpapi.Handle(m, api.CreateToken, s.CreateToken)
	httpapi.Handle(m, api.ListTokens, s.ListTokens)
	httpapi.Handle(m, api.RevokeToken, s.RevokeToken)
}

// digest returns a secret's public ID and its hash. Secrets have 128 random bits, so a fast hash is
// sufficient.
func digest(secret string) (id string, hash []byte) {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:8]), sum[:]
}

func object(id string) audit.Object { return audit.Object{Type: "token", ID: id} }

func scan(row pgx.Row) (t api.Token, err error) {
	var issuer []byte
	var created, expires, used time.Time
	err = row.Scan(&t.ID, &t.Name, &issuer, &t.Scopes, &t.Channels, &created, &expires, &used)
	copy(t.Issuer[:], issuer)
	t.CreatedAt = created.Unix()
	t.ExpiresAt = expires.Unix()
	t.LastUsedAt = used.Unix()
	return t, err
}

func distinct(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }

// CreateToken implements api.CreateToken.
func (s *Server) CreateToken(ctx context.Context, c httpapi.Caller, in api.TokenRequest) (t api.Token, err error) {
	scopes := distinct(in.Scopes)
	ttl := cmp.Or(float64(in.TTLSeconds), api.DefaultTokenTTL.Seconds())
	_, err = s.DB.Modify(ctx, int64(c.Community), c.PubKey, func(tx *txn.Tx) error {
		channels, err := resolveChannels(ctx, tx, distinct(in.Channels))
		if err != nil {
			return err
		}
		if err := tx.Exec(ctx, "delete unusable tokens", sqlDeleteUnusable, tx.Community, tx.Actor[:]); err != nil {
			return err
		}
		secret := api.TokenPrefix + rand.Text()
		id, hash := digest(secret)
		t, err = scan(tx.Conn.QueryRow(ctx, sqlInsert,
			tx.Community, tx.Actor[:], id, hash, in.Name, scopes, channels, ttl, MaxPerIssuer))
		if errors.Is(err, pgx.ErrNoRows) {
			return errTooMany
		}
		t.Secret = secret
		// Channel IDs are omitted: the log's readers may not know that a private channel exists.
		tx.Audit(audit.TokenCreated, object(id).Until(t.ExpiresAt).With("scopes", strings.Join(scopes, ",")))
		return err
	})
	return t, err
}

// resolveChannels returns the surrogate keys for a list of distinct h values. It fails in the same way
// for a channel that is missing and one that is hidden from the actor.
func resolveChannels(ctx context.Context, tx *txn.Tx, names []string) (keys []int64, err error) {
	if err := tx.Conn.QueryRow(ctx, sqlResolveChannels, tx.Community, tx.Actor[:], names).Scan(&keys); err != nil {
		return nil, fmt.Errorf("resolve channels: %w", err)
	}
	if len(keys) != len(names) {
		return nil, fault.New(fault.Invalid, "channel not found; a token can name only channels that you can read")
	}
	return keys, nil
}

// RevokeToken implements api.RevokeToken.
func (s *Server) RevokeToken(ctx context.Context, c httpapi.Caller, in api.TokenRef) (out api.Empty, err error) {
	_, err = s.DB.Modify(ctx, int64(c.Community), c.PubKey, func(tx *txn.Tx) error {
		role, err := tx.Role(ctx, tx.Actor)
		if err != nil {
			return err
		}
		tag, err := tx.Conn.Exec(ctx, sqlDelete, tx.Community, in.ID, tx.Actor[:], role.Moderates())
		if err != nil || tag.RowsAffected() == 0 {
			return cmp.Or[error](err, errNotFound)
		}
		tx.Audit(audit.TokenRevoked, object(in.ID))
		return nil
	})
	return out, err
}

// ListTokens implements api.ListTokens.
func (s *Server) ListTokens(ctx context.Context, c httpapi.Caller, in api.TokenQuery) (list api.TokenList, err error) {
	issuer := cmp.Or(in.Issuer, c.PubKey)
	err = s.DB.Precheck(ctx, int64(c.Community), c.PubKey, func(r txn.Reader) error {
		role, err := r.Role(ctx, c.PubKey)
		if err != nil {
			return err
		}
		if issuer != c.PubKey && !role.Moderates() {
			return errNotIssuer
		}
		rows, _ := r.Conn.Query(ctx, sqlList, r.Community, issuer[:]) // CollectRows returns the error
		list.Tokens, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (api.Token, error) {
			t, err := scan(row)
			if issuer != c.PubKey {
				t.Channels = nil // they may be hidden from the caller
			}
			return t, err
		})
		return err
	})
	return list, err
}

// VerifyToken returns what a secret permits, and records its use.
func (s *Server) VerifyToken(
	ctx context.Context, req *ingestv1.VerifyTokenRequest,
) (*ingestv1.VerifyTokenResponse, error) {
	id, hash := digest(string(req.GetSecret()))
	var t api.Token
	err := s.DB.Precheck(ctx, req.GetCommunity(), nostr.PubKey{}, func(r txn.Reader) (err error) {
		t, err = scan(r.Conn.QueryRow(ctx, sqlVerify, r.Community, id, hash))
		return err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, fault.New(fault.AuthRequired, "the API token is invalid, expired or revoked")
	}
	return &ingestv1.VerifyTokenResponse{Issuer: t.Issuer[:], Scopes: t.Scopes, Channels: t.Channels},
		txn.RPCError(err, "verify the API token")
}

// Prune deletes up to limit tokens that expired before the given time and returns their number.
func (s *Server) Prune(ctx context.Context, before time.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune API tokens", sqlPrune, before, limit)
}
