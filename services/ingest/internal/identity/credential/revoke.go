package credential

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlIssuerOf = stmt.Query2[tenant.ID, string, nostr.PubKey](`
SELECT (SELECT issuer FROM ingest.credentials WHERE community_id = $1 AND id = $2)`)

var sqlIssuerOfSID = stmt.Query2[tenant.ID, string, nostr.PubKey](`
SELECT (SELECT issuer FROM ingest.credentials WHERE sid = $2 AND community_id = $1 LIMIT 1)`,
	stmt.Uses("credentials_sid"))

type revokeArgs struct {
	Selection
	Community tenant.ID
	Issuer    nostr.PubKey
}

type revokedRow struct {
	ID, Kind string
	Agents   []nostr.PubKey
}

// hasRevokedOrigin is true for a turn that the credentials in sqlRevoke, or their workflows, prompted. A session that
// has signed out may have no row left, so a selection of all finds its turns by their origin alone.
const hasRevokedOrigin = `(split_part(origin, ':', 2) IN (SELECT id FROM revoked)
    OR NOT @by_provider AND origin LIKE ANY (ARRAY(
        SELECT '%workflow:' || d.id || '%' FROM workflow.definitions d
        WHERE d.owner = @issuer AND d.community_id = @community AND d.made_by IS NOT NULL
            AND array_position(ARRAY(SELECT id FROM revoked), d.made_by) > 0))
    OR @id = '' AND @sid = '' AND split_part(origin, ':', 2) <> @except
        AND split_part(origin, ' ', 1) LIKE 'session:%:' || encode(@issuer, 'hex'))`

// sqlRevoke revokes the credentials that a Selection describes and their descendants. It stops the turns that they
// prompted and the messages that they scheduled, and lets the approvals expire that such turns have left behind.
var sqlRevoke = stmt.Query[revokeArgs, revokedRow](`
WITH RECURSIVE own AS MATERIALIZED (
    SELECT id, kind, agents, parent, sid FROM ingest.credentials
    WHERE community_id = @community AND issuer = @issuer AND id IS DISTINCT FROM @except
), revoked AS (
    SELECT id, kind, agents FROM own WHERE @id IN ('', id) AND @sid IN ('', sid)
    UNION
    SELECT own.id, own.kind, own.agents FROM own JOIN revoked ON own.parent = revoked.id
), expired AS (
    UPDATE ingest.credentials SET expires_at = least(expires_at, public.confirmed_now()), signed_in = false,
        sid = NULL, agents = '{}'
    WHERE community_id = @community AND issuer = @issuer
        AND array_position(ARRAY(SELECT id FROM revoked WHERE @by_provider AND kind = 'session'), id) > 0
), deleted AS (
    DELETE FROM ingest.credentials
    WHERE community_id = @community AND issuer = @issuer
        AND array_position(ARRAY(SELECT id FROM revoked WHERE NOT (@by_provider AND kind = 'session')), id) > 0
), stopped AS (
    UPDATE ingest.turns SET state = 'ending', notice = 'stopped', template = ''
    WHERE asker = @issuer AND community_id = @community AND state = 'open' AND `+hasRevokedOrigin+`
), unscheduled AS (
    UPDATE ingest.scheduled_sends SET release_at = 0, stopped_by = 'revoked'
    WHERE community_id = @community AND pubkey = @issuer AND NOT @by_provider
        AND array_position(ARRAY(SELECT id FROM revoked), made_by) > 0
), withdrawn AS (
    UPDATE ingest.turn_approvals a SET detached = false
    WHERE a.community_id = @community AND a.status = 'pending' AND a.detached AND EXISTS (
        SELECT FROM ingest.turns_by_key(@community, a.agent, a.prompt) WHERE asker = @issuer AND `+hasRevokedOrigin+`)
)
SELECT id, kind, agents FROM revoked`,
	stmt.Uses("credentials_issuer", "turns_asker", "definitions_maker", "turn_approvals_pending",
		"scheduled_sends_pkey"))

