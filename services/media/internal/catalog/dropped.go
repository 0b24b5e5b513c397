package catalog

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// maxDropped limits a repository's dropped commits. Evicting the oldest would let a flood of pushes destroy them.
const maxDropped = 100_000

var errTooManyDropped = fault.New(fault.Restricted, fmt.Sprintf("the repository keeps %d dropped commits; "+
	"force pushes and deletions must wait until some expire, or until the relay's operator purges them", maxDropped))

type addDroppedArgs struct {
	Community tenant.ID
	Name      string
	IDs, Refs []string
}

var sqlAddDropped = stmt.Exec[addDroppedArgs](`
INSERT INTO media.dropped_commits (community_id, repository, id, ref)
SELECT @community, @name, id, min(ref) FROM unnest(@ids::text[], @refs::text[]) AS q (id, ref) GROUP BY id
ON CONFLICT (community_id, repository, id) DO UPDATE SET ref = excluded.ref, dropped_at = excluded.dropped_at`)

// whereDropped selects the dropped commits of repository @name.
const whereDropped = ` FROM media.dropped_commits WHERE community_id = @community AND repository = @name`

var (
	usesDropped = stmt.Uses("dropped_commits_pkey")

	sqlCountDropped = stmt.Query[RepositoryID, int](`SELECT count(*)`+whereDropped, usesDropped)
)

type listDroppedArgs struct {
	RepositoryID
	Skip, Limit int
}

var sqlListDropped = stmt.Query[listDroppedArgs, api.DroppedCommit](`
SELECT id, ref, dropped_at, '' AS subject`+whereDropped+` ORDER BY dropped_at DESC, id OFFSET @skip LIMIT @limit`,
	usesDropped)

type droppedArgs struct {
	RepositoryID
	Served bool
}

// sqlDropped returns the dropped commits that are served, or the others. Those were dropped before more people could
// clone. A force push is also how people clean a history before they share it.
var sqlDropped = stmt.Query[droppedArgs, string](`
SELECT id`+whereDropped+` AND @served::boolean = (dropped_at > (
    SELECT greatest(r.moved_at,
        (SELECT ch.widened_at FROM ingest.channels ch WHERE ch.community_id = @community AND ch.id = r.channel_id))
    FROM media.repositories r WHERE r.community_id = @community AND r.name = @name))`, usesDropped)

// As in the trash, the period starts again when a legal hold ends or an archive is restored.
var sqlExpireDropped = stmt.Exec3[tenant.ID, string, clock.Time](`
DELETE FROM media.dropped_commits WHERE community_id = $1 AND repository = $2 AND (
    SELECT NOT c.legal_hold AND greatest(dropped_at, c.hold_changed_at) < $3
        AND NOT public.is_backdated(greatest(dropped_at, c.hold_changed_at), $3)
    FROM ingest.communities c WHERE c.id = $1)`, usesDropped)

// Dropped returns the updates that can make commits unreachable. Whether they do depends on concurrent pushes.
func (p Push) Dropped() (updates []gitrepo.Update) {
	for _, u := range p.Updates {
		if u.Old != "" && (u.Forced || u.New == "") {
			updates = append(updates, u)
		}
	}
	return updates
}

// addDropped records the old values of updates.
func addDropped(ctx context.Context, tx pgx.Tx, id RepositoryID, updates []gitrepo.Update) error {
	if len(updates) == 0 {
		return nil
	}
	args := addDroppedArgs{Community: id.Community, Name: id.Name}
	for _, u := range updates {
		args.IDs = append(args.IDs, u.Old)
		args.Refs = append(args.Refs, u.Ref)
	}
	if _, err := sqlAddDropped(args).Exec(ctx, tx); err != nil {
		return err
	}
	count, err := sqlCountDropped(id).One(ctx, tx)
	if err == nil && count > maxDropped {
		return errTooManyDropped
	}
	return err
}

// ListDropped returns a page of a repository's dropped commits, newest first and without their subjects.
func (c *Catalog) ListDropped(ctx context.Context, id RepositoryID, skip, limit int) ([]api.DroppedCommit, error) {
	return sqlListDropped(listDroppedArgs{id, skip, limit}).All(ctx, c.DB)
}

// ServedTips returns the objects from which everything is reachable that a reader of r may get by its ID. They are the
// values of the refs, and the commits that were dropped since r last moved or its channel was opened to more people.
// A clone can have seen those, and still need their files. r's packs can lack one that was dropped just now.
func (c *Catalog) ServedTips(ctx context.Context, r *Repository) ([]string, error) {
	dropped, err := sqlDropped(droppedArgs{RepositoryID: r.ID(), Served: true}).All(ctx, c.DB)
	return append(dropped, r.Refs.IDs()...), err
}

// HiddenTips returns the dropped commits that ServedTips omits.
func (c *Catalog) HiddenTips(ctx context.Context, r *Repository) ([]string, error) {
	return sqlDropped(droppedArgs{RepositoryID: r.ID()}).All(ctx, c.DB)
}

// CheckRecovery returns an error unless the user may list and recover all of r's dropped commits.
func (r *Repository) CheckRecovery() error {
	if !r.role.AtLeast(gitrepo.Admin) {
		return fault.New(fault.Restricted,
			"only the repository's owner and the channel's admins may list and recover dropped commits")
	}
	return r.CheckWrite()
}

// ExpireDropped forgets the commits that were dropped more than api.TrashPeriod ago. Call it just before a rewrite,
// which removes them from the packs.
func (c *Catalog) ExpireDropped(ctx context.Context, id RepositoryID) error {
	now, err := clock.Now(ctx, c.DB)
	if err == nil {
		_, err = sqlExpireDropped(id.Community, id.Name, now.Add(-api.TrashPeriod)).Exec(ctx, c.DB)
	}
	return err
}

// repackDelay returns how long after a push its repository needs a repack, or nil if it needs none. The minute lets
// one repack cover a series of pushes.
func repackDelay(packs int, push Push) *time.Duration {
	switch {
	case packs >= repackThreshold:
		return new(time.Minute)
	case len(push.Dropped()) > 0:
		return new(api.TrashPeriod)
	}
	return nil
}
