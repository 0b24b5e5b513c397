package credential

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Index: credentials_pkey.
	sqlIssuerOf = `SELECT issuer FROM ingest.credentials WHERE community_id = $1 AND id = $2`

	// Index: credentials_sid.
	sqlIssuerOfSID = `SELECT issuer FROM ingest.credentials WHERE sid = $2 AND community_id = $1 LIMIT 1`

	// Deletes the credentials of $2 that a Selection describes, and their descendants.
	// Indexes: credentials_issuer, credentials_pkey.
	sqlRevoke = `
WITH RECURSIVE own AS MATERIALIZED (
    SELECT id, parent, sid FROM ingest.credentials WHERE community_id = $1 AND issuer = $2 AND id <> $5
), revoked AS (
    SELECT id FROM own WHERE $3 IN ('', id) AND $4 IN ('', sid)
    UNION
    SELECT own.id FROM own JOIN revoked ON own.parent = revoked.id
)
DELETE FROM ingest.credentials t WHERE community_id = $1 AND id = ANY (ARRAY(SELECT id FROM revoked))
RETURNING id, agents, ` + isSession + ` AS session`
)

// Selection narrows the credentials that Revoke ends. The zero value selects all.
type Selection struct {
	// ID selects one credential.
	ID string
	// SID selects the sessions from one sign-in at the provider.
	SID string
	// Except is the ID of a credential to keep.
	Except string
}

// Revoke deletes credentials of issuer with all that they have made, and closes their sockets. It requires
// the community lock.
func Revoke(ctx context.Context, tx *txn.Tx, issuer nostr.PubKey, s Selection) error {
	rows, _ := tx.Conn.Query(ctx, sqlRevoke, tx.Community, issuer[:], s.ID, s.SID, s.Except)
	revoked, err := pgx.CollectRows(rows, pgx.RowToStructByName[struct {
		ID      string
		Agents  [][]byte
		Session bool
	}])
	if err != nil {
		return fmt.Errorf("revoke credentials: %w", err)
	}
	hadSession := false
	for _, credential := range revoked {
		hadSession = hadSession || credential.Session
		tx.Audit(audit.TokenRevoked, object(credential.ID))
		for _, agent := range credential.Agents {
			tx.Effects.RevokedAgents = append(tx.Effects.RevokedAgents, txn.Agent{Key: nostr.PubKey(agent), Owner: issuer})
		}
	}
	if hadSession {
		tx.Revoke(issuer)
	}
	return nil
}

// IssuerOfSID returns the key that has a session from the provider's sign-in sid, or the zero key.
func IssuerOfSID(ctx context.Context, r txn.Reader, sid string) (nostr.PubKey, error) {
	return queryIssuer(ctx, r, sqlIssuerOfSID, sid)
}

func queryIssuer(ctx context.Context, r txn.Reader, query, value string) (nostr.PubKey, error) {
	var issuer []byte
	switch err := r.Conn.QueryRow(ctx, query, r.Community, value).Scan(&issuer); {
	case errors.Is(err, pgx.ErrNoRows):
		return nostr.PubKey{}, nil
	case err != nil:
		return nostr.PubKey{}, fmt.Errorf("find credential: %w", err)
	}
	return nostr.PubKey(issuer), nil
}

// revokeAs is Revoke for an actor who may manage the issuer's credentials. An admin must not revoke an
// owner's agents that way, because that cannot be undone.
func revokeAs(ctx context.Context, tx *txn.Tx, issuer nostr.PubKey, s Selection) error {
	if err := Revoke(ctx, tx, issuer, s); err != nil || len(tx.Effects.RevokedAgents) == 0 {
		return err
	}
	own, err := tx.Role(ctx, tx.Actor)
	if err != nil {
		return err
	}
	theirs, err := tx.Role(ctx, issuer)
	if err == nil && theirs == access.RoleOwner && own != access.RoleOwner {
		return fault.New(fault.Restricted, "only an owner can revoke a session with which an owner has attested agents").
			WithCode(errcode.OwnerRequired)
	}
	return err
}

// RevokeToken implements api.RevokeToken.
func (s *Server) RevokeToken(ctx context.Context, c httpapi.Caller, in api.TokenRef) (api.Empty, error) {
	return api.Empty{}, s.modify(ctx, c, func(tx *txn.Tx) error {
		issuer, err := queryIssuer(ctx, tx.Reader, sqlIssuerOf, in.ID)
		if err != nil {
			return err
		}
		err = checkManages(ctx, tx.Reader, issuer)
		if issuer.IsZero() || errors.Is(err, errNotIssuer) {
			return errNotFound
		}
		if err != nil {
			return err
		}
		return revokeAs(ctx, tx, issuer, Selection{ID: in.ID})
	})
}

// RevokeTokens implements api.RevokeTokens.
func (s *Server) RevokeTokens(ctx context.Context, c httpapi.Caller, in api.TokenQuery) (api.Empty, error) {
	issuer := cmp.Or(in.Issuer, c.PubKey)
	return api.Empty{}, s.modify(ctx, c, func(tx *txn.Tx) error {
		if err := checkManages(ctx, tx.Reader, issuer); err != nil {
			return err
		}
		return revokeAs(ctx, tx, issuer, Selection{Except: c.Session})
	})
}
