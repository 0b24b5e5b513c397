package credential

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/auth"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// maxExportAge is how long after a sign-in its session may export the key.
	maxExportAge = 10 * time.Minute
	// maxAttested limits the attestations that a user's credentials remember. A revocation must be able to
	// void all of them in one transaction.
	maxAttested = 100
)

const (
	// Indexes: credentials_pkey, credentials_issuer.
	sqlRecordAgent = `
UPDATE ingest.credentials SET agents = array_remove(agents, $4) || $4::bytea
WHERE community_id = $1 AND id = $2 AND (
    SELECT sum(cardinality(array_remove(own.agents, $4))) FROM ingest.credentials own
    WHERE own.community_id = $1 AND own.issuer = $3) < $5`

	// Forgets the agents that user $2 has revoked since. Indexes: credentials_issuer, revoked_agents_pkey.
	sqlForgetAgents = `
UPDATE ingest.credentials t SET agents = ARRAY(SELECT a FROM unnest(t.agents) AS a WHERE NOT EXISTS (
    SELECT FROM ingest.revoked_agents r WHERE r.community_id = $1 AND r.owner = $2 AND r.pubkey = a OFFSET 0))
WHERE community_id = $1 AND issuer = $2 AND agents <> '{}'`

	// Index: communities_pkey.
	sqlAllowsExport = `SELECT key_export FROM ingest.communities WHERE id = $1`
)

// authenticationKinds prove possession of a key. A signed one would outlive the credential that asked for it.
var authenticationKinds = []nostr.Kind{nostr.KindAuth, nostr.KindHTTPAuth, nostr.KindBlossomAuth}

var (
	errKeyNotHeld = fault.New(fault.Restricted, "the relay does not hold your key, so it cannot sign for you").
			WithCode(errcode.KeyNotHeld)
	errExportOff = fault.New(fault.Restricted,
		"this community does not allow exporting keys; an owner can turn on key_export")
	errExportAge = fault.New(fault.Restricted, "sign in again in a browser to export your key").
			WithCode(errcode.RecentSignInRequired)
	errTooManyAgents = fault.New(fault.Restricted,
		fmt.Sprintf("too many agents (maximum %d); revoke one first", maxAttested)).WithCode(errcode.LimitReached)
)

// heldKey returns the escrowed key of user, or errKeyNotHeld.
func (s *Server) heldKey(ctx context.Context, r txn.Reader, user nostr.PubKey) (*nostr.SecretKey, error) {
	key, err := s.EscrowedKey(ctx, r, user)
	if err == nil && key == nil {
		return nil, errKeyNotHeld
	}
	return key, err
}

// SignEvent signs an event for the holder of a credential.
func (s *Server) SignEvent(ctx context.Context, req *ingestv1.SignEventRequest) (*ingestv1.SignEventResponse, error) {
	event, err := wire.DecodeEvent(req.GetEvent(), s.Limits)
	if err == nil {
		err = event.CheckID()
	}
	if err != nil {
		return nil, fault.New(fault.Invalid, err.Error())
	}
	if slices.Contains(authenticationKinds, event.Kind) {
		return nil, fault.New(fault.Restricted, "the relay does not sign authentication events")
	}
	var key *nostr.SecretKey
	var credential api.Token
	err = s.DB.Precheck(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(r txn.Reader) (err error) {
		if credential, err = verify(ctx, r, req.GetSecret(), false); err != nil {
			return err
		}
		if credential.Issuer != event.PubKey {
			return fault.New(fault.Restricted, "an unsigned event must have the credential's key as its author")
		}
		if credential.IsTurn() {
			return nil
		}
		if key, err = s.EscrowedKey(ctx, r, credential.Issuer); err != nil {
			return err
		}
		return CheckFiles(ctx, r, credential, event)
	})
	switch {
	case err != nil:
	case credential.IsTurn():
		message, err := s.WriteInTurn(ctx, tenant.ID(req.GetCommunity()), credential.ID, event)
		return &ingestv1.SignEventResponse{Message: message}, txn.RPCError(err, "publish the event")
	case key == nil:
		return s.postAsRelay(ctx, tenant.ID(req.GetCommunity()), &credential, event)
	case !credential.IsSession():
		err = markAssistant(&credential, event)
	}
	if err == nil {
		err = event.Sign(key)
	}
	if err != nil {
		return nil, txn.RPCError(err, "sign the event")
	}
	return &ingestv1.SignEventResponse{Event: event.AppendJSON(nil), Id: event.ID[:]}, nil
}

