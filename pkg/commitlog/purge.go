package commitlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// purgeTimeout limits one call to Consumer.Purge. It is also the length of the lease, and therefore
// the retry delay after a failure.
const purgeTimeout = 20 * time.Second

// Every statement uses the primary keys of its tables.
const (
	sqlRequestPurge = `
INSERT INTO commitlog.purges (consumer, community_id, pubkey, until, last_seq)
SELECT name, $1, $2, $3, coalesce((SELECT seq FROM commitlog.heads WHERE community_id = $1), 0)
FROM commitlog.consumers`

	// Ordering by available_at makes unfinished purges take turns.
	sqlLeasePurge = `
UPDATE commitlog.purges SET available_at = now() + $2::interval
WHERE consumer = $1 AND id = (
    SELECT id FROM commitlog.purges p
    WHERE consumer = $1 AND available_at <= now()
        AND NOT EXISTS (SELECT FROM commitlog.deliveries d WHERE d.consumer = $1 AND d.batch_id <= p.last_batch_id)
    ORDER BY available_at LIMIT 1 FOR UPDATE SKIP LOCKED)
RETURNING id, community_id, pubkey, until, ` + postgres.HistoryID

	sqlReleasePurge = `UPDATE commitlog.purges SET available_at = now() WHERE consumer = $1 AND id = $2`

	// A failover during the purge may have undone it.
	sqlAckPurge = `DELETE FROM commitlog.purges WHERE consumer = $1 AND id = $2 AND $3 = ` + postgres.HistoryID
)

// Purge tells every service to delete the data of a community, or of a user who asked to vanish
// from it (NIP-62). It is kept until each consumer acknowledges it.
type Purge struct {
	Community tenant.ID
	// PubKey is the user who vanished, or nil if the whole community was deleted.
	PubKey *nostr.PubKey
	// Until limits a user's purge to data created at or before this time, in Unix seconds.
	Until int64
}

// Queue adds a statement to b that requests the purge. Only ingest may send it, and only while no
// other transaction can commit events to the community.
func (p Purge) Queue(b *pgx.Batch) {
	var pubkey []byte
	if p.PubKey != nil {
		pubkey = p.PubKey[:]
	}
	b.Queue(sqlRequestPurge, int64(p.Community), pubkey, p.Until)
}

// purge runs one step of one pending purge.
func (c *Consumer) purge(ctx context.Context) (more bool, err error) {
	var (
		id, history int64
		p           Purge
		pubkey      []byte
	)
	err = c.queryRow(ctx, sqlLeasePurge, []any{c.Name, purgeTimeout}, &id, &p.Community, &pubkey, &p.Until, &history)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("lease purge: %w", err)
	}
	if pubkey != nil {
		p.PubKey = (*nostr.PubKey)(pubkey)
	}
	stepCtx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	done, err := c.Purge(stepCtx, p)
	if err != nil {
		return false, fmt.Errorf("purge data of community %d: %w", p.Community, err)
	}
	b := &pgx.Batch{}
	if done {
		b.Queue(sqlAckPurge, c.Name, id, history)
	} else {
		b.Queue(sqlReleasePurge, c.Name, id)
	}
	if err := c.send(ctx, b); err != nil {
		return false, fmt.Errorf("record purge progress: %w", err)
	}
	return true, nil
}
