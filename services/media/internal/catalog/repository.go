package catalog

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// Errors of repository operations.
var (
	// ErrNoRepository is returned alike for repositories that are missing or hidden.
	ErrNoRepository = fault.New(fault.NotFound, "repository not found")
	// ErrStale means that the operation must be repeated on a new snapshot.
	ErrStale = fault.New(fault.Conflict, "the repository changed, try again")
	// ErrTooLarge is the cause of the error for a push that exceeds the size limit, the quota or the allowance.
	ErrTooLarge = errors.New("repository too large")
)

const (
	// repackThreshold is the number of packs at which a push schedules a repack.
	repackThreshold = 32
	// maxPacks stops pushes if repacking cannot keep up.
	maxPacks = 1000
	// rewriteInterval is the least time between two repacks of a whole repository. Each leaves a full
	// copy in the store for that long.
	rewriteInterval = 7 * 24 * time.Hour
)

// Every statement uses primary keys only.

const whereRepository = ` WHERE community_id = @community AND name = @name`

const snapshotColumns = `head, refs, (
    SELECT json_agg(json_build_object('Key', object_key, 'Size', size, 'PackSize', pack_size,
        'SHA256', encode(sha256, 'hex')))
    FROM media.packs WHERE community_id = @community AND repository = @name) AS packs`

type repositoryArgs struct {
	Community tenant.ID
	Name      string
	Owner     nostr.PubKey
	PubKey    nostr.PubKey
}

type repositoryRow struct {
	Head     string
	Refs     gitrepo.Refs
	Packs    []Pack
	Channel  string
	Archived bool
	Role     gitrepo.Role
	Rules    gitrepo.Rules
}

var sqlRepository = stmt.Query[repositoryArgs, repositoryRow](`
SELECT `+snapshotColumns+`, h AS channel, archived, role, rules
FROM media.repositories JOIN media.repository_members USING (community_id, name)`+whereRepository+`
    AND (owner = @owner OR @owner = ANY (former_owners)) AND pubkey = @pubkey`,
	stmt.Uses("channel_members_pubkey", "packs_pkey"))

type updateRefsArgs struct {
	Community         tenant.ID
	Name              string
	Refs              gitrepo.Refs
	Head              string
	Source            nostr.PubKey
	RepackDelay       *time.Duration
	Notices           []gitrepo.Notice
	MaxPendingNotices int
}

// After an attempt, repack_at is a lease or a backoff.
var sqlUpdateRefs = stmt.Exec[updateRefsArgs](`
UPDATE media.repositories SET refs = @refs, pusher = @source, state_key = NULL,
    head = CASE WHEN @refs::jsonb ? default_branch THEN default_branch ELSE @head END,
    pending_notices = pending_notices ||
        CASE WHEN jsonb_array_length(pending_notices) < @max_pending_notices THEN @notices::jsonb ELSE '[]' END,
    repack_at = least(repack_at, CASE WHEN repack_attempts = 0 THEN now() + @repack_delay::interval END)` +
	whereRepository)

// Snapshot is the state of a repository at one instant. Packs hold every object reachable from
// Refs or from a dropped commit.
type Snapshot struct {
	Community tenant.ID
	Head      string
	Refs      gitrepo.Refs
	Packs     []Pack
}

// Contents is a snapshot with all that a repack must keep.
type Contents struct {
	Snapshot
	// Dropped holds the sorted IDs of the dropped commits.
	Dropped []string
	// Purges counts the operator's purges of those.
	Purges int
}

// Size returns the stored size of the packs in bytes.
func (s Snapshot) Size() (size int64) {
	for _, p := range s.Packs {
		size += p.Size
	}
	return size
}

// Repository is a snapshot of a repository and of one user's permissions in it.
type Repository struct {
	Snapshot
	User          User
	Owner         nostr.PubKey
	Name, Channel string
	// Turn is the ID of the user's credential if it is that of an agent's turn, and empty otherwise.
	Turn string

	archived, timedOut bool
	role               gitrepo.Role
	rules              gitrepo.Rules
	turn               *turnRights
}

