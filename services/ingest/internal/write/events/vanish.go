package events

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type insertVanishedArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	CreatedAt int64
	ID        nostr.ID
}

// A later request covers everything that an earlier one did.
var sqlInsertVanished = stmt.Exec[insertVanishedArgs](`
INSERT INTO ingest.vanished (community_id, pubkey, until, request_id) VALUES (@community, @pubkey, @created_at, @id)
ON CONFLICT (community_id, pubkey) DO UPDATE SET until = excluded.until, request_id = excluded.request_id
WHERE vanished.until < excluded.until`)

type vanishingArgs struct {
	vanishRequest
	Limit int
}

// sqlVanishingEvents returns a user's events, including deletions but not vanish requests. The newest
// come first, because the first page of a channel must skip those that remain.
var sqlVanishingEvents = stmt.Query[vanishingArgs, Row](`
SELECT community_id, body FROM ingest.events
WHERE community_id = @community AND author_key = ingest.author_key(@pubkey) AND pubkey = @pubkey
    AND created_at <= @until AND kind <> 62
ORDER BY ord DESC LIMIT @limit`, stmt.Uses("events_author"))

// sqlVanishingWraps returns the gift wraps addressed to a user.
var sqlVanishingWraps = stmt.Query[vanishingArgs, Row](`
SELECT e.community_id, e.body FROM ingest.event_tags t
CROSS JOIN ingest.events_by_seq(@community, t.seq) AS e
WHERE t.key = ingest.index_key(@community, 'p', ingest.tag_key(@pubkey)) AND t.community_id = @community
    AND t.kind = 1059
    AND e.created_at <= @until AND @pubkey = ANY (e.audience)
LIMIT @limit`, stmt.Uses("event_tags_key"))

// whereUnfinished selects the vanished users v who still have stored events. The ID of zeros has the highest ord.
const whereUnfinished = `, LATERAL (SELECT ingest.ord(v.until, int8send(0))) AS last (ord)
WHERE EXISTS (
        SELECT FROM ingest.events e
        WHERE e.community_id = v.community_id AND e.author_key = ingest.author_key(v.pubkey) AND e.ord <= last.ord
            AND e.pubkey = v.pubkey AND e.kind IS DISTINCT FROM 62)
    OR EXISTS (
        SELECT FROM ingest.event_tags t
        WHERE t.key = ingest.index_key(v.community_id, 'p', ingest.tag_key(v.pubkey)) AND t.ord <= last.ord
            AND t.community_id = v.community_id AND t.kind = 1059)`

var sqlUnfinishedVanished = stmt.Query1[int, vanishRequest](`
SELECT v.community_id AS community, v.pubkey, v.until FROM ingest.vanished v`+whereUnfinished+`
LIMIT $1`, stmt.Scans("vanished"), stmt.Uses("event_tags_key", "events_author"))

var sqlIsVanishing = stmt.Query2[tenant.ID, [][]byte, bool](`
SELECT EXISTS (SELECT FROM (
    SELECT $1::bigint AS community_id, k.pubkey, `+access.VanishedUntil("$1", "k.pubkey")+` AS until
    FROM unnest($2::bytea[]) AS k (pubkey) OFFSET 0) AS v`+whereUnfinished+`)`,
	stmt.Uses("event_tags_key", "events_author"))

// sqlLatestWrite returns the time $3, or the timestamp of key $2's newest event, gift wrap or upload if that is later.
// A client's clock can be ahead. The upper bits of ord are created_at.
var sqlLatestWrite = stmt.Query3[tenant.ID, nostr.PubKey, int64, int64](`
SELECT greatest($3::bigint,
    (SELECT ord >> 30 FROM ingest.events WHERE community_id = $1 AND author_key = ingest.author_key($2)
        ORDER BY ord DESC LIMIT 1),
    (SELECT max(ord >> 30) FROM ingest.event_tags
        WHERE key = ingest.index_key($1, 'p', ingest.tag_key($2)) AND community_id = $1 AND ord >= $3::bigint << 30
            AND kind = 1059),
    (SELECT max(signed_at) FROM media.live_uploads WHERE pubkey = $2 AND community_id = $1
        AND uploaded_at > '-infinity'))`, stmt.Uses("events_author", "event_tags_key", "uploads_pubkey"))

