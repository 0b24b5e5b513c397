package huddle

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type loadArgs struct {
	Community tenant.ID
	ID        uuid.UUID
}

type roomRow struct {
	Backing, Parent                string
	HasBacking, Ended, Due, Closed bool
	StartedBy                      nostr.PubKey
	Revision, IndexesUsed          int64
	Protocol                       uint32
	LastLeft                       []byte

	// The other fields describe a peer, if Admission is not nil.
	Admission                  *uuid.UUID
	PubKey                     nostr.PubKey
	Index, Epoch, Joined, Left int64
	ExpiresAt                  time.Time
	Expired, Allowed           bool
}

// sqlLoad returns one row per peer, or one without a peer if the room is empty.
var sqlLoad = stmt.Query[loadArgs, *roomRow](`
SELECT r.h AS backing, b.id IS NOT NULL AS has_backing, coalesce(p.h, '') AS parent, r.started_by, r.revision,
    r.indexes_used, r.protocol, r.last_left, r.ended, r.ends_at <= now() AS due,
    b.id IS NULL OR b.archived_at IS NOT NULL OR p.id IS NULL OR p.archived_at IS NOT NULL AS closed,
    s.admission, s.pubkey, coalesce(s.peer_index, 0) AS index, coalesce(s.epoch, 0) AS epoch,
    coalesce(s.joined_revision, 0) AS joined, coalesce(s.left_revision, 0) AS left, coalesce(s.expires_at,
        now()) AS expires_at, coalesce(s.expires_at <= now(), false) AS expired,
    coalesce(`+speaks("s.pubkey")+` AND `+access.InChannel("@community", "r.channel_id", "s.pubkey")+`,
        false) AS allowed
FROM ingest.huddles r
LEFT JOIN ingest.channels_by_id(@community, r.channel_id) AS b ON true
LEFT JOIN ingest.channels_by_id(@community, r.parent_id) AS p ON true
LEFT JOIN ingest.huddle_peers s ON s.community_id = @community AND s.huddle_id = r.id
WHERE r.community_id = @community AND r.id = @id
ORDER BY s.joined_revision`, stmt.Uses("huddle_peers_pkey"))

// sqlAffected finds all huddles if $2 is true, and otherwise those that depend on channels $3.
var sqlAffected = stmt.Query3[tenant.ID, bool, []int64, uuid.UUID](`
SELECT id FROM ingest.huddles
WHERE community_id = $1 AND public.whole_community(community_id) AND ($2 OR channel_id = ANY ($3::bigint[])
    OR parent_id = ANY ($3::bigint[]))`, stmt.ScansCommunity("huddles"))

type unentitledArgs struct {
	Community tenant.ID
	ID        uuid.UUID
}

// sqlUnentitled returns the members of the backing channel who may not take part, however they became
// members. They could otherwise go on reading the huddle's chat and transcript. Deleting the parent removes
// nobody, because its restore could not add them again.
var sqlUnentitled = stmt.Query[unentitledArgs, nostr.PubKey](`
SELECT m.pubkey FROM ingest.huddles r
JOIN ingest.channels_by_id(@community, r.parent_id) AS p ON p.deleted_at IS NULL
CROSS JOIN LATERAL (
    SELECT * FROM ingest.channel_members m WHERE m.community_id = @community AND m.channel_id = r.channel_id OFFSET 0)
        AS m
WHERE r.community_id = @community AND r.id = @id AND NOT `+entitled("m.pubkey"),
	stmt.Uses("channel_members_pkey"))

type saveRoomArgs struct {
	Community   tenant.ID
	ID          uuid.UUID
	Revision    int64
	IndexesUsed int64
	Protocol    uint32
	LastLeft    []byte
	Ended       bool
	Grace       float64
}

