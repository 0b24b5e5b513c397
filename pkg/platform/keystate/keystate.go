// Package keystate records in Postgres which of the relay's secret keys are current (ADR 173).
//
// The first key of each kind becomes current. Another key replaces it only by naming it, and the
// replaced key is then retired for good. For example, after a rotation from A to B, the old
// settings with A are refused, and so is a key C that does not name B.
//
// The database holds only IDs, which reveal nothing about the keys. An ID is in hex, and the empty
// ID means that there is no key.
package keystate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// State is the state of one key.
type State string

const (
	// Current is the state of the key in use. At most one key of a kind has it.
	Current State = "current"
	// Retired is the state of a key that a rotation has replaced. It never becomes current again.
	Retired State = "retired"
)

// States maps the IDs of the keys of one kind to their states. A relay key can also be "stray",
// which means that it has signed events here without having been current.
type States map[string]State

// Current returns the ID of the current key, or "" if there is none.
func (s States) Current() string {
	for id, state := range s {
		if state == Current {
			return id
		}
	}
	return ""
}

// Kind is one purpose for which the relay has a key.
type Kind struct {
	// Name is the key's name in messages, such as "relay key".
	Name string
	// Setting is the flag that holds the key.
	Setting string

	previousSetting string // the flag that names the key to replace
	sqlRead         func() *stmt.Rows[keyRow]
	sqlRetire       func(id string) stmt.Command
	sqlPromote      func(id string) stmt.Command
}

type keyRow struct {
	ID    string
	State State
}

// Relay is the key that signs the relay's events. Its ID is its public key. Until active_until has
// passed, ingest looks for events that a retired key has signed.
var Relay = &Kind{
	Name: "relay key", Setting: "--ingest.relay-key", previousSetting: "--ingest.previous-relay-pubkey",
	sqlRead: stmt.Query0[keyRow](`
SELECT encode(pubkey, 'hex') AS id, state FROM ingest.relay_keys`, stmt.Scans("relay_keys")),
	sqlRetire: stmt.Exec1[string](`
UPDATE ingest.relay_keys SET state = 'retired', retired_at = now(), active_until = now() + interval '1 minute'
WHERE pubkey = decode($1, 'hex')`),
	sqlPromote: stmt.Exec1[string](`
INSERT INTO ingest.relay_keys (pubkey, state) VALUES (decode($1, 'hex'), 'current')
ON CONFLICT (pubkey) DO UPDATE SET state = 'current', active_until = NULL`),
}

// Audit is the secret that signs audit checkpoints.
var Audit = &Kind{
	Name: "audit key", Setting: "--audit.signing-key", previousSetting: "--audit.previous-key-id",
	sqlRead: stmt.Query0[keyRow](`
SELECT encode(id, 'hex') AS id, state FROM audit.signing_keys`, stmt.Scans("signing_keys")),
	sqlRetire: stmt.Exec1[string](`
UPDATE audit.signing_keys SET state = 'retired', retired_at = now() WHERE id = decode($1, 'hex')`),
	sqlPromote: stmt.Exec1[string](`INSERT INTO audit.signing_keys (id, state) VALUES (decode($1, 'hex'), 'current')`),
}

// Escrow is the secret that encrypts people's keys and tokens.
var Escrow = &Kind{
	Name: "escrow secret", Setting: "--ingest.escrow-secret", previousSetting: "--ingest.previous-escrow-id",
	sqlRead: stmt.Query0[keyRow](`
SELECT encode(id, 'hex') AS id, state FROM ingest.escrow_secrets`, stmt.Scans("escrow_secrets")),
	sqlRetire: stmt.Exec1[string](`
UPDATE ingest.escrow_secrets SET state = 'retired', retired_at = now() WHERE id = decode($1, 'hex')`),
	sqlPromote: stmt.Exec1[string](`
INSERT INTO ingest.escrow_secrets (id, state) VALUES (decode($1, 'hex'), 'current')`),
}

