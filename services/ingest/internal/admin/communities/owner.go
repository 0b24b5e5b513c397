package communities

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlCountOwned = stmt.Query1[nostr.PubKey, int](`
SELECT count(*) FROM ingest.community_members m
JOIN ingest.communities_by_id(m.community_id) AS c ON c.deleting_at IS NULL
WHERE m.pubkey = $1 AND m.role = 'owner' AND NOT `+access.HasBan("m.community_id", "$1"),
	stmt.Uses("community_members_owner"), stmt.CrossesCommunities("community_members"))

var sqlFirstOwner = stmt.Query1[tenant.ID, []byte](`
SELECT pubkey FROM ingest.community_members m
WHERE community_id = $1 AND role = 'owner' AND NOT `+access.HasBan("$1", "m.pubkey")+`
ORDER BY added_at, pubkey LIMIT 1`,
	stmt.Uses("community_members_owners"))

var (
	// ErrNoOwner means that the community has no owner.
	ErrNoOwner = errors.New("the community has no owner")
	// ErrOwnerConflict means that the expected owner does not own the community.
	ErrOwnerConflict = errors.New("the community has a different owner")
)

// OwnerQuotaError means that a user already owns the maximum number of communities.
type OwnerQuotaError struct{ Max int }

// Error includes the limit.
func (e *OwnerQuotaError) Error() string {
	return fmt.Sprintf("the owner has reached the limit of %d communities", e.Max)
}

// Transfer is the result of TransferCommunity.
type Transfer struct {
	Community
	// Changed is false if the recipient was already an owner.
	Changed bool
	// Previous is the demoted owner, if any.
	Previous *nostr.PubKey
}

// TransferCommunity promotes newOwner and demotes oldOwner to member. If oldOwner is nil, it
// demotes the longest-serving owner. It can return ErrNoOwner, ErrOwnerConflict,
// membership.ErrBanned and an *OwnerQuotaError.
func (s *Store) TransferCommunity(
	ctx context.Context, id tenant.ID, newOwner nostr.PubKey, oldOwner *nostr.PubKey,
) (result Transfer, err error) {
	if result, err = s.transfer(ctx, id, newOwner, oldOwner, policy.RoleMember); err != nil {
		return Transfer{}, err
	}
	result.Community, err = s.community(ctx, id)
	return result, err
}

// transfer implements TransferCommunity. It does not fill in the result's Community.
func (s *Store) transfer(
	ctx context.Context, id tenant.ID, newOwner nostr.PubKey, oldOwner *nostr.PubKey, demoteTo policy.Role,
) (result Transfer, err error) {
	_, err = s.db.Modify(ctx, id, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		result = Transfer{}
		role, err := tx.ActiveRole(ctx, newOwner)
		if err != nil || role == policy.RoleOwner {
			return err
		}
		from, err := previousOwner(ctx, tx, oldOwner)
		if err != nil {
			return err
		}
		switch barred, err := tx.IsBarred(ctx, newOwner); {
		case err != nil:
			return err
		case barred:
			return membership.ErrBanned
		}
		if err := s.checkOwnerQuota(ctx, tx, newOwner); err != nil {
			return err
		}
		if err := changeRole(ctx, tx, newOwner, role, policy.RoleOwner); err != nil {
			return err
		}
		object := audit.Community().With("owner", newOwner.String())
		if from != nil {
			if err := changeRole(ctx, tx, *from, policy.RoleOwner, demoteTo); err != nil {
				return err
			}
			object = object.With("previous_owner", from.String()).With("previous_owner_role", string(demoteTo))
		}
		result = Transfer{Changed: true, Previous: from}
		tx.Audit(audit.CommunityTransferred, object)
		return nil
	})
	return result, err
}

// previousOwner verifies and returns expected. If expected is nil, it returns the longest-serving
// owner, or nil if there is none.
func previousOwner(ctx context.Context, tx *txn.Tx, expected *nostr.PubKey) (*nostr.PubKey, error) {
	var first []byte
	switch err := sqlFirstOwner(tx.Community).Scan(ctx, tx.Conn, &first); {
	case errors.Is(err, pgx.ErrNoRows) && expected == nil:
		return nil, nil
	case errors.Is(err, pgx.ErrNoRows):
		return nil, ErrNoOwner
	case err != nil:
		return nil, fmt.Errorf("read owner: %w", err)
	case expected == nil:
		return new(nostr.PubKey(first)), nil
	}
	role, err := tx.ActiveRole(ctx, *expected)
	if err == nil && role != policy.RoleOwner {
		err = ErrOwnerConflict
	}
	return expected, err
}

// checkOwnerQuota returns an *OwnerQuotaError if owner cannot own another community.
func (s *Store) checkOwnerQuota(ctx context.Context, tx *txn.Tx, owner nostr.PubKey) error {
	if s.maxOwned == 0 {
		return nil
	}
	if err := tx.LockOwner(ctx, owner); err != nil {
		return err
	}
	var owned int
	if err := sqlCountOwned(owner).Scan(ctx, tx.Conn, &owned); err != nil {
		return fmt.Errorf("count owned communities: %w", err)
	}
	if owned >= s.maxOwned {
		return &OwnerQuotaError{Max: s.maxOwned}
	}
	return nil
}

// requireOwner returns txn.ErrNoCommunity if owner is set and does not own the community. This
// hides the community's existence from non-owners.
func requireOwner(ctx context.Context, tx *txn.Tx, owner *nostr.PubKey) error {
	if owner == nil {
		return nil
	}
	role, err := tx.ActiveRole(ctx, *owner)
	if err == nil && role != policy.RoleOwner {
		return txn.ErrNoCommunity
	}
	return err
}

func (s *Store) owns(ctx context.Context, id tenant.ID, pubkey nostr.PubKey) (owns bool, err error) {
	err = s.db.Retry(ctx, func(conn *pgx.Conn) error {
		role, err := txn.Reader{Conn: conn, Community: id}.ActiveRole(ctx, pubkey)
		owns = role == policy.RoleOwner
		return err
	})
	return owns, err
}
