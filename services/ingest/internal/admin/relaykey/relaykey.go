// Package relaykey records which relay key is current, detects replicas that use another one, and
// re-signs the relay's state events after a rotation. It also signs overlays with that key.
//
// A replica with a non-current key keeps serving, so that a rotation is an ordinary rolling
// restart. Replicas with the current key re-sign the state that it writes.
package relaykey

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// sqlRetire retires $2 in favor of $1, unless $1 was retired earlier.
var sqlRetire = stmt.Exec2[nostr.PubKey, nostr.PubKey](`
UPDATE ingest.relay_keys SET state = 'retired', active_until = now() + interval '1 minute'
WHERE pubkey = $2 AND state = 'current' AND pubkey <> $1
    AND NOT EXISTS (SELECT FROM ingest.relay_keys WHERE pubkey = $1 AND state = 'retired')`)

var sqlRecordUse = stmt.Exec1[nostr.PubKey](`
INSERT INTO ingest.relay_keys AS k VALUES ($1, 'stray', now() + interval '1 minute')
ON CONFLICT (pubkey) DO UPDATE SET active_until = excluded.active_until WHERE k.state <> 'current'`)

var sqlPromote = stmt.Exec1[nostr.PubKey](`
UPDATE ingest.relay_keys SET state = 'current', active_until = NULL
WHERE pubkey = $1 AND NOT EXISTS (SELECT FROM ingest.relay_keys WHERE state = 'current')`,
	stmt.Uses("relay_keys_current"))

var sqlCurrent = stmt.Query0[[]byte](`SELECT pubkey FROM ingest.relay_keys WHERE state = 'current'`,
	stmt.Uses("relay_keys_current"))

// Store manages the relay key of one replica. It is safe for concurrent use.
type Store struct {
	db            *events.Store
	own, previous nostr.PubKey
	mismatch      atomic.Pointer[nostr.PubKey] // the current key, if it is not own
}

// New returns a Store. key is the key that db signs with, or nil. previous is the key that it may
// replace, or zero.
func New(db *events.Store, key *nostr.SecretKey, previous nostr.PubKey) *Store {
	s := &Store{db: db, previous: previous}
	if key != nil {
		s.own = key.PubKey()
	}
	return s
}

var sqlLockKeys = stmt.Exec0(`SELECT pg_advisory_xact_lock(hashtext('ingest.relay_keys'))`)

// Register records that this replica uses its key. The key becomes current if no key or the
// previous key is current. Call it at startup and then several times a minute.
func (s *Store) Register(ctx context.Context) error {
	var current nostr.PubKey
	read := func(conn *pgx.Conn) error {
		var raw []byte
		if err := sqlCurrent().Scan(ctx, conn, &raw); err != nil && !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		copy(current[:], raw)
		return nil
	}
	err := s.db.WithConn(ctx, read)
	if err == nil && current != s.own && s.db.CanSign() {
		err = s.db.InTx(ctx, func(conn *pgx.Conn) error {
			b := &pgx.Batch{}
			sqlLockKeys().Queue(b)
			sqlRetire(s.own, s.previous).Queue(b)
			sqlRecordUse(s.own).Queue(b)
			sqlPromote(s.own).Queue(b)
			if err := conn.SendBatch(ctx, b).Close(); err != nil {
				return err
			}
			return read(conn)
		})
	}
	switch {
	case err != nil:
		return fmt.Errorf("register relay key: %w", err)
	case current == s.own:
		s.mismatch.Store(nil)
	default:
		s.mismatch.Store(&current)
	}
	return nil
}

// Check is a health check that fails if Register found a different key to be current.
func (s *Store) Check(context.Context) error {
	if current := s.mismatch.Load(); current != nil {
		return fmt.Errorf("ingest.relay-key is not the current relay key; "+
			"correct it, or rotate to a new key with --ingest.previous-relay-pubkey=%s", current)
	}
	return nil
}