// Repository returns a repository that u may read. It returns ErrNoRepository unless u is a member
// of the repository's channel. turn is the value of Repository.Turn.
func (c *Catalog) Repository(
	ctx context.Context, u User, turn string, owner nostr.PubKey, name string,
) (*Repository, error) {
	return readRepository(ctx, c.DB, u, turn, owner, name)
}

func readRepository(
	ctx context.Context, db stmt.DB, u User, turn string, owner nostr.PubKey, name string,
) (*Repository, error) {
	access, err := readAccess(ctx, db, u)
	if err != nil {
		return nil, err
	}
	if err := access.CheckRead(); err != nil {
		return nil, err
	}
	r := &Repository{User: u, Owner: owner, Name: name, Turn: turn, timedOut: access.timedOut}
	r.Community = u.Community
	var row repositoryRow
	args := repositoryArgs{Community: u.Community, Name: name, Owner: owner, PubKey: u.PubKey}
	err = sqlRepository(args).Scan(ctx, db, &row)
	r.Head = row.Head
	r.Refs = row.Refs
	r.Packs = row.Packs
	r.Channel = row.Channel
	r.archived = row.Archived
	r.role = row.Role
	r.rules = row.Rules
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, ErrNoRepository
	}
	if err != nil {
		return nil, err
	}
	return r, r.limitToTurn(ctx, db)
}

// ID identifies the repository.
func (r *Repository) ID() RepositoryID { return RepositoryID{r.Community, r.Name} }

// CheckWrite returns an error if the user may not push at all.
func (r *Repository) CheckWrite() error {
	if err := r.turn.checkWrite(); err != nil {
		return err
	}
	switch {
	case r.timedOut:
		return errTimedOut
	case r.archived:
		return fault.New(fault.Restricted, "channel is archived (read-only)").WithCode(errcode.ChannelArchived)
	case !r.role.AtLeast(gitrepo.Member):
		return fault.New(fault.Restricted, "push denied: guests have read-only access")
	}
	return nil
}

// CheckPush returns the refs after the updates, or an error if the user may not make them.
func (r *Repository) CheckPush(updates []gitrepo.Update) (gitrepo.Refs, error) {
	if err := r.CheckWrite(); err != nil {
		return nil, err
	}
	for _, u := range updates {
		if err := r.turn.checkUpdate(u, r.Snapshot); err != nil {
			return nil, err
		}
		if err := r.rules.Check(r.role, u); err != nil {
			return nil, fault.New(fault.Restricted, err.Error())
		}
	}
	refs, err := r.Refs.Apply(updates)
	if err != nil {
		return nil, fault.New(fault.Conflict, err.Error())
	}
	return refs, nil
}

// Push is a set of validated ref updates and the packs that they need.
type Push struct {
	Updates []gitrepo.Update
	Packs   []Pack
	// Repacked, if set, means that Packs hold these contents as well as the push, and replace the
	// repository's packs. The size limits then apply only if the repository grows.
	Repacked *Contents
	// Merged is the full name of the branch that the push merges, if the relay made the merge.
	Merged string
}

type lockRepositoryArgs struct {
	Community tenant.ID
	Name      string
}

var sqlLockRepository = stmt.Exec[lockRepositoryArgs](`
SELECT FROM media.repositories` + whereRepository + ` FOR UPDATE`)