// withKey calls fn with the escrowed key of the caller's session, under the community lock.
func (s *Server) withKey(ctx context.Context, c httpapi.Caller, fn func(*txn.Tx, *nostr.SecretKey) error) error {
	if c.Session == "" {
		return errNeedsSession
	}
	return s.modify(ctx, c, func(tx *txn.Tx) error {
		key, err := s.heldKey(ctx, tx.Reader, c.PubKey)
		if err != nil {
			return err
		}
		return fn(tx, key)
	})
}

func (s *Server) attest(ctx context.Context, c httpapi.Caller, in api.AttestRequest) (out api.Attested, err error) {
	err = s.withKey(ctx, c, func(tx *txn.Tx, key *nostr.SecretKey) (err error) {
		if out.Tag, err = auth.Attest(key, in.Agent, in.Conditions); err != nil {
			return fault.New(fault.Invalid, err.Error())
		}
		if err := recordAgent(ctx, tx, c.Session, in.Agent); err != nil {
			return err
		}
		tx.Audit(audit.AgentAttested, audit.User(in.Agent).With("owner", c.PubKey.String()).With("session", c.Session))
		return nil
	})
	return out, err
}

// recordAgent makes the revocation of a session of tx.Actor revoke an agent too.
func recordAgent(ctx context.Context, tx *txn.Tx, session string, agent nostr.PubKey) error {
	if err := tx.Exec(ctx, "forget revoked agents", sqlForgetAgents, tx.Community, tx.Actor[:]); err != nil {
		return err
	}
	tag, err := tx.Conn.Exec(ctx, sqlRecordAgent, tx.Community, session, tx.Actor[:], agent[:], maxAttested)
	if err != nil {
		return fmt.Errorf("record agent: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return errTooManyAgents
	}
	return nil
}

// cipher returns the handler that applies a NIP-44 function between the caller's key and itself.
func (s *Server) cipher(
	apply func(*nostr.SecretKey, nostr.PubKey, string) (string, error),
) httpapi.Handler[api.Text, api.Text] {
	return func(ctx context.Context, c httpapi.Caller, in api.Text) (out api.Text, err error) {
		if c.Session == "" {
			return out, errNeedsSession
		}
		var key *nostr.SecretKey
		err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
			key, err = s.heldKey(ctx, r, c.PubKey)
			return err
		})
		if err != nil {
			return out, err
		}
		if out.Text, err = apply(key, c.PubKey, in.Text); err != nil {
			return out, fault.New(fault.Invalid, "text is not valid for NIP-44")
		}
		return out, nil
	}
}

func (s *Server) export(ctx context.Context, c httpapi.Caller, in api.KeyRequest) (out api.Text, err error) {
	err = s.withKey(ctx, c, func(tx *txn.Tx, key *nostr.SecretKey) error {
		var allowed bool
		if err := tx.Conn.QueryRow(ctx, sqlAllowsExport, tx.Community).Scan(&allowed); err != nil {
			return fmt.Errorf("read key_export: %w", err)
		}
		session, err := usable(ctx, tx.Reader, c.Session)
		switch {
		case err != nil:
			return err
		case !allowed:
			return errExportOff
		case session.Parent != "", tx.Now-session.CreatedAt > int64(maxExportAge.Seconds()):
			return errExportAge
		}
		if out.Text, err = nip44.Encrypt(key, in.Recipient, key.Hex()); err != nil {
			return fault.New(fault.Invalid, "recipient is not a valid public key")
		}
		tx.Audit(audit.KeyReleased, audit.User(c.PubKey).With("session", c.Session))
		return nil
	})
	return out, err
}
