// Package repos creates hosted Git repositories from their announcements and publishes their state
// (NIP-34). The media service stores and serves their contents.
package repos

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Returns no row unless $3 is a member of channel $4. Indexes: channels_h_key, repositories_owner
	// and primary keys.
	sqlCheck = `
SELECT ch.id, m.role, ch.archived_at IS NOT NULL, coalesce(r.owner <> $3, false),
    EXISTS (SELECT FROM ingest.channels WHERE community_id = $1 AND id = r.channel_id) AND NOT EXISTS (
        SELECT FROM ingest.channel_members WHERE community_id = $1 AND channel_id = r.channel_id AND pubkey = $3),
    (SELECT count(*) FROM media.repositories WHERE community_id = $1 AND owner = $3 AND r.name IS NULL)
FROM ingest.channels ch
JOIN ingest.channel_members m ON m.community_id = $1 AND m.channel_id = ch.id AND m.pubkey = $3
LEFT JOIN media.repositories r ON r.community_id = $1 AND r.name = $2
WHERE ch.community_id = $1 AND ch.h = $4`

	sqlSave = `
INSERT INTO media.repositories (community_id, name, owner, pusher, channel_id, announcement, rules)
VALUES ($1, $2, $3, $3, $4, $5, $6)
ON CONFLICT (community_id, name) DO UPDATE
SET channel_id = $4, announcement = $5, rules = $6, state_key = NULL, orphaned_at = NULL`
)

// Store manages repositories. It is safe for concurrent use, also by multiple replicas.
type Store struct {
	DB *events.Store
	// Key is the relay's signing key. If it is nil, no state is published.
	Key *nostr.SecretKey
	// MaxPerKey limits the repositories that one key owns in a community. Zero is unlimited.
	MaxPerKey int
}

// Register adds the announcement command to r.
func (s *Store) Register(r *command.Registry) {
	command.Register(r, command.Handler[gitrepo.Announcement]{
		Kind:    nostr.KindGitRepository,
		Rules:   policy.CommandRules{Lock: ":git"}, // keeps names unique and the quota exact
		Parse:   parse,
		Execute: s.save,
		Action:  audit.RepositorySaved,
		Object: func(_ *txn.Tx, a gitrepo.Announcement) audit.Object {
			return audit.Object{Type: "repository", ID: a.Name}.In(a.Channel)
		},
	})
}

func parse(c *policy.Candidate) (gitrepo.Announcement, policy.Verdict) {
	a, err := gitrepo.ParseAnnouncement(c.Event)
	if err != nil {
		return a, policy.Invalid(err.Error())
	}
	return a, policy.Verdict{}
}

func (s *Store) save(ctx context.Context, tx *txn.Tx, a gitrepo.Announcement) (policy.Verdict, error) {
	var (
		channelID                int64
		role                     gitrepo.Role
		archived, taken, removed bool
		owned                    int // zero if the repository exists
	)
	err := tx.Conn.QueryRow(ctx, sqlCheck, tx.Community, a.Name, tx.Actor[:], a.Channel).
		Scan(&channelID, &role, &archived, &taken, &removed, &owned)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return policy.NotChannelMember, nil
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read repository: %w", err)
	case !role.AtLeast(gitrepo.Member):
		return policy.Restricted("guests cannot add repositories to a channel"), nil
	case archived:
		return policy.ChannelArchived, nil
	case taken:
		return policy.Restricted("another user has a repository with this name"), nil
	case removed: // otherwise, a removed owner could regain access by moving the repository
		return policy.Restricted("you are no longer a member of the repository's channel"), nil
	case s.MaxPerKey > 0 && owned >= s.MaxPerKey:
		return policy.Restricted(fmt.Sprintf("a key can own at most %d repositories", s.MaxPerKey)), nil
	}
	return policy.Verdict{}, tx.Exec(ctx, "save repository", sqlSave,
		tx.Community, a.Name, tx.Actor[:], channelID, tx.Event.ID[:], a.Rules)
}