var sqlSaveRoom = stmt.Exec[saveRoomArgs](`
UPDATE ingest.huddles SET revision = @revision, indexes_used = @indexes_used, protocol = @protocol,
    last_left = @last_left, ended = @ended, ends_at = now() + make_interval(secs => @grace)
WHERE community_id = @community AND id = @id`)

type insertPeerArgs struct {
	Community tenant.ID
	ID        uuid.UUID
	Admission uuid.UUID
	Key       nostr.PubKey
	Index     int64
	Epoch     int64
	Joined    int64
	Lease     float64
}

var sqlInsertPeer = stmt.Exec[insertPeerArgs](`
INSERT INTO ingest.huddle_peers
    (community_id, huddle_id, admission, pubkey, peer_index, epoch, joined_revision, expires_at)
VALUES (@community, @id, @admission, @key, @index, @epoch, @joined, clock_timestamp() + make_interval(secs => @lease))`)

type ejectPeerArgs struct {
	Community tenant.ID
	HuddleID  uuid.UUID
	Admission uuid.UUID
	Left      int64
}

var sqlEjectPeer = stmt.Exec[ejectPeerArgs](`
UPDATE ingest.huddle_peers SET left_revision = @left WHERE community_id = @community AND huddle_id = @huddle_id
    AND admission = @admission`)

var sqlDeletePeer = stmt.Exec3[tenant.ID, uuid.UUID, uuid.UUID](`
DELETE FROM ingest.huddle_peers WHERE community_id = $1 AND huddle_id = $2 AND admission = $3`)

// Peer indexes and epochs each fit in a byte. Index 255 is not used.
const (
	indexCount = 255
	epochCount = 256
)

// peer is an audio socket.
type peer struct {
	admission    uuid.UUID
	key          nostr.PubKey
	index, epoch int64
	// joined and left are roster revisions. left is 0 while the peer is in the room.
	joined, left int64
	expiresAt    time.Time
	expired      bool
	allowed      bool
}

// room is a huddle as one statement saw it. Its methods change the copy, and save writes it back.
type room struct {
	id        uuid.UUID
	community tenant.ID
	// backing and parent are channel IDs. parent is empty if that channel was deleted.
	backing, parent string
	hasBacking      bool
	starter         nostr.PubKey
	revision        int64
	indexesUsed     int64
	protocol        uint32
	lastLeft        []byte
	ended           bool // a user has published the end
	due             bool // the grace period is over
	closed          bool // one of the channels is archived or deleted

	peers    []*peer
	departed []*peer // those whose departure has not been published
	removed  []string
	changed  bool
	writes   pgx.Batch
}

// load returns a room, or nil if it does not exist.
func load(ctx context.Context, db txn.Reader, id uuid.UUID) (*room, error) {
	args := loadArgs{Community: db.Community, ID: id}
	rows, err := sqlLoad(args).All(ctx, db.Conn)
	if err != nil {
		return nil, fmt.Errorf("read huddle: %w", err)
	}
	if len(rows) == 0 {
		return nil, nil //nolint:nilnil // a finished huddle is not an error
	}
	first := rows[0]
	r := &room{
		id: id, community: db.Community, backing: first.Backing, hasBacking: first.HasBacking, parent: first.Parent,
		starter: first.StartedBy, revision: first.Revision, indexesUsed: first.IndexesUsed, protocol: first.Protocol,
		lastLeft: first.LastLeft, ended: first.Ended, due: first.Due, closed: first.Closed,
	}
	for _, row := range rows {
		if row.Admission == nil {
			continue
		}
		p := peer{
			admission: *row.Admission, key: row.PubKey, index: row.Index, epoch: row.Epoch, joined: row.Joined,
			left: row.Left, expiresAt: row.ExpiresAt, expired: row.Expired, allowed: row.Allowed,
		}
		if p.left == 0 {
			r.peers = append(r.peers, &p)
		} else {
			r.departed = append(r.departed, &p)
			r.removed = append(r.removed, p.admission.String())
		}
	}
	return r, nil
}

