package keytransfer

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlImportAuthor registers author $2 with address hash $3, and returns the key that has verified the
// address.
var sqlImportAuthor = stmt.Query3[tenant.ID, nostr.PubKey, []byte, []byte](`
INSERT INTO ingest.archived_identities (community_id, pubkey, imported, email_hash) VALUES ($1, $2, true, $3)
ON CONFLICT (community_id, pubkey) WHERE pubkey IS NOT NULL DO UPDATE SET imported = true, email_hash = $3
RETURNING (SELECT v.pubkey FROM ingest.verified_emails v WHERE v.community_id = $1 AND v.email_hash = $3)`)

var sqlErased = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT ` + access.VanishedUntil("$1", "$2") + ` IS NOT NULL`)

type verifyEmailArgs struct {
	Community tenant.ID
	Hash      []byte
	User      nostr.PubKey
	Limit     int
}

// Records that key @user has verified an address, and returns up to @limit authors that have it.
var sqlVerifyEmail = stmt.Query[verifyEmailArgs, [][]byte](`
WITH verified AS (
    INSERT INTO ingest.verified_emails AS v (community_id, email_hash, pubkey) VALUES (@community, @hash, @user)
    ON CONFLICT (community_id, email_hash) DO UPDATE SET pubkey = @user WHERE v.pubkey <> @user
)
SELECT ARRAY(SELECT pubkey FROM ingest.archived_identities WHERE email_hash = @hash AND community_id = @community
    LIMIT @limit)`, stmt.Uses("archived_identities_email"))

var sqlForgetEmails = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.verified_emails WHERE community_id = $1 AND pubkey = $2`,
	stmt.ScansCommunity("verified_emails"))

// maxClaims is the maximum number of authors that one call of ClaimByEmail claims.
const maxClaims = 16

// Author is an author from another system.
type Author struct {
	// PubKey signs the author's imported events.
	PubKey nostr.PubKey
	// Email is the address that can claim the author. It may be empty.
	Email string
}

// Import registers up to 100 authors, and gives each to the user who has verified its address, if
// any. It returns the numbers of new and of newly claimed authors, or a *txn.RejectedError if a key
// belongs to a member, an agent or the relay.
func (s *Store) Import(ctx context.Context, tx *txn.Tx, authors []Author) (added, claimed int, err error) {
	for _, a := range authors {
		st, err := readKey(ctx, tx, a.PubKey)
		switch {
		case err != nil:
			return 0, 0, err
		case st.Role != "", st.Agent, a.PubKey.IsZero(), tx.Key != nil && a.PubKey == tx.Key.PubKey():
			return 0, 0, &txn.RejectedError{Verdict: policy.Invalid("the author's key is in use: " + a.PubKey.String())}
		case st.ReplacedBy != nil:
			continue
		}
		if erased, err := sqlErased(tx.Community, a.PubKey).One(ctx, tx.Conn); err != nil {
			return 0, 0, fmt.Errorf("read erasure: %w", err)
		} else if erased { // the author's address must not return
			continue
		}
		found, err := s.importAuthor(ctx, tx, a)
		if err != nil {
			return 0, 0, err
		}
		if found {
			claimed++
		}
		if !st.Imported {
			added++
		}
		if !st.Imported && !found {
			tx.Emit(announce(a.PubKey))
		}
	}
	if added == 0 {
		return 0, claimed, nil
	}
	tx.Audit(audit.IdentityImported, audit.Community().With("authors", strconv.Itoa(added)))
	if err := tx.BumpACL(ctx); err != nil {
		return 0, 0, err
	}
	return added, claimed, emitList(ctx, tx)
}

// importAuthor stores an unclaimed author, and reports whether its address has claimed it.
func (s *Store) importAuthor(ctx context.Context, tx *txn.Tx, a Author) (bool, error) {
	var claimant []byte
	err := sqlImportAuthor(tx.Community, a.PubKey, hashEmail(a.Email)).Scan(ctx, tx.Conn, &claimant)
	if err != nil {
		return false, fmt.Errorf("import author: %w", err)
	}
	if claimant == nil {
		return false, nil
	}
	return s.claim(ctx, tx, a.PubKey, nostr.PubKey(claimant))
}

