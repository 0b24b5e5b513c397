package communities

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// PutMember adds a member or changes a member's role, and returns the resulting ACL version. It can
// return membership.ErrBanned and an *OwnerQuotaError.
func (s *Store) PutMember(
	ctx context.Context, community tenant.ID, pubkey nostr.PubKey, role policy.Role,
) (uint64, error) {
	return s.db.Modify(ctx, community, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		before, err := tx.StoredRole(ctx, pubkey)
		if err != nil {
			return err
		}
		barred, err := tx.IsBarred(ctx, pubkey)
		switch {
		case err != nil:
			return err
		case barred:
			return membership.ErrBanned
		case role == policy.RoleOwner && before != role:
			if err := s.checkOwnerQuota(ctx, tx, pubkey); err != nil {
				return err
			}
		}
		object := audit.User(pubkey).With("role", string(role))
		if before == "" {
			tx.Audit(audit.MemberAdded, object)
		} else if before != role {
			tx.Audit(audit.MemberRoleChanged, object)
		}
		return changeRole(ctx, tx, pubkey, before, role)
	})
}

func changeRole(ctx context.Context, tx *txn.Tx, pubkey nostr.PubKey, before, after policy.Role) error {
	if err := membership.Admit(ctx, tx, pubkey, after); err != nil {
		return err
	}
	return account.FollowOwnership(ctx, tx, pubkey, before, after)
}

// InviteOwner returns a single-use invite code that makes its claimant an owner.
func (s *Store) InviteOwner(ctx context.Context, community tenant.ID) (code string, err error) {
	_, err = s.db.Modify(ctx, community, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) (err error) {
		code, err = membership.InviteOwner(ctx, tx)
		return err
	})
	return code, err
}

// Removal is the result of RemoveMember.
type Removal struct {
	// ACLVersion is the community's ACL version after the removal.
	ACLVersion uint64
	// Removed is false if the user was not a member of the community or any of its channels.
	Removed bool
	// AdmittedBy is the owner through whom an agent still has access, if any.
	AdmittedBy *nostr.PubKey
}

// RemoveMember removes a user from the community and its channels.
func (s *Store) RemoveMember(
	ctx context.Context, community tenant.ID, pubkey nostr.PubKey,
) (result Removal, err error) {
	result.ACLVersion, err = s.db.Modify(ctx, community, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		role, err := tx.StoredRole(ctx, pubkey)
		if err != nil {
			return err
		}
		if err := account.FollowOwnership(ctx, tx, pubkey, role, ""); err != nil {
			return err
		}
		before := tx.CommunityState().ACLVersion
		admittedBy, err := membership.Kick(ctx, tx, pubkey)
		// Kick bumps the ACL version only if it removed the user from something.
		result = Removal{Removed: tx.CommunityState().ACLVersion != before, AdmittedBy: admittedBy}
		if result.Removed {
			tx.Audit(audit.MemberRemoved, audit.User(pubkey))
		}
		return err
	})
	return result, err
}
