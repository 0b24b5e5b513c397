package repos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxStateBytes limits the total length of the ref names and object IDs in a state event.
const maxStateBytes = 64 << 10

var sqlOne = stmt.Query2[tenant.ID, string, location](`
SELECT r.community_id AS community, r.name, ch.h AS channel FROM media.repositories r
CROSS JOIN ingest.channels_by_id(r.community_id, r.channel_id) AS ch
JOIN ingest.communities c ON c.id = r.community_id AND c.deleting_at IS NULL
WHERE r.community_id = $1 AND r.name = $2`)

// sqlOutdated includes state that was signed before a key rotation.
var sqlOutdated = stmt.Query2[nostr.PubKey, int, location](`
SELECT r.community_id AS community, r.name, ch.h AS channel FROM (
    SELECT * FROM media.repositories WHERE state_key IS NULL
    UNION ALL SELECT * FROM media.repositories
    WHERE state_key = ANY (ARRAY(SELECT pubkey FROM ingest.relay_keys WHERE state <> 'current' AND pubkey <> $1))
) AS r
CROSS JOIN ingest.channels_by_id(r.community_id, r.channel_id) AS ch
JOIN ingest.communities_by_id(r.community_id) AS c ON c.deleting_at IS NULL
LIMIT $2`, stmt.Scans("relay_keys"), stmt.Uses("repositories_state"), stmt.CrossesCommunities("repositories"))

type takeStateArgs struct {
	Community tenant.ID
	Name      string
	ChannelID int64
	Signer    nostr.PubKey
}

type takeStateRow struct {
	Head           string
	Refs           gitrepo.Refs
	Pusher         string
	Owner          string
	PendingNotices []gitrepo.Notice
}

// The row lock orders state events like the pushes that they describe.
var sqlTakeState = stmt.Query[takeStateArgs, takeStateRow](`
UPDATE media.repositories SET state_key = @signer
WHERE community_id = @community AND name = @name AND channel_id = @channel_id AND state_key IS DISTINCT FROM @signer
RETURNING head, CASE WHEN orphaned_at IS NULL THEN refs END AS refs, encode(pusher, 'hex') AS pusher,
    encode(owner, 'hex') AS owner, pending_notices`, stmt.Uses("repositories_channel"))

var sqlClearNotices = stmt.Exec2[tenant.ID, string](`
UPDATE media.repositories SET pending_notices = '[]' WHERE community_id = $1 AND name = $2`)

type location struct {
	Community     tenant.ID
	Name, Channel string
}

// PublishState publishes a repository's refs as kind 30618, unless that event is up to date. It also posts
// the notices of the pushes since the last one.
func (s *Store) PublishState(ctx context.Context, community tenant.ID, name string) error {
	if s.Key == nil {
		return nil
	}
	_, err := s.publishAll(ctx, sqlOne(community, name))
	return err
}

// PublishOutdated publishes the state of up to limit repositories and returns how many it found.
func (s *Store) PublishOutdated(ctx context.Context, limit int) (int, error) {
	if s.Key == nil {
		return 0, nil
	}
	signer := s.Key.PubKey()
	return s.publishAll(ctx, sqlOutdated(signer, limit))
}

func (s *Store) publishAll(ctx context.Context, query *stmt.Rows[location]) (int, error) {
	var found []location
	err := s.DB.WithConn(ctx, func(conn *pgx.Conn) (err error) {
		found, err = query.All(ctx, conn)
		return err
	})
	for _, at := range found {
		err = errors.Join(err, s.DB.Transact(ctx, func(tx *txn.Tx) error { return emitState(ctx, tx, at) }))
	}
	if err != nil {
		return 0, fmt.Errorf("publish repository state: %w", err)
	}
	return len(found), nil
}

// emitState emits the state in the repository's channel, because branch names can be confidential.
func emitState(ctx context.Context, tx *txn.Tx, at location) error {
	if err := tx.Enter(ctx, at.Community); err != nil {
		return err
	}
	ch, err := channel.Load(ctx, tx, at.Channel, nostr.PubKey{})
	if err != nil {
		return err
	}
	signer := tx.Key.PubKey()
	var row takeStateRow
	args := takeStateArgs{Community: at.Community, Name: at.Name, ChannelID: ch.ID, Signer: signer}
	err = sqlTakeState(args).Scan(ctx, tx.Conn, &row)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil // already published, moved or deleted
	} else if err != nil {
		return err
	}
	tags := nostr.Tags{{"d", at.Name}, {"h", at.Channel}, {"HEAD", "ref: " + row.Head}, {"p", row.Pusher}}
	size := 0
	for _, ref := range slices.Sorted(maps.Keys(row.Refs)) {
		if !strings.HasPrefix(ref, gitrepo.BranchPrefix) && !strings.HasPrefix(ref, gitrepo.TagPrefix) {
			continue
		}
		size += len(ref) + len(row.Refs[ref])
		if size <= maxStateBytes || ref == row.Head {
			tags = append(tags, nostr.Tag{ref, row.Refs[ref]})
		}
	}
	tx.Emit(txn.Draft{Kind: nostr.KindGitState, Tags: tags, Channel: at.Channel})
	if len(row.PendingNotices) == 0 {
		return nil
	}
	for _, n := range row.PendingNotices {
		if err := emitNotice(ctx, tx, at, ch, row.Owner, n); err != nil {
			return err
		}
	}
	return tx.Run(ctx, "clear push notices", sqlClearNotices(at.Community, at.Name))
}