// CommitPush atomically applies a push that was validated against base. It repeats every check on
// the current state, so concurrent pushes conflict only if their refs do. It returns ErrStale if a
// concurrent change may have left the packs incomplete.
func (c *Catalog) CommitPush(ctx context.Context, base *Repository, push Push) error {
	u := base.User
	return c.locked(ctx, u.Community, func(tx pgx.Tx) error {
		// Wait for a concurrent change to the protection rules.
		_, err := sqlLockRepository(lockRepositoryArgs{
			Community: u.Community, Name: base.Name,
		}).Exec(ctx, tx)
		if err != nil {
			return err
		}
		r, err := readRepository(ctx, tx, u, base.Turn, base.Owner, base.Name)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(base.Packs, func(p Pack) bool { return !slices.Contains(r.Packs, p) }) {
			return ErrStale
		}
		refs, err := r.CheckPush(push.Updates)
		if err != nil {
			return err
		}
		oldSize := r.Size()
		if push.Repacked != nil {
			if err := dropPacks(ctx, tx, r.ID(), *push.Repacked); err != nil {
				return err
			}
			r.Packs = nil
		}
		if err := addPacks(ctx, tx, u.Community, r.Name, push.Packs); err != nil {
			return err
		}
		r.Packs = append(r.Packs, push.Packs...)
		if r.Size() > oldSize {
			if err := c.checkRepositorySize(ctx, tx, u.Community, r.Snapshot); err != nil {
				return err
			}
			if err := c.chargePush(ctx, tx, r, r.Size()-oldSize); err != nil {
				return err
			}
		}
		if err := refundPushes(ctx, tx, r.ID(), oldSize, r.Size()); err != nil {
			return err
		}
		if err := addDropped(ctx, tx, r.ID(), push.Dropped()); err != nil {
			return err
		}
		notices := []gitrepo.Notice{}
		if n := gitrepo.NewNotice(u.PubKey, push.Updates); len(n.Updates) > 0 {
			n.Thread = r.turn.thread()
			n.Merged = push.Merged
			notices = append(notices, n)
		}
		args := updateRefsArgs{
			Community: u.Community, Name: r.Name, Refs: refs, Head: refs.Head(r.Head), Source: u.PubKey,
			RepackDelay: repackDelay(len(r.Packs), push), Notices: notices, MaxPendingNotices: gitrepo.MaxPendingNotices,
		}
		_, err = sqlUpdateRefs(args).Exec(ctx, tx)
		if err != nil {
			return err
		}
		return commitlog.AppendAudit(ctx, tx, r.auditRecords(push.Updates)...)
	})
}

// checkRepositorySize runs after the packs of s have been added in tx.
func (c *Catalog) checkRepositorySize(ctx context.Context, tx pgx.Tx, community tenant.ID, s Snapshot) error {
	communityQuota, err := c.communityQuota(ctx, tx, community)
	if err != nil {
		return err
	}
	switch usage, err := sqlUsage(community).One(ctx, tx); {
	case err != nil:
		return err
	case len(s.Packs) > maxPacks:
		return fault.New(fault.RateLimited, "too many recent pushes, try again in a few minutes")
	case s.Size() > c.MaxRepositorySize:
		return fault.Wrap(fault.Restricted,
			"the push exceeds the repository size limit of "+humanize.IBytes(uint64(c.MaxRepositorySize)), ErrTooLarge)
	case communityQuota > 0 && usage.Bytes > communityQuota:
		return fault.Wrap(fault.Restricted,
			"the push exceeds the community's storage quota of "+humanize.IBytes(uint64(communityQuota)), ErrTooLarge)
	}
	return checkWaiting(ctx, tx, community, communityQuota)
}

func (r *Repository) auditRecords(updates []gitrepo.Update) (records []*busv1.AuditRecord) {
	for _, u := range updates {
		records = append(records, &busv1.AuditRecord{
			Community: int64(r.User.Community), Actor: r.User.PubKey[:], Channel: r.Channel,
			Action: string(audit.RepositoryPushed), ObjectType: "repository", ObjectId: r.Name,
			Details: map[string]string{"ref": u.Ref, "old": u.Old, "new": u.New, "forced": strconv.FormatBool(u.Forced)},
		})
	}
	return records
}
