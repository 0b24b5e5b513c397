package events

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// A later request covers everything that an earlier one did. Index: vanished_pkey.
	sqlInsertVanished = `
INSERT INTO ingest.vanished (community_id, pubkey, until, request_id) VALUES ($1, $2, $3, $4)
ON CONFLICT (community_id, pubkey) DO UPDATE SET until = excluded.until, request_id = excluded.request_id
WHERE vanished.until < excluded.until`

	// Index: api_tokens_issuer.
	sqlDeleteAPITokens = `DELETE FROM ingest.api_tokens WHERE community_id = $1 AND issuer = $2`

	// Returns a user's events, including deletions but not vanish requests. Index: events_author.
	sqlVanishingEvents = `
SELECT 1::bigint, community_id, raw FROM ingest.events
WHERE community_id = $1 AND pubkey = $2 AND created_at <= $3 AND kind <> 62
LIMIT $4`

	// Returns the gift wraps addressed to a user. Indexes: event_tags_value, events_time.
	sqlVanishingWraps = `
SELECT 1::bigint, e.community_id, e.raw
FROM ingest.event_tags t
JOIN ingest.events e ON e.community_id = t.community_id AND e.created_at = t.created_at AND e.id = t.id
WHERE t.community_id = $1 AND t.name = 'p' AND t.value = $2 AND t.created_at <= $3 AND t.kind = 1059
LIMIT $4`

	// Returns the vanished users who still have stored events. A hex key is short enough to be its own
	// tag key.
	// Indexes: events_author, event_tags_value.
	sqlUnfinishedVanished = `
SELECT v.community_id, v.pubkey, v.until FROM ingest.vanished v
WHERE EXISTS (
        SELECT FROM ingest.events e
        WHERE e.community_id = v.community_id AND e.pubkey = v.pubkey AND e.created_at <= v.until AND e.kind <> 62)
    OR EXISTS (
        SELECT FROM ingest.event_tags t
        WHERE t.community_id = v.community_id AND t.name = 'p' AND t.value = ingest.tag_key(v.pubkey)
            AND t.created_at <= v.until AND t.kind = 1059)
LIMIT $1`
)

// vanishPage is the maximum number of events, and separately of gift wraps, that one transaction
// erases for a vanish request (NIP-62). It bounds the time under the community lock. The
// ingest.vanished row hides the remainder from readers.
const vanishPage = 500

// vanishRequest covers a user's events up to a time in Unix seconds.
type vanishRequest struct {
	community int64
	pubkey    nostr.PubKey
	until     int64
}

// queue reads one page of the covered events. It calls full if more may remain.
func (v vanishRequest) queue(b *pgx.Batch, found func(storedEvent), full func()) {
	for _, page := range []struct {
		query string
		key   []byte
	}{
		{sqlVanishingEvents, v.pubkey[:]},
		{sqlVanishingWraps, postgres.TagKey(v.pubkey.String())},
	} {
		n := 0
		count := collectStored(func(_ int, st storedEvent) {
			found(st)
			n++
			if n == vanishPage {
				full()
			}
		})
		b.Queue(page.query, v.community, page.key, v.until, vanishPage).Query(count)
	}
}

// queueVanishing reads the events that e will erase. The exclusive community lock keeps the result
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
		n, err := s.sweepKey(ctx, v)
		removed += n
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

func (s *Store) sweepKey(ctx context.Context, v vanishRequest) (int, error) {
	locks := txn.Locks{}
	locks.Exclusive(txn.CommunityLock(v.community))
	removed := 0
	err := s.InTx(ctx, locks, func(conn *pgx.Conn) error {
		var list []storedEvent
		b := &pgx.Batch{}
		v.queue(b, func(st storedEvent) { list = append(list, st) }, func() {})
		if err := conn.SendBatch(ctx, b).Close(); err != nil {
			return err
		}
		removed = len(list)
		return erase(ctx, conn, list)
	})
	if err != nil {
		return 0, fmt.Errorf("erase vanished user's events: %w", err)
	}
	return removed, nil
}