// Selection narrows the credentials that Revoke ends. The zero value selects all.
type Selection struct {
	// ID selects one credential.
	ID string
	// SID selects the sessions from one sign-in at the provider.
	SID string
	// Except is the ID of a credential to keep.
	Except string
	// ByProvider is set if the identity provider has ended the sign-in, which is usually routine. The sessions then
	// expire instead of being deleted, so their workflows, webhooks, invites and email address are not suspended.
	ByProvider bool
}

// Revoke ends credentials of issuer with the credentials and agents that they have made, suspends their other
// delegations, and closes their sockets. It requires the community lock.
func Revoke(ctx context.Context, tx *txn.Tx, issuer nostr.PubKey, s Selection) error {
	_, err := revoke(ctx, tx, issuer, s)
	return err
}

// revoke is Revoke, and also returns the IDs of the revoked sessions.
func revoke(ctx context.Context, tx *txn.Tx, issuer nostr.PubKey, s Selection) (sessions []string, _ error) {
	revoked, err := sqlRevoke(revokeArgs{Selection: s, Community: tx.Community, Issuer: issuer}).All(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("revoke credentials: %w", err)
	}
	for _, credential := range revoked {
		ended := object(credential.ID)
		if credential.Kind == api.SessionCredential {
			sessions = append(sessions, credential.ID)
			if s.ByProvider {
				ended = ended.With("reason", "signed_out")
			}
		}
		tx.Audit(audit.TokenRevoked, ended)
		for _, agent := range credential.Agents {
			tx.Effects.RevokedAgents = append(tx.Effects.RevokedAgents, txn.Agent{Key: agent, Owner: issuer})
		}
	}
	if len(sessions) > 0 {
		tx.RecheckSessions(issuer)
	}
	return sessions, nil
}

// IssuerOfSID returns the key that has a session from the provider's sign-in sid, or the zero key.
func IssuerOfSID(ctx context.Context, r txn.Reader, sid string) (nostr.PubKey, error) {
	return sqlIssuerOfSID(r.Community, sid).One(ctx, r.Conn)
}

// revokeAs is Revoke for an actor who may manage the issuer's credentials. Without a recent sign-in, a session revokes
// only itself or one of its person's tokens, and only if no agent or other session ends with that (ADR 251). An admin
// must not revoke an owner's agents this way, because that cannot be undone.
func revokeAs(ctx context.Context, tx *txn.Tx, issuer nostr.PubKey, s Selection) error {
	refusal := tx.CheckSignIn(ctx, stepup.None) // first, because the revocation can delete the actor's session
	if refusal != nil && (!errors.Is(refusal, stepup.ErrRequired) || issuer != tx.Actor || s.ID == "") {
		return refusal
	}
	sessions, err := revoke(ctx, tx, issuer, s)
	endsAgents := len(tx.Effects.RevokedAgents) > 0
	isOther := func(id string) bool { return id != tx.Origin.Session() }
	switch {
	case err != nil:
		return err
	case refusal != nil && (endsAgents || slices.ContainsFunc(sessions, isOther)):
		return refusal
	case !endsAgents:
		return nil
	}
	own, err := tx.ActiveRole(ctx, tx.Actor)
	if err != nil {
		return err
	}
	theirs, err := tx.Rank(ctx, issuer)
	if err == nil && theirs == access.RoleOwner && own != access.RoleOwner {
		return fault.New(fault.Restricted, "only an owner can revoke a session with which an owner has attested agents").
			WithCode(errcode.OwnerRequired)
	}
	return err
}

// RevokeToken implements api.RevokeToken.
func (s *Server) RevokeToken(ctx context.Context, c httpapi.Caller, in api.TokenRef) (api.Empty, error) {
	return api.Empty{}, s.Modify(ctx, c, func(tx *txn.Tx) error {
		issuer, err := sqlIssuerOf(tx.Community, in.ID).One(ctx, tx.Conn)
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
	return api.Empty{}, s.Modify(ctx, c, func(tx *txn.Tx) error {
		if err := checkManages(ctx, tx.Reader, issuer); err != nil {
			return err
		}
		return revokeAs(ctx, tx, issuer, Selection{Except: c.Session})
	})
}