func (r *room) roster() *busv1.HuddleRoster {
	roster := &busv1.HuddleRoster{
		Room: r.id.String(), Revision: uint64(r.revision), Ended: r.ended || r.closed, Removed: r.removed,
	}
	for _, p := range r.peers {
		roster.Peers = append(roster.Peers, &busv1.HuddlePeer{
			Admission: p.admission.String(), Pubkey: p.key[:], Index: uint32(p.index), Epoch: uint32(p.epoch),
			Revision: uint64(p.joined),
		})
	}
	return roster
}

// find returns the peer with the given admission, or nil.
func (r *room) find(admission uuid.UUID) *peer {
	for _, p := range r.peers {
		if p.admission == admission {
			return p
		}
	}
	return nil
}

// add admits a peer. The room must not be full.
func (r *room) add(admission uuid.UUID, key nostr.PubKey) *peer {
	for slices.ContainsFunc(r.peers, func(p *peer) bool { return p.index == r.indexesUsed%indexCount }) {
		r.indexesUsed++
	}
	r.revision++
	p := &peer{
		admission: admission, key: key, joined: r.revision,
		index: r.indexesUsed % indexCount, epoch: r.indexesUsed / indexCount % epochCount,
	}
	r.indexesUsed++
	r.peers = append(r.peers, p)
	r.changed = true
	sqlInsertPeer(insertPeerArgs{
		Community: r.community, ID: r.id, Admission: admission, Key: key, Index: p.index, Epoch: p.epoch,
		Joined: p.joined, Lease: lease.Seconds(),
	}).Queue(&r.writes)
	return p
}

// depart takes a peer out of the roster.
func (r *room) depart(p *peer) {
	r.revision++
	p.left = r.revision
	r.peers = slices.DeleteFunc(r.peers, func(other *peer) bool { return other == p })
	r.departed = append(r.departed, p)
	r.lastLeft = p.key[:]
	r.changed = true
	sqlEjectPeer(ejectPeerArgs{
		Community: r.community, HuddleID: r.id, Admission: p.admission, Left: p.left,
	}).Queue(&r.writes)
}

// remove is like depart, but also tells the client not to reconnect.
func (r *room) remove(p *peer) {
	r.depart(p)
	r.removed = append(r.removed, p.admission.String())
}

// eject removes the peers that have no access.
func (r *room) eject() {
	for _, p := range slices.Clone(r.peers) {
		if r.ended || r.closed || !p.allowed {
			r.remove(p)
		}
	}
}

// needsSettling reports whether the roster is out of date or has unpublished departures.
func (r *room) needsSettling() bool {
	return r.closed || len(r.departed) > 0 ||
		slices.ContainsFunc(r.peers, func(p *peer) bool { return p.expired || !p.allowed })
}

// prune removes the peers that have no access or whose gateway has stopped renewing them.
func (r *room) prune() {
	r.eject()
	for _, p := range slices.Clone(r.peers) {
		if p.expired {
			r.depart(p)
		}
	}
}

// save writes the changes, restarts the grace period and announces the roster. It emits no events.
func (r *room) save(ctx context.Context, tx *txn.Tx) error {
	if r.changed {
		sqlSaveRoom(saveRoomArgs{
			Community: r.community, ID: r.id, Revision: r.revision, IndexesUsed: r.indexesUsed,
			Protocol: r.protocol, LastLeft: r.lastLeft, Ended: r.ended, Grace: grace.Seconds(),
		}).Queue(&r.writes)
		tx.Effects.Rosters = append(tx.Effects.Rosters, r.roster())
	}
	if r.writes.Len() == 0 {
		return nil
	}
	if err := tx.Conn.SendBatch(ctx, &r.writes).Close(); err != nil {
		return fmt.Errorf("save huddle: %w", err)
	}
	return nil
}

