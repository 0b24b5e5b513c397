package account

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// These statements read whole tables. They run only during a rotation and for "apiary doctor".
const (
	sqlStalePeople = `
SELECT ` + personColumns + ` FROM ingest.people p
WHERE substr(p.escrowed_key, 1, 4) = ANY ($1::bytea[]) OR substr(p.refresh_token, 1, 4) = ANY ($1::bytea[]) LIMIT $2`

	sqlStaleProviders = `
SELECT ` + providerColumns + ` FROM ingest.identity_providers p
WHERE substr(p.client_secret, 1, 4) = ANY ($1::bytea[]) LIMIT $2`

	// Finds values under one of the previous secrets $1, and values under none of the secrets $2.
	sqlSecretsInUse = `
SELECT coalesce(bool_or(id = ANY ($1::bytea[])), false), coalesce(bool_or(id <> ALL ($2::bytea[])), false)
FROM (
    SELECT substr(client_secret, 1, 4) FROM ingest.identity_providers
    UNION SELECT substr(escrowed_key, 1, 4) FROM ingest.people WHERE escrowed_key IS NOT NULL
    UNION SELECT substr(refresh_token, 1, 4) FROM ingest.people WHERE refresh_token IS NOT NULL
    UNION SELECT substr(sealed_key, 1, 4) FROM ingest.hosted_agents
) AS used (id)`
)

// A value that has changed since it was read is left alone.
const (
	// Index: people_pkey.
	sqlResealPerson = `
UPDATE ingest.people SET escrowed_key = CASE escrowed_key WHEN $3 THEN $4 ELSE escrowed_key END,
    refresh_token = CASE refresh_token WHEN $5 THEN $6 ELSE refresh_token END
WHERE community_id = $1 AND id = $2`

	// Index: identity_providers_pkey.
	sqlResealProvider = `
UPDATE ingest.identity_providers SET client_secret = $3 WHERE community_id = $1 AND client_secret = $2`
)

// previous returns the IDs of all secrets but the current one.
func (k *Keyring) previous() [][]byte { return append([][]byte{}, k.ids[min(len(k.ids), 1):]...) }

// Reseal encrypts up to limit each of people, providers and agents again, if they depend on a previous secret.
// It returns how many it has changed.
func (s *Store) Reseal(ctx context.Context, limit int) (changed int, err error) {
	if len(s.keyring.previous()) == 0 {
		return 0, nil
	}
	rows, _ := s.db.Pool.Query(ctx, sqlStalePeople, s.keyring.previous(), limit)
	people, err := pgx.CollectRows(rows, scanPerson)
	if err != nil {
		return 0, fmt.Errorf("find people to encrypt again: %w", err)
	}
	rows, _ = s.db.Pool.Query(ctx, sqlStaleProviders, s.keyring.previous(), limit)
	providers, err := pgx.CollectRows(rows, scanProvider)
	if err != nil {
		return 0, fmt.Errorf("find providers to encrypt again: %w", err)
	}
	rows, _ = s.db.Pool.Query(ctx, sqlStaleAgents, s.keyring.previous(), limit)
	agents, err := pgx.CollectRows(rows, pgx.RowToStructByPos[agentKey])
	if err != nil {
		return 0, fmt.Errorf("find agents to encrypt again: %w", err)
	}
	// One damaged row must not keep the others under the old secret.
	update := func(sealErr error, query string, args ...any) {
		if sealErr == nil {
			_, sealErr = s.db.Pool.Exec(ctx, query, args...)
		}
		if sealErr != nil {
			err = fmt.Errorf("rotate escrow secret: %w", sealErr)
			return
		}
		changed++
	}
	for _, p := range people {
		key, keyErr := s.keyring.reseal(p.sealedKey, p.label(purposeKey)...)
		token, tokenErr := s.keyring.reseal(p.sealedToken, p.label(purposeRefreshToken)...)
		update(errors.Join(keyErr, tokenErr), sqlResealPerson, p.community, p.ID, p.sealedKey, key, p.sealedToken, token)
	}
	for _, p := range providers {
		secret, sealErr := s.keyring.reseal(p.sealedSecret, p.label()...)
		update(sealErr, sqlResealProvider, p.Community, p.sealedSecret, secret)
	}
	for _, k := range agents {
		key, sealErr := s.keyring.reseal(k.Sealed, k.label()...)
		update(sealErr, sqlResealAgent, k.Community, k.PubKey, key)
	}
	return changed, err
}

// SecretsInUse reports whether any stored value depends on a previous secret, and whether any depends
// on a secret that this replica does not have.
func (s *Store) SecretsInUse(ctx context.Context) (previous, unknown bool, err error) {
	err = s.db.Pool.QueryRow(ctx, sqlSecretsInUse, s.keyring.previous(), append([][]byte{}, s.keyring.ids...)).
		Scan(&previous, &unknown)
	return previous, unknown, err
}
