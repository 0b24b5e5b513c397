package channel

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlConversation = stmt.Query2[tenant.ID, []byte, string](`
SELECT h FROM ingest.channels WHERE community_id = $1 AND participants = $2`)

type createConversationArgs struct {
	Community    tenant.ID
	H            string
	Participants []byte
	SnapshotDue  bool
	Actor        nostr.PubKey
}

type createConversationRow struct {
	ID         int64
	ACLVersion uint64
	CreatedAt  time.Time
}

// The community lock rules out a conflict.
var sqlCreateConversation = stmt.Query[createConversationArgs, createConversationRow](`
INSERT INTO ingest.channels (community_id, h, type, visibility, participants, snapshot_due, created_by)
VALUES (@community, @h, 'dm', 'private', @participants, @snapshot_due, @actor)
RETURNING id, acl_version, created_at`)

// MaxParticipants is the maximum number of users in a Direct channel.
const MaxParticipants = 9

// Participants returns the members of ch, which must be a Direct channel.
func Participants(ctx context.Context, tx *txn.Tx, ch *Channel) ([]nostr.PubKey, error) {
	list, err := listMembers(ctx, tx.Reader, ch, MaxParticipants)
	keys := make([]nostr.PubKey, len(list))
	for i, m := range list {
		keys[i] = m.key
	}
	return keys, err
}

// FindDirect returns the ID of the conversation between keys, or "" if there is none.
func FindDirect(ctx context.Context, tx *txn.Tx, keys []nostr.PubKey) (h string, err error) {
	err = sqlConversation(tx.Community, participantsHash(keys)).Scan(ctx, tx.Conn, &h)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return "", fmt.Errorf("find conversation: %w", err)
	}
	return h, nil
}

// CreateDirect inserts conversation h and notifies its participants. The caller must have checked
// that keys have no conversation yet.
func CreateDirect(ctx context.Context, tx *txn.Tx, h string, keys []nostr.PubKey) error {
	ch := &Channel{Spec: Spec{Type: Direct, Private: true}, H: h, Exists: true, Creator: tx.Actor}
	members := make([]Member, len(keys))
	hexKeys := make([]string, len(keys))
	for i, key := range keys {
		members[i] = Member{Key: key, Role: RoleMember}
		hexKeys[i] = key.String()
	}
	args := createConversationArgs{
		Community: tx.Community, H: h, Participants: participantsHash(keys), SnapshotDue: tx.Key == nil,
		Actor: tx.Actor,
	}
	row, err := sqlCreateConversation(args).One(ctx, tx.Conn)
	ch.ID = row.ID
	ch.aclVersion = row.ACLVersion
	ch.CreatedAt = row.CreatedAt
	if err != nil {
		return fmt.Errorf("create conversation: %w", err)
	}
	if _, err := putMembers(ctx, tx, ch.seats(members...), false); err != nil {
		return err
	}
	updateState(tx, ch)
	EmitNotice(tx, ch, notice{Type: "dm_created", Actor: tx.Actor.String(), Participants: hexKeys})
	// The buzz CLI lists conversations by this event.
	created := txn.Draft{Kind: nostr.KindConversationCreated, Channel: h, Tags: nostr.Tags{{"h", h}, {"d", h}}}
	for _, key := range keys {
		notify(tx, ch, nostr.KindMemberAdded, key)
		created.Tags = append(created.Tags, nostr.Tag{"p", key.String()})
	}
	tx.Emit(created)
	return emitSnapshot(ctx, tx, ch, allParts)
}

// participantsHash identifies a set of distinct keys, regardless of their order.
func participantsHash(keys []nostr.PubKey) []byte {
	sorted := slices.SortedFunc(slices.Values(keys), func(a, b nostr.PubKey) int { return bytes.Compare(a[:], b[:]) })
	hash := sha256.New()
	for _, key := range sorted {
		hash.Write(key[:])
	}
	return hash.Sum(nil)
}
