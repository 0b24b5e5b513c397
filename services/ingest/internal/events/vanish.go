package events

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

const (
	// A later request covers everything that an earlier one did. Index: vanished_pkey.
	sqlInsertVanished = `
INSERT INTO ingest.vanished (community_id, pubkey, until, request_id) VALUES ($1, $2, $3, $4)
ON CONFLICT (community_id, pubkey) DO UPDATE SET until = excluded.until, request_id = excluded.request_id
WHERE vanished.until < excluded.until`

	// Returns a user's events, including deletions but not vanish requests. Index: events_author.
	sqlVanishingEvents = `
SELECT 1::bigint, community_id, body FROM ingest.events
WHERE community_id = $1 AND author_key = ingest.author_key($2) AND pubkey = $2 AND created_at <= $3 AND kind <> 62
LIMIT $4`

	// Returns the gift wraps addressed to a user. Indexes: event_tags_key, events_pkey.
	sqlVanishingWraps = `
SELECT 1::bigint, e.community_id, e.body FROM ingest.event_tags t
CROSS JOIN LATERAL (SELECT e.* FROM ingest.events e WHERE e.community_id = $1 AND e.seq = t.seq OFFSET 0) AS e
WHERE t.key = ingest.index_key($1, 'p', ingest.tag_key($2)) AND t.community_id = $1 AND t.kind = 1059
    AND e.created_at <= $3 AND $2 = ANY (e.audience)
LIMIT $4`

	// Returns the vanished users who still have stored events. The ID of zeros has the highest ord.
	// Indexes: events_author, event_tags_key.
	sqlUnfinishedVanished = `
SELECT v.community_id, v.pubkey, v.until
FROM ingest.vanished v, LATERAL (SELECT ingest.ord(v.until, int8send(0))) AS last (ord)
WHERE EXISTS (
        SELECT FROM ingest.events e
        WHERE e.community_id = v.community_id AND e.author_key = ingest.author_key(v.pubkey) AND e.ord <= last.ord
            AND e.pubkey = v.pubkey AND e.kind <> 62 OFFSET 0)
    OR EXISTS (
        SELECT FROM ingest.event_tags t
        WHERE t.key = ingest.index_key(v.community_id, 'p', ingest.tag_key(v.pubkey)) AND t.ord <= last.ord
            AND t.community_id = v.community_id AND t.kind = 1059 OFFSET 0)
LIMIT $1`
)

// vanishPage is the maximum number of events, and separately of gift wraps, that one transaction
// erases for a vanish request (NIP-62). It bounds the time under the community lock. The
// ingest.vanished row hides the remainder from readers.
const vanishPage = 500

// vanishRequest covers a user's events up to a time in Unix seconds.
type vanishRequest struct {
	community tenant.ID
	pubkey    nostr.PubKey
	until     int64
}

// queue reads one page of the covered events. It calls full if more may remain.
func (v vanishRequest) queue(b *pgx.Batch, found func(storedEvent), full func()) {
	for _, query := range []string{sqlVanishingEvents, sqlVanishingWraps} {
		n := 0
		count := collectStored(func(_ int, st storedEvent) {
			found(st)
			n++
			if n == vanishPage {
				full()
			}
		})
		b.Queue(query, v.community, v.pubkey[:], v.until, vanishPage).Query(count)
	}
}

// queueVanishing reads the events that e will erase. The community lock keeps the result
// valid.
func queueVanishing(b *pgx.Batch, e *entry) {
	vanishRequest{e.Community, e.Event.PubKey, e.Event.CreatedAt}.queue(b,
		func(st storedEvent) { e.erase = append(e.erase, st) }, func() { e.cleanupPending = true })
}

// SweepVanished erases one page of remaining events for each of up to limit vanished users. It
// returns the number erased, so 0 means that no work remains. It briefly locks each community in
// turn.
func (s *Store) SweepVanished(ctx context.Context, limit int) (int, error) {
	rows, err := s.Pool.Query(ctx, sqlUnfinishedVanished, limit)
	if err != nil {
		return 0, fmt.Errorf("find vanished keys: %w", err)
	}
	list, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (v vanishRequest, err error) {
		var pubkey []byte
		if err := row.Scan(&v.community, &pubkey, &v.until); err != nil {
			return v, err
		}
		v.pubkey = nostr.PubKey(pubkey)
		return v, nil
	})
	if err != nil {
		return 0, fmt.Errorf("find vanished keys: %w", err)
	}
	removed := 0
	for _, v := range list {
		n, eraseErr := s.eraseLocked(ctx, v.community, func(b *pgx.Batch, found func(storedEvent)) {
			v.queue(b, found, func() {})
		})
		removed += n
		err = errors.Join(err, eraseErr)
	}
	return removed, err
}
