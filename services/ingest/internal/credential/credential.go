// Package credential stores credentials, which are sessions, API tokens (ADR 105) and OAuth grants (ADR 116),
// and the IDs of used NIP-98 tokens. Nothing is cached and every lookup reads the primary, so a revocation
// applies to the next request on every gateway.
package credential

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
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// MaxPerIssuer is the maximum number of API tokens per user and community, and also that of sessions.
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
    t.created_at, t.expires_at, coalesce(t.last_used_at, 'epoch') AS last_used_at, coalesce(t.parent, '') AS parent,
    t.access_until IS NOT NULL AS assistant`

	isSession = `(t.scopes = '{` + api.ScopeAccount + `}')`

	// A token ends with its last channel. Callers would take its empty list to mean all channels.
	isUsable = `(t.expires_at > now() AND (t.signed_in OR NOT ` + isSession + `)
    AND (t.channel_ids = '{}' OR EXISTS (SELECT ` + fromChannels + `)))`

	// When the secret with the hash $3 expires. It is null if credential t has no such secret.
	validUntil = `(CASE WHEN t.secret_hash = $3 THEN coalesce(t.access_until, 'infinity')
    ELSE (t.earlier_secrets ->> encode($3, 'hex'))::timestamptz END)`

	// Nothing that credential t has made remains. Index: credentials_issuer.
	isLeaf = `(t.agents = '{}' AND NOT EXISTS (SELECT FROM ingest.credentials child
    WHERE child.community_id = t.community_id AND child.issuer = t.issuer AND child.parent = t.id))`

	// Index: credentials_issuer.
	sqlDeleteUnusable = `
DELETE FROM ingest.credentials t WHERE t.community_id = $1 AND t.issuer = $2 AND NOT ` + isUsable + ` AND ` + isLeaf

	// Index: credentials_issuer.
	sqlInsert = `
INSERT INTO ingest.credentials AS t
    (community_id, issuer, id, secret_hash, name, scopes, channel_ids, expires_at, parent)
SELECT $1, $2, $3, $4, $5, $6, $7, now() + make_interval(secs => $8), nullif($10, '')
WHERE (SELECT count(*) FROM ingest.credentials t WHERE community_id = $1 AND issuer = $2 AND NOT ` + isSession + `) < $9
RETURNING ` + tokenColumns

	// Index: credentials_issuer.
	sqlList = `SELECT ` + tokenColumns + `
FROM ingest.credentials t WHERE t.community_id = $1 AND t.issuer = $2 AND ` + isUsable + ` ORDER BY t.created_at, t.id`

	// Index: credentials_pkey.
	sqlByID = `SELECT ` + tokenColumns + `
FROM ingest.credentials t WHERE t.community_id = $1 AND t.id = $2 AND ` + isUsable

	// Writes at most once a minute per token, and for a session only if $4. Index: credentials_pkey.
	sqlVerify = `
WITH touched AS (
    UPDATE ingest.credentials t SET last_used_at = now()
    WHERE community_id = $1 AND id = $2 AND ` + validUntil + ` > now() AND ($4 OR NOT ` + isSession + `)
        AND coalesce(last_used_at, 'epoch') < now() - interval '1 minute')
SELECT ` + tokenColumns + `
FROM ingest.credentials t WHERE t.community_id = $1 AND t.id = $2 AND ` + validUntil + ` > now() AND ` + isUsable
)

var sqlPrune = stmt.Exec2[time.Time, int](`
DELETE FROM ingest.credentials t
USING (
    SELECT community_id, id FROM ingest.credentials t
    WHERE expires_at < $1 AND ` + isLeaf + ` ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED) AS q