// settle publishes the departures and the join of newcomer, which may be nil. It then saves the room,
// and finishes it if its channels are gone or it has stayed empty.
func (r *room) settle(ctx context.Context, tx *txn.Tx, newcomer *peer) error {
	if r.parent != "" {
		// An emitted event takes its channel's key and ACL version from the loaded state.
		if _, err := channel.Load(ctx, tx, r.parent, nostr.PubKey{}); err != nil {
			return err
		}
	}
	slices.SortFunc(r.departed, func(a, b *peer) int { return cmp.Compare(a.left, b.left) })
	for _, p := range r.departed {
		r.emit(tx, nostr.KindHuddleLeft, p.key, content{Revision: p.left, Admission: p.admission.String()})
		sqlDeletePeer(r.community, r.id, p.admission).Queue(&r.writes)
	}
	if p := newcomer; p != nil {
		r.emit(tx, nostr.KindHuddleJoined, p.key, content{Revision: p.joined, Admission: p.admission.String()})
	}
	if err := r.save(ctx, tx); err != nil {
		return err
	}
	if r.closed || r.due && !r.changed && len(r.peers) == 0 {
		return r.finish(ctx, tx)
	}
	return nil
}

// finish deletes an empty room, publishes its end and retires its backing channel.
func (r *room) finish(ctx context.Context, tx *txn.Tx) error {
	if err := tx.Run(ctx, "delete huddle", sqlFinishRoom(r.community, r.id)); err != nil {
		return err
	}
	if !r.ended {
		last := r.starter
		copy(last[:], r.lastLeft)
		r.emit(tx, nostr.KindHuddleEnded, last, content{})
		tx.Audit(audit.HuddleEnded, audit.Channel(r.backing).In(r.parent))
	}
	if !r.hasBacking {
		return nil
	}
	return channel.Retire(ctx, tx, r.backing)
}

// emit posts a lifecycle event about a participant in the parent channel.
func (r *room) emit(tx *txn.Tx, k nostr.Kind, participant nostr.PubKey, c content) {
	if r.parent == "" {
		return
	}
	c.Channel = r.backing
	text, _ := json.Marshal(c) // strings and numbers cannot fail
	tx.Emit(txn.Draft{
		Kind: k, Channel: r.parent, Tags: nostr.Tags{{"h", r.parent}, {"p", participant.String()}}, Content: string(text),
	})
}

// enforce ejects the peers that have lost access through tx. Their departures are published later,
// because events here could exceed the budget of the command and make it fail.
func enforce(ctx context.Context, tx *txn.Tx) error {
	changed := tx.Effects.Access
	ids, err := sqlAffected(tx.Community, changed.Community, changed.Channels).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find huddles: %w", err)
	}
	for _, id := range ids {
		r, err := load(ctx, tx.Reader, id)
		if err != nil {
			return err
		}
		if err := r.dropMembers(ctx, tx); err != nil {
			return err
		}
		r.eject()
		if err := r.save(ctx, tx); err != nil {
			return err
		}
	}
	return nil
}

// dropMembers removes those who may not take part from the backing channel.
func (r *room) dropMembers(ctx context.Context, tx *txn.Tx) error {
	var keys []nostr.PubKey
	args := unentitledArgs{Community: r.community, ID: r.id}
	if err := sqlUnentitled(args).Each(ctx, tx.Conn, func(key nostr.PubKey) error {
		keys = append(keys, key)
		return nil
	}); err != nil {
		return fmt.Errorf("check huddle members: %w", err)
	}
	if len(keys) == 0 {
		return nil
	}
	ch, err := channel.Load(ctx, tx, r.backing, nostr.PubKey{})
	if err != nil {
		return err
	}
	left, err := channel.Remove(ctx, tx, ch, "huddle", keys...)
	for _, p := range r.peers {
		p.allowed = p.allowed && !slices.Contains(left, p.key) // an agent has left with its owner
	}
	return err
}
