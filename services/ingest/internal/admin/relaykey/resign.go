package relaykey

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlStale lists state events signed by non-current keys, if $1 is current. Outside of a rotation, it
// reads only relay_keys.
var sqlStale = stmt.Query3[nostr.PubKey, []int32, int, coordinate](`
SELECT a.community_id AS community, a.kind, a.d
FROM ingest.relay_keys k, ingest.communities c, unnest($2::integer[]) AS wanted (kind), LATERAL (
    SELECT community_id, kind, d FROM ingest.addresses
    WHERE community_id = c.id AND kind = wanted.kind AND pubkey = k.pubkey OFFSET 0
) AS a
WHERE k.active_until IS NOT NULL AND c.deleting_at IS NULL
    AND EXISTS (SELECT FROM ingest.relay_keys WHERE active_until IS NOT NULL)
    AND EXISTS (SELECT FROM ingest.relay_keys WHERE pubkey = $1 AND state = 'current')
LIMIT $3`, stmt.Scans("communities", "relay_keys"), stmt.Uses("addresses_pkey"))

type versionsRow struct {
	Body commitlog.JSON
	H    *string
}

// sqlVersions returns the versions of a coordinate, oldest first. The h value is ” for a global event
// and NULL if the channel was deleted.
var sqlVersions = stmt.Query3[tenant.ID, int32, []byte, versionsRow](`
SELECT e.body, CASE WHEN e.channel_id IS NULL THEN '' ELSE
    (SELECT h FROM ingest.channels WHERE community_id = $1 AND id = e.channel_id) END AS h
FROM ingest.relay_keys k
CROSS JOIN ingest.addresses_by_key($1, $2, k.pubkey, $3) AS a
CROSS JOIN ingest.events_by_id($1, a.id) AS e
ORDER BY a.created_at`, stmt.Scans("relay_keys"))

var sqlFinish = stmt.Exec1[nostr.PubKey](`
UPDATE ingest.relay_keys SET active_until = NULL
WHERE active_until < now() AND EXISTS (SELECT FROM ingest.relay_keys WHERE pubkey = $1 AND state = 'current')`,
	stmt.Scans("relay_keys"), stmt.WallClock("deletes nothing"))

// relayKinds are the kinds that clients cannot publish. Re-signing any other kind would let the
// holder of a leaked key obtain signatures from the new one.
var relayKinds = kind.List(func(r kind.Rules) bool { return r.Sender == kind.Relay })

type coordinate struct {
	Community tenant.ID
	Kind      int32
	D         []byte
}

// Resign replaces up to limit state events of other relay keys with copies signed by the current
// key, and returns how many it found. finished is true once per rotation, when none are left and
// the other key has been unused for a minute. Resign does nothing on a replica with a non-current
// key.
func (s *Store) Resign(ctx context.Context, limit int) (found int, finished bool, err error) {
	kinds := make([]int32, len(relayKinds))
	for i, k := range relayKinds {
		kinds[i] = int32(k)
	}
	var stale []coordinate
	err = s.db.WithConn(ctx, func(conn *pgx.Conn) error {
		if stale, err = sqlStale(s.own, kinds, limit).All(ctx, conn); err != nil || len(stale) > 0 {
			return err
		}
		tag, err := sqlFinish(s.own).Exec(ctx, conn)
		finished = tag.RowsAffected() > 0
		return err
	})
	for _, at := range stale {
		_, failure := s.db.Modify(ctx, at.Community, nostr.PubKey{}, func(tx *txn.Tx) error { return s.resign(ctx, tx, at) })
		err = errors.Join(err, failure)
	}
	if err != nil {
		return 0, false, fmt.Errorf("re-sign relay state: %w", err)
	}
	return len(stale), finished, nil
}

// resign emits a copy of the newest version at a coordinate. Signing it erases the other versions.
func (s *Store) resign(ctx context.Context, tx *txn.Tx, at coordinate) error {
	var (
		newest txn.Draft
		stale  bool // false if another replica was faster
	)
	if err := sqlVersions(at.Community, at.Kind, at.D).Each(ctx, tx.Conn, func(row versionsRow) error {
		ev, err := wire.DecodeEvent(row.Body, wire.Limits{})
		switch {
		case err != nil:
			return err
		case row.H == nil:
			tx.Erase(ev)
		default:
			newest = txn.Draft{Kind: ev.Kind, Tags: ev.Tags, Content: ev.Content, Channel: *row.H}
			stale = stale || ev.PubKey != s.own
		}
		return nil
	}); err != nil || !stale {
		return err
	}
	if newest.Channel != "" {
		if _, err := channel.Load(ctx, tx, newest.Channel, nostr.PubKey{}); err != nil {
			return err
		}
	}
	tx.Emit(newest)
	return nil
}