// Operator is the key in the all-in-one's file operator.key. Its ID is its public key. A rotation
// needs no setting, because the all-in-one replaces a missing key.
var Operator = &Kind{
	Name: "operator key", Setting: "the file operator.key",
	sqlRead: stmt.Query0[keyRow](`
SELECT encode(id, 'hex') AS id, state FROM ingest.operator_keys`, stmt.Scans("operator_keys")),
	sqlRetire: stmt.Exec1[string](`
UPDATE ingest.operator_keys SET state = 'retired', retired_at = now() WHERE id = decode($1, 'hex')`),
	sqlPromote: stmt.Exec1[string](`
INSERT INTO ingest.operator_keys (id, state) VALUES (decode($1, 'hex'), 'current')`),
}

var sqlLock = stmt.Exec0(`SELECT pg_advisory_xact_lock(hashtext('ingest.relay_keys'))`)

// ErrNotCurrent matches the error for a key that is retired, unknown or missing.
var ErrNotCurrent = errors.New("the key is not current")

type notCurrentError string

func (e notCurrentError) Error() string { return string(e) }

// Is reports whether target is ErrNotCurrent.
func (notCurrentError) Is(target error) bool { return target == ErrNotCurrent }

// Read returns the states of the recorded keys. The result is never nil.
func (k *Kind) Read(ctx context.Context, db stmt.DB) (States, error) {
	states := States{}
	err := k.sqlRead().Each(ctx, db, func(row keyRow) error {
		states[row.ID] = row.State
		return nil
	})
	if err != nil {
		return states, fmt.Errorf("read the state of the %s: %w", k.Name, err)
	}
	return states, nil
}

// Check returns an error that matches ErrNotCurrent if the key with the given ID must not be used.
// While no key is current, it accepts every key that is not retired.
func (k *Kind) Check(states States, id string) error {
	current := states.Current()
	switch {
	case states[id] == Retired:
		return notCurrentError(fmt.Sprintf("the %s %s is retired", k.Name, id))
	case current == "", current == id:
		return nil
	case id == "":
		return notCurrentError(fmt.Sprintf("the %s is missing", k.Name))
	}
	return notCurrentError(fmt.Sprintf("the %s %s is not the current one", k.Name, id))
}

// Register makes the key with the given ID current, if no key or one of the replaced keys is
// current. It writes nothing if the key is current already. It returns the ID of the key that is
// current afterward, also together with an error that matches ErrNotCurrent.
func (k *Kind) Register(ctx context.Context, conn *pgx.Conn, id string, replaced ...string) (string, error) {
	mayTakeOver := func(states States) bool {
		current := states.Current()
		return id != "" && id != current && states[id] != Retired && (current == "" || slices.Contains(replaced, current))
	}
	states, err := k.Read(ctx, conn)
	if err == nil && mayTakeOver(states) {
		err = postgres.InTx(ctx, conn, pgx.TxOptions{}, func(tx pgx.Tx) (err error) {
			states, err = k.takeOver(ctx, tx, id, mayTakeOver)
			return err
		})
	}
	if err != nil {
		return "", err
	}
	current := states.Current()
	err = k.Check(states, id)
	if err != nil && current != "" {
		return current, fmt.Errorf("%w; set %s to the current %s, or rotate to a new one with %s=%s",
			err, k.Setting, k.Name, k.previousSetting, current)
	}
	return current, err
}

// Adopt makes the key with the given ID current, unless it is retired or the database has a current
// key.
func (k *Kind) Adopt(ctx context.Context, tx pgx.Tx, id string) error {
	_, err := k.takeOver(ctx, tx, id, func(states States) bool { return states.Current() == "" && states[id] != Retired })
	return err
}

// takeOver makes a key current if allowed reports true under the lock, and returns the resulting
// states.
func (k *Kind) takeOver(ctx context.Context, tx pgx.Tx, id string, allowed func(States) bool) (States, error) {
	if _, err := sqlLock().Exec(ctx, tx); err != nil {
		return nil, fmt.Errorf("lock the state of the %s: %w", k.Name, err)
	}
	states, err := k.Read(ctx, tx)
	if err != nil || !allowed(states) {
		return states, err
	}
	b := &pgx.Batch{}
	k.sqlRetire(states.Current()).Queue(b)
	k.sqlPromote(id).Queue(b)
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return nil, fmt.Errorf("record the %s: %w", k.Name, err)
	}
	return k.Read(ctx, tx)
}
