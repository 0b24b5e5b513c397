package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/audit"
	"github.com/apiary-relay/apiary/services/ingest"
)

// Names of the secret keys. The all-in-one stores each one in NAME.key.
const (
	RelayKey    = "relay"
	AuditKey    = "audit"
	EscrowKey   = "escrow"
	OperatorKey = "operator"
)

// KeyNames lists the keys that an archive can hold.
func KeyNames() []string { return []string{RelayKey, AuditKey, EscrowKey, OperatorKey} }

// sqlEscrowSecrets lists the escrow secrets that community $1 depends on, or that any does if $1 is
// 0.
const sqlEscrowSecrets = `
SELECT ARRAY(SELECT DISTINCT encode(substr(sealed, 1, 4), 'hex') FROM (
    SELECT community_id, client_secret FROM ingest.identity_providers
    UNION ALL SELECT community_id, unnest(ARRAY[escrowed_key, refresh_token]) FROM ingest.people
    UNION ALL SELECT community_id, sealed_key FROM ingest.hosted_agents
    UNION ALL SELECT community_id, sealed_key FROM ingest.bots
    UNION ALL SELECT community_id, escrow_id FROM workflow.stored_secrets
) AS q (community_id, sealed) WHERE sealed IS NOT NULL AND $1::bigint IN (0, community_id))`

// recordedKey is a key whose state the database records.
type recordedKey struct {
	*keystate.Kind

	name string
	// optional is set if the relay replaces a missing key by itself. An archive omits such a key if it is
	// not current.
	optional bool
	// ids returns the IDs of the keys in a value of the setting, which is not empty.
	ids func(value string) ([]string, error)
	// states returns the field of a manifest that holds the source's states.
	states func(*Manifest) *keystate.States
	// sqlAdopt records the source's key $1, whose state there was $2.
	sqlAdopt string
}

var recordedKeys = []recordedKey{
	{
		Kind: keystate.Relay, name: RelayKey, states: func(m *Manifest) *keystate.States { return &m.RelayKeys },
		ids: pubKeyOf,
		// Makes ingest sign the key's state events again, unless it is ingest's own key.
		sqlAdopt: `
INSERT INTO ingest.relay_keys AS k (pubkey, state, active_until)
VALUES (decode($1, 'hex'), replace($2, 'current', 'stray'), clock_timestamp() + interval '1 minute')
ON CONFLICT (pubkey) DO UPDATE
SET active_until = excluded.active_until, state = CASE k.state WHEN 'stray' THEN excluded.state ELSE k.state END
WHERE k.state <> 'current'`,
	},
	{
		Kind: keystate.Audit, name: AuditKey, states: func(m *Manifest) *keystate.States { return &m.AuditKeys },
		ids: func(value string) ([]string, error) {
			id, err := audit.KeyID(value)
			return []string{id}, err
		},
		sqlAdopt: `
INSERT INTO audit.signing_keys SELECT decode($1, 'hex'), $2::text WHERE $2 = 'retired' ON CONFLICT DO NOTHING`,
	},
	{
		Kind: keystate.Escrow, name: EscrowKey, states: func(m *Manifest) *keystate.States { return &m.EscrowSecrets },
		ids: ingest.EscrowIDs,
		sqlAdopt: `
INSERT INTO ingest.escrow_secrets SELECT decode($1, 'hex'), $2::text WHERE $2 = 'retired' ON CONFLICT DO NOTHING`,
	},
	{
		Kind: keystate.Operator, name: OperatorKey, states: func(m *Manifest) *keystate.States { return &m.OperatorKeys },
		ids: pubKeyOf, optional: true,
		sqlAdopt: `
INSERT INTO ingest.operator_keys SELECT decode($1, 'hex'), $2::text WHERE $2 = 'retired' ON CONFLICT DO NOTHING`,
	},
}

func pubKeyOf(value string) ([]string, error) {
	key, err := nostr.ParseSecretKey(value)
	if err != nil {
		return nil, err
	}
	return []string{key.PubKey().String()}, nil
}

// check fails unless value, which may be empty, holds the current key.
func (k recordedKey) check(states keystate.States, value string) error {
	if value == "" {
		return k.Check(states, "")
	}
	ids, err := k.ids(value)
	switch {
	case err != nil:
		return fmt.Errorf("the %s is malformed: %w", k.Name, err)
	case len(ids) == 0:
		return k.Check(states, "")
	case slices.Contains(ids, states.Current()):
		return nil
	}
	return k.Check(states, ids[0])
}

