package account

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Records that the accounts of issuer $2 belong to client $3.
var sqlPinClient = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.people SET client_id = $3 WHERE community_id = $1 AND public.whole_community(community_id)
    AND issuer = $2`, stmt.ScansCommunity("people"))

// sqlOtherClient finds an account of issuer $2 that is not known to belong to client $3.
var sqlOtherClient = stmt.Query3[tenant.ID, string, string, bool](`
SELECT EXISTS (SELECT FROM ingest.people WHERE community_id = $1 AND public.whole_community(community_id)
    AND issuer = $2 AND client_id IS DISTINCT FROM $3)`, stmt.ScansCommunity("people"))

var sqlUseApproval = stmt.Exec2[tenant.ID, string](`
UPDATE ingest.communities SET approved_client_id = '' WHERE id = $1 AND approved_client_id = $2`)

var sqlSetTestAnswer = stmt.Exec2[tenant.ID, []byte](`
UPDATE ingest.identity_providers SET test_answer = $2 WHERE community_id = $1`)

var sqlTestAnswer = stmt.Query1[tenant.ID, []byte](`
SELECT (SELECT test_answer FROM ingest.identity_providers WHERE community_id = $1)`)

// sameClient reports whether the same party decides the claims of p and other. A provider can let each
// client's administrator choose its claims, including the subject.
func (p Provider) sameClient(other Provider) bool {
	return p.Issuer == other.Issuer && p.ClientID == other.ClientID
}

// sameGroups reports whether a person's groups have the same meaning for p and other.
func (p Provider) sameGroups(other Provider) bool {
	return p.sameClient(other) && p.GroupsClaim == other.GroupsClaim
}

// pinClient must be called when a community stops using a client.
func pinClient(ctx context.Context, tx *txn.Tx, old Provider) error {
	return tx.Run(ctx, "record client", sqlPinClient(tx.Community, old.Issuer, old.ClientID))
}

// switchClient refuses to let p reach the accounts of another client, unless the operator has approved it.
// An owner could otherwise sign in as anyone through a client of their own.
func switchClient(ctx context.Context, tx *txn.Tx, old, p Provider) error {
	if p.sameClient(old) {
		return nil
	}
	if err := pinClient(ctx, tx, old); err != nil {
		return err
	}
	var needed bool
	if err := sqlOtherClient(tx.Community, p.Issuer, p.ClientID).Scan(ctx, tx.Conn, &needed); err != nil {
		return fmt.Errorf("find accounts of other clients: %w", err)
	}
	approval, err := sqlUseApproval(tx.Community, p.ClientID).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("use approval: %w", err)
	}
	if needed && approval.RowsAffected() == 0 {
		return fault.New(fault.Restricted, "people have signed in through another client of this issuer; "+
			"the relay's operator must first run: apiary community set HOST approved_client_id="+p.ClientID).
			WithCode(errcode.OperatorRequired)
	}
	return nil
}

// groupsAuthor returns the owner who answers for where p's groups come from, after actor has changed the
// settings from old.
func (p Provider) groupsAuthor(old Provider, actor nostr.PubKey) []byte {
	switch {
	case p.sameGroups(old) && slices.Equal(p.Scopes, old.Scopes):
		return old.groupsSetBy
	case actor.IsZero(): // an operator
		return nil
	}
	return actor[:]
}

// object describes every setting for the audit log.
func (p Provider) object() audit.Object {
	list := func(values []string) string {
		if len(values) == 0 {
			return ""
		}
		encoded, _ := json.Marshal(values) // always succeeds
		return string(encoded)
	}
	object := audit.Community()
	if !p.ExemptKey.IsZero() {
		object = object.With("exempt_key", p.ExemptKey.String())
	}
	if len(p.OwnerEmails) > 0 { // the log can never be erased, so it has no addresses
		object = object.With("owner_emails", strconv.Itoa(len(p.OwnerEmails)))
	}
	return object.With("issuer", p.Issuer).With("client_id", p.ClientID).
		With("new_secret", strconv.FormatBool(p.ClientSecret != "")).
		With("scopes", list(p.Scopes)).With("prompt_consent", strconv.FormatBool(p.PromptConsent)).
		With("groups_claim", p.GroupsClaim).With("external_id_claim", p.ExternalIDClaim).
		With("owner_groups", list(p.OwnerGroups)).
		With("admin_groups", list(p.AdminGroups)).With("member_groups", list(p.MemberGroups)).
		With("guest_groups", list(p.GuestGroups)).With("domains", list(p.Domains)).
		With("required", strconv.FormatBool(p.Required)).With("escrow", strconv.FormatBool(!p.ForbidEscrow))
}

// SetTestAnswer replaces the sealed answer to a community's latest sign-in test. nil erases it, and so
// does saving the settings.
func (s *Store) SetTestAnswer(ctx context.Context, community tenant.ID, sealed []byte) error {
	return s.db.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
		_, err := sqlSetTestAnswer(community, sealed).Exec(ctx, r.Conn)
		return err
	})
}

// TestAnswer returns what SetTestAnswer has stored, or nil.
func (s *Store) TestAnswer(ctx context.Context, community tenant.ID) (sealed []byte, err error) {
	err = s.db.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
		return sqlTestAnswer(community).Scan(ctx, r.Conn, &sealed)
	})
	return sealed, err
}