// VanishPage is the maximum number of events, and separately of gift wraps, that one transaction
// erases for a vanish request (NIP-62). It bounds the time under the community lock. The
// ingest.vanished row hides the remainder from readers.
const VanishPage = 200

// vanishRequest covers a user's events up to a time in Unix seconds.
type vanishRequest struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	Until     int64
}

// queue reads one page of the covered events. It calls full if more may remain.
func (v vanishRequest) queue(b *pgx.Batch, found func(storedEvent), full func()) {
	args := vanishingArgs{vanishRequest: v, Limit: VanishPage}
	for _, query := range []stmt.Rows[Row]{sqlVanishingEvents(args), sqlVanishingWraps(args)} {
		n := 0
		count := collectStored(func(_ int, st storedEvent) {
			found(st)
			n++
			if n == VanishPage {
				full()
			}
		})
		query.QueueEach(b, count)
	}
}

// queueRecord stores the request, which hides the covered events and files, and revokes the user's credentials.
// id is that of the kind 62 event, if there is one.
func (v vanishRequest) queueRecord(b *pgx.Batch, id nostr.ID) {
	txn.EndCredentials(v.Community, [][]byte{v.PubKey[:]}).Queue(b)
	sqlInsertVanished(insertVanishedArgs{Community: v.Community, PubKey: v.PubKey, CreatedAt: v.Until, ID: id}).Queue(b)
}

// Vanish does what a request to vanish from key would, for everything that key has written. It checks no policy,
// and leaves all events to SweepVanished. tx must hold the community lock.
func (s *Store) Vanish(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	until, err := sqlLatestWrite(tx.Community, key, tx.Now).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find latest event: %w", err)
	}
	actor := tx.Actor
	tx.Actor = key // the hooks act on the request's author
	err = s.cfg.Commands.Vanish(ctx, tx)
	tx.Actor = actor
	if err != nil {
		return err
	}
	b := &pgx.Batch{}
	vanishRequest{tx.Community, key, until}.queueRecord(b, nostr.ID{})
	commitlog.Purge{Community: tx.Community, PubKey: &key, Until: until}.Queue(b)
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("record request to vanish: %w", err)
	}
	return nil
}

// IsVanishing reports whether SweepVanished has events of any of keys left to erase.
func IsVanishing(ctx context.Context, r txn.Reader, keys [][]byte) (bool, error) {
	vanishing, err := sqlIsVanishing(r.Community, keys).One(ctx, r.Conn)
	if err != nil {
		return false, fmt.Errorf("find vanished events: %w", err)
	}
	return vanishing, nil
}

// queueVanishing reads the events that e will erase. The community lock keeps the result
// valid.
func queueVanishing(b *pgx.Batch, e *entry) {
	vanishRequest{e.Community, e.Event.PubKey, e.Event.CreatedAt}.queue(b,
		func(st storedEvent) { e.erase = append(e.erase, st) }, func() { e.cleanupPending = true })
}

// SweepVanished erases one page of remaining events for each of up to limit vanished users. It
// returns the number erased, so 0 means that no work remains. It briefly locks one community
// after another, and pauses after each page.
func (s *Store) SweepVanished(ctx context.Context, limit int) (int, error) {
	list, err := sqlUnfinishedVanished(limit).All(ctx, s.Pool)
	if err != nil {
		return 0, fmt.Errorf("find vanished keys: %w", err)
	}
	removed := 0
	for _, v := range list {
		start := time.Now()
		n, eraseErr := s.eraseLocked(ctx, v.Community, func(b *pgx.Batch, found func(storedEvent)) {
			v.queue(b, found, func() {})
		})
		removed += n
		err = errors.Join(err, eraseErr)
		if eraseErr == nil { // a community that cannot be locked must not use up the others' time
			lifecycle.Pace(ctx, start)
		}
	}
	return removed, err
}
