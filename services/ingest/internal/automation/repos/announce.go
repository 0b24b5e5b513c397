// Package repos creates hosted Git repositories from their announcements and publishes their state
// (NIP-34). The media service stores and serves their contents.
//
// A repository is as private as its channel. Its announcement is stored in that channel, as are the patches, issues
// and other events that refer to it, and they all move with it. An announcement never revives a deleted repository.
// One that moves a repository, takes it over or weakens its protection needs a recent sign-in.
package repos

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type checkRow struct {
	ID       int64
	Role     gitrepo.Role
	Archived bool
	Owned    int
}

var sqlCheck = stmt.Query3[tenant.ID, nostr.PubKey, string, checkRow](`
	SELECT ch.id, `+access.StoredChannelRole("$1", "ch.id", "$2")+` AS role, ch.archived_at IS NOT NULL AS archived,
	    (SELECT count(*) FROM media.repositories WHERE community_id = $1 AND owner = $2) AS owned
	FROM ingest.channels ch
	WHERE ch.community_id = $1 AND ch.h = $3`, stmt.Uses("repositories_owner"))

type saveArgs struct {
	Community     tenant.ID
	Name          string
	Actor         nostr.PubKey
	ChannelID     int64
	Announcement  nostr.ID
	Rules         gitrepo.Rules
	DefaultBranch string
}

// An adoption expires the previous owner's announcement, so that clients list the repository once.
var sqlSave = stmt.Exec[saveArgs](`
	WITH expired AS (
	    UPDATE ingest.events SET expires_at = ` + access.EraseNow + `
    WHERE community_id = @community AND pubkey <> @actor AND id = (
	        SELECT r.announcement FROM media.repositories r WHERE r.community_id = @community AND r.name = @name))
	INSERT INTO media.repositories AS r
	    (community_id, name, owner, pusher, channel_id, announcement, rules, default_branch)
	VALUES (@community, @name, @actor, @actor, @channel_id, @announcement, @rules, @default_branch)
	ON CONFLICT (community_id, name) DO UPDATE
	SET owner = @actor, former_owners = array_remove(array_append(r.former_owners, r.owner), @actor),
	    channel_id = @channel_id, announcement = @announcement, rules = @rules, state_key = NULL,
	    default_branch = @default_branch, head = CASE WHEN r.refs ? @default_branch THEN @default_branch ELSE r.head END`)

var sqlMoveEvents = stmt.Exec3[tenant.ID, string, int64](`
SELECT ingest.move_repository_events($1, name, owner || former_owners, $3, channel_id) FROM media.repositories
WHERE community_id = $1 AND name = $2`)

// store saves a repository, and brings its events into its channel. previous is its channel so far, or 0.
func store(ctx context.Context, tx *txn.Tx, args saveArgs, previous int64) error {
	if err := tx.Run(ctx, "save repository", sqlSave(args)); err != nil || previous == args.ChannelID {
		return err
	}
	return tx.Run(ctx, "move the repository's events", sqlMoveEvents(tx.Community, args.Name, previous))
}

func auditObject(name, channel string) audit.Object {
	return audit.Object{Type: "repository", ID: name}.In(channel)
}

// Store manages repositories. It is safe for concurrent use, also by multiple replicas.
type Store struct {
	DB *events.Store
	// Key is the relay's signing key. If it is nil, no state is published.
	Key *nostr.SecretKey
	// MaxPerKey limits the repositories that one key owns in a community. Zero is unlimited.
	MaxPerKey int
}

// Register adds the announcement command and its hooks to r.
func (s *Store) Register(r *command.Registry) {
	r.OnDelete(orphan)
	r.OnReplace(inherit)
	r.Register(command.Handler[gitrepo.Announcement]{
		Kind:    nostr.KindGitRepository,
		Rules:   policy.CommandRules{DenyGuests: true, Scope: ":git"}, // keeps names unique and the quota exact
		Parse:   parse,
		Execute: s.save,
		Action:  audit.RepositorySaved,
		Object:  func(_ *txn.Tx, a gitrepo.Announcement) audit.Object { return auditObject(a.Name, a.Channel) },
	})
}

func parse(ve *policy.ValidatedEvent) (gitrepo.Announcement, policy.Verdict) {
	a, err := gitrepo.ParseAnnouncement(ve.Event)
	if err != nil {
		return a, policy.Invalid(err.Error()).WithCode(errcode.Of(err))
	}
	return a, policy.Verdict{}
}

func (s *Store) save(ctx context.Context, tx *txn.Tx, a gitrepo.Announcement) (policy.Verdict, error) {
	current, err := readAccess(ctx, tx, a.Name)
	isNew := errors.Is(err, pgx.ErrNoRows)
	switch {
	case isNew && a.Adopt:
		return policy.Invalid("there is no repository with this name to adopt"), nil
	case isNew:
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read repository: %w", err)
	default:
		authorize := func(actor actorAccess) policy.Verdict { return cmp.Or(actor.authorize(a), actor.checkIntent(a)) }
		if v, err := current.permit(ctx, tx, authorize); err != nil || !v.Accepted() {
			return v, err
		}
	}
	var row checkRow
	err = sqlCheck(tx.Community, tx.Actor, a.Channel).Scan(ctx, tx.Conn, &row)
	adding := a.Channel != current.Channel
	switch {
	case err != nil && !errors.Is(err, pgx.ErrNoRows):
		return policy.Verdict{}, fmt.Errorf("read channel: %w", err)
	case errors.Is(err, pgx.ErrNoRows), adding && row.Role == "":
		return policy.NotChannelMember, nil
	case adding && !row.Role.AtLeast(gitrepo.Member):
		return policy.Restricted("guests cannot add repositories to a channel").WithCode(errcode.NotForGuests), nil
	case adding && row.Archived: // a repository that is there already can still be adopted and protected
		return policy.ChannelArchived, nil
	case isNew && s.MaxPerKey > 0 && row.Owned >= s.MaxPerKey:
		return policy.Restricted(fmt.Sprintf("a key can own at most %d repositories", s.MaxPerKey)).
			WithCode(errcode.QuotaReached), nil
	}
	if !isNew && (!current.Owner || current.exposedBy(a)) {
		if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
			return policy.Verdict{}, err
		}
	}
	if err := journalRules(ctx, tx, current.Rules, a); err != nil {
		return policy.Verdict{}, err
	}
	return policy.Verdict{}, store(ctx, tx, saveArgs{
		Community: tx.Community, Name: a.Name, Actor: tx.Actor, ChannelID: row.ID, Announcement: tx.Event.ID,
		Rules: a.Rules, DefaultBranch: a.DefaultBranch,
	}, current.ChannelID)
}
