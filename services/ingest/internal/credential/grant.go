package credential

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Values of grant_type.
const (
	codeGrant    = "authorization_code"
	refreshGrant = "refresh_token"
)

// maxAccessTokens limits the valid access tokens of one grant. A further refresh ends the oldest.
const maxAccessTokens = 64

const (
	// Gives a grant a new access token, and keeps up to $9 earlier ones. A code works once, because the hash of the
	// refresh token replaces it. Index: credentials_pkey.
	sqlRenewGrant = `
UPDATE ingest.credentials t SET secret_hash = $4, renewal_hash = $5, family_hash = $6,
    access_until = now() + $7::interval, expires_at = created_at + $8::interval,
    earlier_secrets = (SELECT jsonb_object_agg(hash, until) FROM (
        SELECT key AS hash, value::timestamptz AS until FROM jsonb_each_text(t.earlier_secrets)
        UNION ALL SELECT encode(t.secret_hash, 'hex'), t.access_until
        ORDER BY until DESC LIMIT $9) AS latest WHERE until > now())
WHERE community_id = $1 AND id = $2 AND renewal_hash = $3 AND ` + isUsable + `
RETURNING issuer, scopes`

	// Index: credentials_pkey.
	sqlGrantIssuer = `
SELECT issuer FROM ingest.credentials t
WHERE community_id = $1 AND id = $2 AND family_hash IS NOT NULL
    AND (` + validUntil + ` IS NOT NULL OR family_hash = $4)`
)

var (
	errGrant    = &oauthError{"invalid_grant", "the code or refresh token is wrong, used, expired or revoked"}
	errResource = &oauthError{"invalid_target", "resource must be this community's URL, or its /mcp"}
)

// grantSecretForm captures the ID in a secret of a grant, and the first random part. In a refresh token, that
// part is the family, which identifies the token in a revocation that names no client.
var grantSecretForm = regexp.MustCompile(`^` + api.TokenPrefix + `([0-9a-f]{16})\.([A-Z2-7]+)`)

// grantSecret returns a code or a token. It contains the grant's ID, which must not change, or a thief could
// evade a revocation by refreshing.
func grantSecret(id, random string) string {
	return api.TokenPrefix + id + "." + random
}

// splitSecret returns the parts that grantSecretForm captures, or empty strings.
func splitSecret(secret string) (id, family string) {
	parts := grantSecretForm.FindStringSubmatch(secret)
	if parts == nil {
		return "", ""
	}
	return parts[1], parts[2]
}

// renewalHash binds a code or a refresh token to the other values that must come with it.
func renewalHash(values ...string) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", values))
	return sum[:]
}

// issueToken implements api.OAuthToken.
func (s *Server) issueToken(ctx context.Context, c httpapi.Caller, form url.Values) (api.OAuthGrant, error) {
	if err := checkResource(c, form); err != nil {
		return api.OAuthGrant{}, err
	}
	client := form.Get("client_id")
	switch form.Get("grant_type") {
	case deviceGrant:
		return s.redeemDeviceCode(ctx, c, form)
	case codeGrant:
		id, _ := splitSecret(form.Get("code"))
		verifier := sha256.Sum256([]byte(form.Get("code_verifier")))
		challenge := base64.RawURLEncoding.EncodeToString(verifier[:])
		proof := renewalHash(client, form.Get("code"), form.Get("redirect_uri"), challenge)
		return s.renewGrant(ctx, c, grantSecret(id, rand.Text()), client, proof)
	case refreshGrant:
		token := form.Get("refresh_token")
		// The token does not rotate, because a client's concurrent calls and windows share it (ADR 131).
		return s.renewGrant(ctx, c, token, client, renewalHash(client, token))
	}
	return api.OAuthGrant{}, errGrantType
}

// renewGrant returns a new access token and refreshToken if proof is the grant's renewal hash.
func (s *Server) renewGrant(
	ctx context.Context, c httpapi.Caller, refreshToken, client string, proof []byte,
) (api.OAuthGrant, error) {
	id, family := splitSecret(refreshToken)
	out := api.OAuthGrant{
		AccessToken: grantSecret(id, rand.Text()), RefreshToken: refreshToken,
		TokenType: "Bearer", ExpiresIn: int64(api.AccessTokenTTL.Seconds()),
	}
	_, accessHash := digest(out.AccessToken)
	var issuer []byte
	var scopes []string
	err := s.DB.Precheck(ctx, c.Community, nostr.PubKey{}, func(r txn.Reader) error {
		return r.Conn.QueryRow(ctx, sqlRenewGrant, r.Community, id, proof, accessHash,
			renewalHash(client, out.RefreshToken), renewalHash(family), api.AccessTokenTTL, api.GrantTTL, maxAccessTokens-1,
		).Scan(&issuer, &scopes)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return api.OAuthGrant{}, errGrant
	}
	copy(out.PubKey[:], issuer)
	out.Scope = strings.Join(scopes, " ")
	return out, err
}

// revokeGrant implements api.RevokeGrant. An unknown token is not an error (RFC 7009, section 2.2).
func (s *Server) revokeGrant(ctx context.Context, c httpapi.Caller, form url.Values) (api.Empty, error) {
	if form.Get("token") == "" {
		return api.Empty{}, &oauthError{"invalid_request", "token is required"}
	}
	return api.Empty{}, s.endGrant(ctx, c, form.Get("token"))
}

// endGrant revokes the grant, if any, that has token as an access token or as its refresh token.
func (s *Server) endGrant(ctx context.Context, c httpapi.Caller, token string) error {
	id, family := splitSecret(token)
	_, hash := digest(token)
	// Anyone can ask, so a wrong token must not take the community lock.
	var issuer []byte
	err := s.DB.Precheck(ctx, c.Community, nostr.PubKey{}, func(r txn.Reader) error {
		return r.Conn.QueryRow(ctx, sqlGrantIssuer, r.Community, id, hash, renewalHash(family)).Scan(&issuer)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = s.DB.ModifyActive(ctx, c.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		tx.Actor = nostr.PubKey(issuer)
		return Revoke(ctx, tx, tx.Actor, Selection{ID: id})
	})
	return err
}