// readKeyStates fills in the states of the keys.
func (m *Manifest) readKeyStates(ctx context.Context, db stmt.DB) (err error) {
	for _, k := range recordedKeys {
		if *k.states(m), err = k.Read(ctx, db); err != nil {
			return err
		}
	}
	return nil
}

// checkBackupKeys fails unless m has every current key that is not optional, or is meant to have no keys.
func (m *Manifest) checkBackupKeys() error {
	if m.Keys == nil {
		return nil
	}
	var errs []error
	for _, k := range recordedKeys {
		switch err := k.check(*k.states(m), m.Keys[k.name]); {
		case err == nil:
		case k.optional:
			m.Keys = maps.Clone(m.Keys) // the caller owns the map
			delete(m.Keys, k.name)
		default:
			errs = append(errs, fmt.Errorf("%w; set %s as for the relay, or use --no-keys", err, k.Setting))
		}
	}
	return errors.Join(errs...)
}

// checkTargetKeys fails if the relay uses a key that the archive's relay had retired.
func (s *restore) checkTargetKeys(ctx context.Context) error {
	for _, k := range recordedKeys {
		own, err := k.Read(ctx, s.DB)
		if err != nil {
			return err
		}
		if (*k.states(&s.archive.Manifest))[own.Current()] != keystate.Retired {
			continue
		}
		err = fmt.Errorf("this relay's %s was retired before the backup; rotate to the archive's key first", k.Name)
		if err := s.damaged(err); err != nil {
			return err
		}
	}
	return nil
}

// adoptKeys makes the archive's keys current in a database that has none, so that the relay cannot
// start with other keys by mistake. An archive without keys leaves the choice to the first start.
func (s *restore) adoptKeys(ctx context.Context) error {
	for _, k := range recordedKeys {
		current := k.states(&s.archive.Manifest).Current()
		if current == "" || s.archive.Keys[k.name] == "" {
			continue
		}
		if err := k.Adopt(ctx, s.tx, current); err != nil {
			return err
		}
	}
	return nil
}

// queueKeyStates records the source's retired keys, and the relay keys that have signed its events.
func (m *Manifest) queueKeyStates(b *pgx.Batch) {
	for _, k := range recordedKeys {
		for id, state := range *k.states(m) {
			b.Queue(k.sqlAdopt, id, string(state))
		}
	}
}

// warnOfEscrowSecrets warns if m's escrow secrets cannot decrypt all values of a community, or of
// all communities if its ID is 0.
func (r *Relay) warnOfEscrowSecrets(ctx context.Context, tx pgx.Tx, m *Manifest, community tenant.ID) error {
	if m.Keys == nil {
		return nil
	}
	var needed []string
	if err := tx.QueryRow(ctx, sqlEscrowSecrets, community).Scan(&needed); err != nil {
		return fmt.Errorf("list escrow secrets: %w", err)
	}
	held, _ := ingest.EscrowIDs(m.Keys[EscrowKey]) // a malformed value holds no secret
	missing := slices.DeleteFunc(needed, func(id string) bool { return slices.Contains(held, id) })
	if len(missing) > 0 {
		r.Warnf("the archive lacks the escrow secrets with the IDs %s, so some escrowed keys or tokens in it cannot be "+
			"decrypted; add them to --ingest.escrow-secret", strings.Join(missing, ", "))
	}
	return nil
}

// warnOfOtherEscrowSecrets warns if a restored community depends on a secret other than the relay's current one. A
// relay that has none yet adopts the archive's, if the archive has any.
func (s *restore) warnOfOtherEscrowSecrets(ctx context.Context, c Community) error {
	states, err := keystate.Escrow.Read(ctx, s.tx)
	inArchive := s.archive.Keys[EscrowKey] != ""
	if err != nil || states.Current() == "" && inArchive {
		return err
	}
	var needed []string
	if err := s.tx.QueryRow(ctx, sqlEscrowSecrets, c.ID).Scan(&needed); err != nil {
		return fmt.Errorf("list escrow secrets: %w", err)
	}
	if others := slices.DeleteFunc(needed, func(id string) bool { return id == states.Current() }); len(others) > 0 {
		source := "get them from the original relay"
		if inArchive {
			source = "extract escrow.key with --check --keys-dir"
		}
		s.Warnf("sign-in, bots, hosted agents or workflows' secrets in %s need the escrow secrets with the IDs %s; %s, "+
			"add them to --ingest.escrow-secret, after any current one, and restart ingest",
			c.Hosts[0], strings.Join(others, ", "), source)
	}
	return nil
}
