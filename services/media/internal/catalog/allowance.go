package catalog

import (
	"context"
	"fmt"

	"github.com/dustin/go-humanize"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// This file keeps each person's Git allowance, which has the size of their quota of files but is separate from it.
// The pusher pays and the repository's owner does not, so that nobody can use up another person's allowance.

type chargePushArgs struct {
	RepositoryID
	PubKey nostr.PubKey
	Bytes  int64
}

// sqlChargePush returns the person who is charged. Rows name the person, so deleting an agent frees nothing.
var sqlChargePush = stmt.Query[chargePushArgs, nostr.PubKey](`
INSERT INTO media.pushed_bytes AS p (community_id, repository, person, bytes)
VALUES (@community, @name, coalesce(` + access.OwnerOf("@community", "@pubkey") + `, @pubkey), @bytes)
ON CONFLICT (community_id, repository, person) DO UPDATE SET bytes = p.bytes + excluded.bytes
RETURNING person`)

var sqlPushedBytes = stmt.Query2[tenant.ID, nostr.PubKey, int64](`
SELECT coalesce(sum(bytes), 0) FROM media.pushed_bytes WHERE community_id + 0 = $1 AND person = $2`,
	stmt.Uses("pushed_bytes_person"))

// chargePush adds the growth of r to its user's allowance. It fails with ErrTooLarge if that is exceeded.
func (c *Catalog) chargePush(ctx context.Context, tx pgx.Tx, r *Repository, growth int64) error {
	person, err := sqlChargePush(chargePushArgs{r.ID(), r.User.PubKey, growth}).One(ctx, tx)
	if err != nil || c.KeyQuota == 0 {
		return err
	}
	pushed, err := sqlPushedBytes(r.Community, person).One(ctx, tx)
	if err != nil || pushed <= c.KeyQuota {
		return err
	}
	return fault.Wrap(fault.Restricted, fmt.Sprintf("the push exceeds your Git allowance: %s of %s is in use",
		humanize.IBytes(uint64(pushed-growth)), humanize.IBytes(uint64(c.KeyQuota))), ErrTooLarge)
}

var sqlScalePushes = stmt.Exec3[tenant.ID, string, float64](`
UPDATE media.pushed_bytes SET bytes = floor(bytes * $3::double precision) WHERE community_id = $1 AND repository = $2`,
	stmt.Uses("pushed_bytes_pkey"))

// refundPushes shares out the bytes by which a repository has shrunk, in proportion to what each person has pushed.
// Git does not record who has sent an object.
func refundPushes(ctx context.Context, tx pgx.Tx, id RepositoryID, oldSize, newSize int64) error {
	if newSize >= oldSize {
		return nil
	}
	_, err := sqlScalePushes(id.Community, id.Name, float64(newSize)/float64(oldSize)).Exec(ctx, tx)
	return err
}

var sqlForgetPusher = stmt.Exec2[tenant.ID, *nostr.PubKey](`
DELETE FROM media.pushed_bytes WHERE community_id + 0 = $1 AND person = $2`, stmt.Uses("pushed_bytes_person"))

// gitUsage is the part of a community's stored and waiting bytes that its repositories take.
type gitUsage struct{ Bytes, Waiting int64 }

var sqlGitUsage = stmt.Query1[tenant.ID, gitUsage](`
SELECT (SELECT coalesce(sum(size), 0) FROM media.packs WHERE community_id = $1) AS bytes,
    coalesce((SELECT bytes FROM media.waiting_usage WHERE community_id = $1 AND pubkey = 'git'), 0) AS waiting`,
	stmt.ScansCommunity("packs"))

// checkCommunityFiles returns an error if a new file of the given size would exceed the community's quota, or if its
// deleted files fill a second one. used includes the repositories, but those never block an upload.
func checkCommunityFiles(ctx context.Context, db stmt.DB, community tenant.ID, used, size, quota int64) error {
	waiting, err := sqlWaitingBytes(community).One(ctx, db)
	if err != nil || quota == 0 || used+size <= quota && waiting < quota {
		return err
	}
	switch git, err := sqlGitUsage(community).One(ctx, db); { // reads every pack's row, so only now
	case err != nil:
		return err
	case used-git.Bytes+size > quota:
		return fault.New(fault.RateLimited,
			"the file exceeds the community's storage quota of "+humanize.IBytes(uint64(quota)))
	case waiting-git.Waiting >= quota:
		return tooMuchWaiting("the community's", waiting-git.Waiting)
	}
	return nil
}
