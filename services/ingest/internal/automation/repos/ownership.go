package repos

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// actorAccess describes an existing repository, and the actor's relationship to it.
type actorAccess struct {
	ChannelID int64
	Channel   string // empty if the channel was erased
	Rules     gitrepo.Rules
	Deleted   bool

	Role                  gitrepo.Role // in the channel; empty for a guest of the community
	Owner, CommunityAdmin bool
	OwnerIsMember         bool // even during a ban; false for a guest and a retired key
	// Listed is true if the actor can find the announcement among their own events.
	Listed bool
}

// sqlAccess uses primary keys only. A community admin counts only if they can read the channel, or it was erased.
var sqlAccess = stmt.Query3[tenant.ID, string, nostr.PubKey, actorAccess](`
SELECT r.channel_id, coalesce(ch.h, '') AS channel, r.rules, r.orphaned_at IS NOT NULL AS deleted,
    EXISTS (SELECT FROM ingest.events_by_id($1, r.announcement) AS e
        WHERE e.pubkey = $3 AND ` + access.Live("$1", "e", access.DatabaseTime) + `) AS listed,
    CASE WHEN ` + access.Guest("$1", "$3") + ` THEN ''
        ELSE ` + access.StoredChannelRole("$1", "r.channel_id", "$3") + ` END
        AS role,
    r.owner = $3 AS owner,
    ` + access.Moderator("$1", "$3") + ` AND (ch.id IS NULL OR ` + access.SeesChannel("$1", "ch", "$3") + `)
        AS community_admin,
    ` + access.StoredChannelRole("$1", "r.channel_id", "r.owner") + ` NOT IN ('', 'guest')
    AND NOT ` + access.Guest("$1", "r.owner") + `
    AND NOT ` + access.Retired("$1", "r.owner") + ` AS owner_is_member
FROM media.repositories r
LEFT JOIN ingest.channels_by_id($1, r.channel_id) AS ch ON true
WHERE r.community_id = $1 AND r.name = $2`)

// The CASE is postgres.TagKey for valid names.
var sqlNameAt = stmt.Query3[tenant.ID, nostr.PubKey, []byte, string](`
SELECT name FROM media.repositories WHERE community_id = $1 AND owner = $2
    AND $3 = CASE WHEN name ~ '^[0-9a-f]{64}$' THEN ingest.tag_key(decode(name, 'hex'))
        ELSE convert_to(name, 'UTF8') END`, stmt.Uses("repositories_owner"))

var sqlInherit = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
UPDATE media.repositories SET owner = $3, former_owners = array_remove(array_append(former_owners, owner), $3)
WHERE owner = $2 AND community_id = $1`, stmt.Uses("repositories_owner"))

var formerMember = policy.Restricted("you are no longer a member of the repository's channel; ask an admin to adopt it")

func readAccess(ctx context.Context, tx *txn.Tx, name string) (a actorAccess, err error) {
	err = sqlAccess(tx.Community, name, tx.Actor).Scan(ctx, tx.Conn, &a)
	return a, err
}

// hasRole reports whether the actor has the role in the channel or is a community admin.
func (a actorAccess) hasRole(role gitrepo.Role) bool { return a.CommunityAdmin || a.Role.AtLeast(role) }

// permit returns the verdict of authorize. If only the actor's role in the community makes that accept, the error
// can be stepup.ErrRequired.
func (a actorAccess) permit(
	ctx context.Context, tx *txn.Tx, authorize func(actorAccess) policy.Verdict,
) (policy.Verdict, error) {
	asMember := a
	asMember.CommunityAdmin = false
	if v := authorize(a); !v.Accepted() || authorize(asMember).Accepted() {
		return v, nil
	}
	return policy.Verdict{}, tx.CheckSignIn(ctx, stepup.None)
}

// authorizeDeletion checks the owner's request to delete the repository.
func (a actorAccess) authorizeDeletion() policy.Verdict {
	if !a.hasRole(gitrepo.Member) {
		return formerMember
	}
	return policy.Verdict{}
}

// authorize checks the actor's right to update the repository. Its refusals tell an outsider only that the name is
// taken.
func (a actorAccess) authorize(next gitrepo.Announcement) policy.Verdict {
	switch {
	case a.Owner:
		if !a.hasRole(gitrepo.Member) {
			return formerMember
		}
	case !next.Adopt:
		return policy.Restricted("another user has a repository with this name").WithCode(errcode.RepositoryNameTaken)
	case !a.hasRole(gitrepo.Admin):
		return policy.Restricted("only an admin of its channel or of the community can adopt a repository")
	case a.OwnerIsMember:
		return policy.Restricted("the repository's owner is still a member of its channel")
	}
	// Otherwise, a community admin could read a private channel's code.
	if a.Channel != "" && a.Channel != next.Channel && !a.Role.AtLeast(gitrepo.Member) {
		return policy.Restricted("only a member of its channel can move a repository")
	}
	return policy.Verdict{}
}

// checkIntent rejects an announcement that looks like an attempt to create a repository. Applying it could show the
// existing one to another channel, or remove its protection.
func (a actorAccess) checkIntent(next gitrepo.Announcement) policy.Verdict {
	switch {
	case a.Deleted:
		return policy.Restricted(`a deleted repository has this name; choose another, or run "apiary git restore"`).
			WithCode(errcode.RepositoryNameTaken)
	case !a.Listed && !next.Adopt && a.exposedBy(next):
		return policy.Restricted(`you have an unlisted repository with this name; choose another, or run "apiary git adopt"`).
			WithCode(errcode.RepositoryNameTaken)
	}
	return policy.Verdict{}
}

// exposedBy reports whether an announcement may let more people read the repository or change its refs.
func (a actorAccess) exposedBy(next gitrepo.Announcement) bool {
	return a.Channel != next.Channel || next.Rules.Weakens(a.Rules)
}

// orphan ends access to the repositories whose announcements are being deleted. Package trash restores
// or erases them later.
func orphan(ctx context.Context, tx *txn.Tx, targets []command.Address) (policy.Verdict, error) {
	var names []string
	for _, at := range targets {
		if at.Kind != nostr.KindGitRepository {
			continue
		}
		var name string
		err := sqlNameAt(tx.Community, at.Author, at.D).Scan(ctx, tx.Conn, &name)
		if errors.Is(err, pgx.ErrNoRows) {
			continue // hosted elsewhere
		} else if err != nil {
			return policy.Verdict{}, fmt.Errorf("find repository: %w", err)
		}
		a, err := readAccess(ctx, tx, name)
		if err != nil {
			return policy.Verdict{}, fmt.Errorf("read repository: %w", err)
		}
		if v, err := a.permit(ctx, tx, actorAccess.authorizeDeletion); err != nil || !v.Accepted() {
			return v, err
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return policy.Verdict{}, nil
	}
	return policy.Verdict{}, hide(ctx, tx, names)
}

// inherit gives a replacement key the old key's repositories. Their clone URLs remain valid.
func inherit(ctx context.Context, tx *txn.Tx, k command.Replacement) error {
	return tx.Run(ctx, "move repositories", sqlInherit(tx.Community, k.Old, k.New))
}
