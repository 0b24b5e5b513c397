package communities

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/quota"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Without a closed community they admit nobody, but would still pass on bans. Index: agents_pkey.
	sqlDeleteProvisionalAgents = `DELETE FROM ingest.agents WHERE community_id = $1 AND provisional`

	// A NULL argument leaves its column unchanged. Returns whether access, agents or quotas changed.
	// Gateways must see those immediately. Index: communities_pkey.
	sqlUpdateCommunity = `
WITH old AS (SELECT access, agents, quotas FROM ingest.communities WHERE id = $1)
UPDATE ingest.communities c
SET name = coalesce($2, c.name), description = coalesce($6, c.description), access = coalesce($3, c.access),
    unknown_kinds = coalesce($4, c.unknown_kinds),
    agents = coalesce($5, c.agents), quotas = jsonb_strip_nulls(c.quotas || $7)
FROM old WHERE c.id = $1
RETURNING c.access <> old.access OR c.agents <> old.agents OR c.quotas <> old.quotas`

	// Index: community_members_pkey.
	sqlHasMembers = `SELECT EXISTS (SELECT 1 FROM ingest.community_members WHERE community_id = $1)`

	// Index: identity_providers_pkey.
	sqlRequiresSignIn = `SELECT EXISTS (SELECT FROM ingest.identity_providers WHERE community_id = $1 AND required)`
)

// ErrNoMembers means that closing the community would lock everyone out.
var ErrNoMembers = errors.New("the community has no members")

// ErrRequiresSignIn means that opening the community would admit keys without company sign-in.
var ErrRequiresSignIn = errors.New("the community requires sign-in")

// Values of the access setting. Only members can use a closed community, and any authenticated key
// can use an open one. A public community also serves anonymous clients.
const (
	AccessOpen   = "open"
	AccessClosed = "closed"
	AccessPublic = "public"
)

// Values of the unknown_kinds setting, which applies to kinds that package kind does not list.
const (
	UnknownKindsAllow        = "allow"
	UnknownKindsRegistryOnly = "registry-only"
)

// Values of the agents setting, which controls whether a closed community admits its members'
// agents.
const (
	AgentsAdmit  = "admit"
	AgentsRefuse = "refuse"
)

// Update holds changes to a community's settings. Nil fields are left unchanged.
type Update struct {
	Name, Description *string
	// Access is AccessOpen, AccessClosed or AccessPublic.
	Access *string
	// UnknownKinds is UnknownKindsAllow or UnknownKindsRegistryOnly.
	UnknownKinds *string
	// Agents is AgentsAdmit or AgentsRefuse.
	Agents *string
	// Quotas holds the quotas to change. quota.Default removes an override.
	Quotas map[string]int64
}

func (u Update) auditObject() audit.Object {
	object := audit.Community()
	for key, value := range map[string]*string{"access": u.Access, "unknown_kinds": u.UnknownKinds, "agents": u.Agents} {
		if value != nil {
			object = object.With(key, *value)
		}
	}
	if u.Name != nil || u.Description != nil {
		object = object.With("setting", "profile")
	}
	for name, value := range u.Quotas {
		object = object.With("quota."+name, strconv.FormatInt(value, 10))
	}
	return object
}

// quotaPatch returns u.Quotas with nil for the overrides to remove.
func (u Update) quotaPatch() map[string]*int64 {
	patch := make(map[string]*int64)
	for name, value := range u.Quotas {
		patch[name] = &value
		if value == quota.Default {
			patch[name] = nil
		}
	}
	return patch
}

// UpdateCommunity applies u and returns the resulting ACL version, which changes only if Access,
// Agents or Quotas does. It returns ErrNoMembers for an attempt to close a community without
// members, and ErrRequiresSignIn for an attempt to open one that requires sign-in.
func (s *Store) UpdateCommunity(ctx context.Context, community int64, u Update) (uint64, error) {
	return s.db.Modify(ctx, community, rpc.Operator(ctx), func(tx *txn.Tx) error {
		tx.Audit(audit.CommunityUpdated, u.auditObject())
		var accessChanged bool
		err := tx.Conn.QueryRow(ctx, sqlUpdateCommunity, community, u.Name, u.Access, u.UnknownKinds, u.Agents,
			u.Description, u.quotaPatch()).
			Scan(&accessChanged)
		if errors.Is(err, pgx.ErrNoRows) {
			return txn.ErrNoCommunity
		}
		if err != nil || !accessChanged {
			return err
		}
		if u.Access != nil && *u.Access == AccessClosed {
			var hasMembers bool
			if err := tx.Conn.QueryRow(ctx, sqlHasMembers, community).Scan(&hasMembers); err != nil {
				return fmt.Errorf("check for members: %w", err)
			}
			if !hasMembers {
				return ErrNoMembers
			}
		}
		if u.Access != nil && *u.Access != AccessClosed {
			var required bool
			if err := tx.Conn.QueryRow(ctx, sqlRequiresSignIn, community).Scan(&required); err != nil {
				return fmt.Errorf("check for required sign-in: %w", err)
			}
			if required {
				return ErrRequiresSignIn
			}
			if err := tx.Exec(ctx, "delete provisional agents", sqlDeleteProvisionalAgents, community); err != nil {
				return err
			}
		}
		tx.RevokeAll()
		return tx.BumpACL(ctx)
	})
}