WHERE t.community_id = q.community_id AND t.id = q.id`)

var (
	errNotFound = fault.New(fault.NotFound, "API token not found")
	errTooMany  = fault.New(fault.Restricted,
		fmt.Sprintf("too many API tokens (maximum %d); revoke one first", MaxPerIssuer)).WithCode(errcode.LimitReached)
	errNotIssuer = fault.New(fault.Restricted,
		"only owners and admins may manage another user's API tokens").WithCode(errcode.ModeratorRequired)
	errEnded = fault.New(fault.AuthRequired, "the session or API token is invalid, expired or revoked").
			WithCode(errcode.CredentialEnded)
)

// Server serves the operations on credentials, and implements ingestv1.TokenServiceServer. It is safe for
// concurrent use.
type Server struct {
	ingestv1.UnimplementedTokenServiceServer
	DB *events.Store
	// Now is the clock that validates the expiration of a used NIP-98 token.
	Now func() time.Time
	// Limits applies to the events that SignEvent decodes.
	Limits wire.Limits
	// EscrowedKey returns the key that the relay holds for a user, or nil if it holds none.
	EscrowedKey func(context.Context, txn.Reader, nostr.PubKey) (*nostr.SecretKey, error)
	// WriteInTurn commits, holds or rejects an unsigned event from the turn with the given ID.
	WriteInTurn func(ctx context.Context, community tenant.ID, turn string, ev *nostr.Event) (message string, err error)
	// Relay commits an assistant's message for a user whose key the relay does not hold.
	Relay ingestv1.RelayServiceServer
}

// Handle registers the operations on credentials.
func (s *Server) Handle(m *httpapi.Mux) {
	httpapi.Handle(m, api.CreateToken, s.CreateToken)
	httpapi.Handle(m, api.ListTokens, s.ListTokens)
	httpapi.Handle(m, api.RevokeToken, s.RevokeToken)
	httpapi.Handle(m, api.RevokeTokens, s.RevokeTokens)
	httpapi.Handle(m, api.StartSession, s.startSession)
	httpapi.Handle(m, api.EndSession, s.endSession)
	httpapi.Handle(m, api.AttestAgent, s.attest)
	httpapi.Handle(m, api.EncryptForSelf, s.cipher(nip44.Encrypt))
	httpapi.Handle(m, api.DecryptForSelf, s.cipher(nip44.Decrypt))
	httpapi.Handle(m, api.ExportKey, s.export)
	httpapi.Handle(m, api.GetLogin, s.getLogin)
	httpapi.Handle(m, api.ApproveLogin, s.approveLogin)
	httpapi.Handle(m, api.DenyLogin, s.denyLogin)
	m.HandleRaw(oauthEndpoint(m, s.authorizeDevice), api.AuthorizeDevice)
	m.HandleRaw(oauthEndpoint(m, s.issueToken), api.OAuthToken)
	m.HandleRaw(oauthEndpoint(m, s.revokeGrant), api.RevokeGrant)
	m.HandleRaw(registerClient, api.RegisterClient)
	httpapi.Handle(m, api.CheckConsent, checkConsent)
	httpapi.Handle(m, api.GiveConsent, s.giveConsent)
}

// digest returns a secret's public ID and its hash. Secrets have 128 random bits, so a fast hash is
// sufficient.
func digest(secret string) (id string, hash []byte) {
	sum := sha256.Sum256([]byte(secret))
	id, _ = splitSecret(secret)
	return cmp.Or(id, hex.EncodeToString(sum[:8])), sum[:]
}

func object(id string) audit.Object { return audit.Object{Type: "token", ID: id} }

func scan(row pgx.Row) (t api.Token, err error) {
	var issuer []byte
	var created, expires, used time.Time
	err = row.Scan(&t.ID, &t.Name, &issuer, &t.Scopes, &t.Channels, &created, &expires, &used, &t.Parent, &t.Assistant)
	copy(t.Issuer[:], issuer)
	t.CreatedAt = created.Unix()
	t.ExpiresAt = expires.Unix()
	t.LastUsedAt = used.Unix()
	return t, err
}

func distinct(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }

// usable returns the credential with the given ID, or errEnded.
func usable(ctx context.Context, r txn.Reader, id string) (api.Token, error) {
	t, err := scan(r.Conn.QueryRow(ctx, sqlByID, r.Community, id))
	if errors.Is(err, pgx.ErrNoRows) {
		return t, errEnded
	}
	return t, err
}

// modify calls fn under the community lock. It checks the caller's session again there, because what a
// session made just after its revocation would otherwise survive.
func (s *Server) modify(ctx context.Context, c httpapi.Caller, fn func(*txn.Tx) error) error {
	_, err := s.DB.Modify(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		if c.Session == "" {
			return fn(tx)
		}
		if _, err := usable(ctx, tx.Reader, c.Session); err != nil {
			return err
		}
		return fn(tx)
	})
	return err
}

// checkManages returns errNotIssuer unless the actor may manage the credentials of issuer.
func checkManages(ctx context.Context, r txn.Reader, issuer nostr.PubKey) error {
	if issuer == r.Actor {
		return nil
	}
	role, err := r.Role(ctx, r.Actor)
	if err == nil && !role.Moderates() {
		return errNotIssuer
	}
	return err
}

// CreateToken implements api.CreateToken.
func (s *Server) CreateToken(ctx context.Context, c httpapi.Caller, in api.TokenRequest) (t api.Token, err error) {
	scopes := distinct(in.Scopes)
	ttl := cmp.Or(float64(in.TTLSeconds), api.DefaultTokenTTL.Seconds())
	err = s.modify(ctx, c, func(tx *txn.Tx) error {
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
			tx.Community, tx.Actor[:], id, hash, in.Name, scopes, channels, ttl, MaxPerIssuer, c.Session))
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

// ListTokens implements api.ListTokens.
func (s *Server) ListTokens(ctx context.Context, c httpapi.Caller, in api.TokenQuery) (list api.TokenList, err error) {
	issuer := cmp.Or(in.Issuer, c.PubKey)
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		if err := checkManages(ctx, r, issuer); err != nil {
			return err
		}
		rows, _ := r.Conn.Query(ctx, sqlList, r.Community, issuer[:]) // CollectRows returns the error
		list.Tokens, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (api.Token, error) {
			t, err := scan(row)
			t.Current = t.ID == c.Session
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
	var t api.Token
	var partner []byte
	err := s.DB.Precheck(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(r txn.Reader) (err error) {
		t, err = verify(ctx, r, req.GetSecret(), req.GetConnecting())
		if err == nil && t.IsTurn() {
			partner, err = sqlPartner(r.Community, t.ID).One(ctx, r.Conn)
		}
		return err
	})
	if errors.Is(err, errEnded) {
		return nil, errEnded
	}
	return &ingestv1.VerifyTokenResponse{
		Id: t.ID, Issuer: t.Issuer[:], Scopes: t.Scopes, Channels: t.Channels, Partner: partner,
	}, txn.RPCError(err, "verify the API token")
}

// verify returns the credential that has the secret, or errEnded.
func verify(ctx context.Context, r txn.Reader, secret []byte, connecting bool) (api.Token, error) {
	id, hash := digest(string(secret))
	t, err := scan(r.Conn.QueryRow(ctx, sqlVerify, r.Community, id, hash, connecting))
	if errors.Is(err, pgx.ErrNoRows) {
		return t, errEnded
	}
	if err == nil && t.IsTurn() {
		t.Channels, err = TurnChannels(ctx, r, id)
	}
	return t, err
}

// Prune deletes up to limit tokens that expired before the given time and returns their number.
func (s *Server) Prune(ctx context.Context, before time.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune API tokens", sqlPrune(before, limit))
}