// ClaimByEmail gives user the imported authors that have the address, and returns their number. It
// also remembers the address for later imports. The caller must have verified that user controls it.
func (s *Store) ClaimByEmail(ctx context.Context, tx *txn.Tx, user nostr.PubKey, email string) (int, error) {
	hash := hashEmail(email)
	if hash == nil {
		return 0, nil
	}
	if st, err := readKey(ctx, tx, user); err != nil || !st.Admitted || st.Agent {
		return 0, err
	}
	var authors [][]byte
	args := verifyEmailArgs{Community: tx.Community, Hash: hash, User: user, Limit: maxClaims}
	if err := sqlVerifyEmail(args).Scan(ctx, tx.Conn, &authors); err != nil {
		return 0, fmt.Errorf("find imported authors: %w", err)
	}
	claimed := 0
	for _, author := range authors {
		found, err := s.claim(ctx, tx, nostr.PubKey(author), user)
		if err != nil {
			return 0, err
		}
		if found {
			claimed++
		}
	}
	return claimed, nil
}

// claim gives an imported author to the user with its address, and reports whether it did. A
// moderator can prevent that by banning the author.
func (s *Store) claim(ctx context.Context, tx *txn.Tx, author, user nostr.PubKey) (bool, error) {
	k := command.Replacement{Old: author, New: user, Imported: true}
	if v, err := checkClaimant(ctx, tx, user); err != nil || !v.Accepted() {
		return false, err
	}
	if sanctions, err := moderation.SanctionsOf(ctx, tx.Reader, author); err != nil || sanctions.Any() {
		return false, err
	}
	return true, s.transfer(ctx, tx, k, nil, announce(author))
}

// announce returns the announcement (kind 8002) of an imported author.
func announce(author nostr.PubKey) txn.Draft {
	return txn.Draft{Kind: nostr.KindIdentityArchived, Tags: nostr.Tags{
		{"-"}, {"p", author.String()}, {"consent", "relay"}, {"reason", "imported"},
	}}
}

// hashEmail returns nil for an empty address. It folds only ASCII letters, because Unicode folding
// maps other addresses onto ASCII ones: the Kelvin sign becomes k.
func hashEmail(email string) []byte {
	address := []byte(strings.TrimSpace(email))
	if len(address) == 0 {
		return nil
	}
	for i, c := range address {
		if 'A' <= c && c <= 'Z' {
			address[i] = c + 'a' - 'A'
		}
	}
	sum := sha256.Sum256(address)
	return sum[:]
}

func forgetEmails(ctx context.Context, tx *txn.Tx, user nostr.PubKey) error {
	return tx.Run(ctx, "delete verified addresses", sqlForgetEmails(tx.Community, user))
}

// Server implements ingestv1.IdentityServiceServer. It is safe for concurrent use.
type Server struct {
	ingestv1.UnimplementedIdentityServiceServer
	Store *Store
}

// ClaimByEmail implements ingestv1.IdentityServiceServer.
func (s *Server) ClaimByEmail(
	ctx context.Context, req *ingestv1.ClaimByEmailRequest,
) (*ingestv1.ClaimByEmailResponse, error) {
	user, err := nostrpb.Fixed[nostr.PubKey](req.GetPubkey(), "pubkey")
	if err != nil {
		return nil, err
	}
	var claimed int
	_, err = s.Store.db.ModifyActive(ctx, tenant.ID(req.GetCommunity()), user, func(tx *txn.Tx) (err error) {
		claimed, err = s.Store.ClaimByEmail(ctx, tx, user, req.GetEmail())
		return err
	})
	if errors.Is(err, txn.ErrNoCommunity) {
		return nil, fault.Wrap(fault.NotFound, "community not found", err)
	}
	return &ingestv1.ClaimByEmailResponse{Claimed: int64(claimed)}, txn.RPCError(err, "claim imported history")
}
