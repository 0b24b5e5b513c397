package catalog

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Both statements use primary keys only.
const (
	sqlPublic = `
SELECT CASE m.downloads WHEN 'public' THEN true WHEN 'members' THEN false ELSE c.access <> 'closed' END
FROM ingest.communities c LEFT JOIN media.communities m USING (id) WHERE c.id = $1 AND c.archived_at IS NULL`

	sqlAccess = `
SELECT access <> 'closed' OR EXISTS (SELECT FROM ingest.effective_members WHERE community_id = $1 AND pubkey = $2),
    EXISTS (SELECT FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2 AND role <> 'member'),
    EXISTS (SELECT FROM ingest.agents WHERE community_id = $1 AND pubkey = $2),
    EXISTS (SELECT FROM ingest.effective_bans WHERE community_id = $1 AND pubkey = $2),
    EXISTS (SELECT FROM ingest.effective_timeouts WHERE community_id = $1 AND pubkey = $2),
    (SELECT until FROM ingest.vanished WHERE community_id = $1 AND pubkey = $2)
FROM ingest.communities WHERE id = $1 AND archived_at IS NULL`
)

var errTimedOut = fault.New(fault.Restricted, "you are timed out in this community")

// Access is a user's current status in a community.
type Access struct {
	Member    bool // true for every key in an open community
	Moderator bool // owner or admin
	Agent     bool // has a registered owner (NIP-OA)

	banned, timedOut bool
	vanishedUntil    *int64
}

// Access returns the user's status, or ErrNotFound if the community is archived or deleted.
func (c *Catalog) Access(ctx context.Context, u User) (Access, error) {
	return readAccess(ctx, c.DB, u)
}

func readAccess(ctx context.Context, db querier, u User) (a Access, err error) {
	err = db.QueryRow(ctx, sqlAccess, u.Community, u.PubKey[:]).
		Scan(&a.Member, &a.Moderator, &a.Agent, &a.banned, &a.timedOut, &a.vanishedUntil)
	return a, notFound(err)
}

// IsPublic reports whether the community allows anonymous downloads. It returns ErrNotFound if the
// community is archived or deleted.
func (c *Catalog) IsPublic(ctx context.Context, community tenant.ID) (public bool, err error) {
	err = c.DB.QueryRow(ctx, sqlPublic, community).Scan(&public)
	return public, notFound(err)
}

// CheckRead returns an error if the user is banned or not a member.
func (a Access) CheckRead() error {
	switch {
	case a.banned:
		return fault.New(fault.Blocked, "you are banned from this community")
	case !a.Member:
		return fault.New(fault.Restricted, "not a relay member")
	}
	return nil
}

// CheckUpload returns an error if the user may not upload with a token created at signedAt.
func (a Access) CheckUpload(signedAt int64) error {
	switch err := a.CheckRead(); {
	case err != nil:
		return err
	case a.timedOut:
		return errTimedOut
	case a.vanishedUntil != nil && signedAt <= *a.vanishedUntil:
		return fault.New(fault.Blocked, "the token predates your request to vanish")
	}
	return nil
}
