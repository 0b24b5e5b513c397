package workflows

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
)

// This file encrypts workflows' secrets and signing keys with the escrow secret (ADR 330).

// sealedPrefix starts an encrypted value. A value without it is in clear text, because an older release has stored it
// or the relay has no escrow secret. No secret starts with it, because secrets are UTF-8. The view
// workflow.stored_secrets repeats it.
const sealedPrefix = "\xffsealed:"

// Secret is a workflow's secret, or its signing key if Name and Origin are empty.
type Secret struct {
	// Workflow is the key of the workflow's row, which a move and a restore keep.
	Workflow     uuid.UUID
	Name, Origin string
	Value        []byte
}

// labels keeps the workflow service from having anything else decrypted, and a value from going to another origin.
func (s Secret) labels() []string {
	return []string{"workflow secret", s.Workflow.String(), s.Name, s.Origin}
}

func isSealed(value []byte) bool { return bytes.HasPrefix(value, []byte(sealedPrefix)) }

// Seal returns the value to store for a secret in clear text.
func (s Secret) Seal(keys *escrow.Keyring) []byte {
	sealed, err := keys.Seal(string(s.Value), s.labels()...)
	if err != nil { // there is no escrow secret, which Vault.Probe reports
		return s.Value
	}
	return append([]byte(sealedPrefix), sealed...)
}

// Open returns the clear text of a stored secret.
func (s Secret) Open(keys *escrow.Keyring) ([]byte, error) {
	if !isSealed(s.Value) {
		return s.Value, nil
	}
	text, err := keys.Open(s.Value[len(sealedPrefix):], s.labels()...)
	return []byte(text), err
}

// sqlStaleSecrets returns up to $3 secrets that are in clear text, or are sealed under one of the escrow secrets $2.
// They belong to community $1, or to any if that is 0.
var sqlStaleSecrets = stmt.Query3[tenant.ID, [][]byte, int, Secret](`
SELECT workflow, name, origin, value FROM workflow.stored_secrets
WHERE $1::bigint IN (0, community_id) AND (escrow_id IS NULL OR escrow_id = ANY ($2::bytea[])) LIMIT $3`,
	stmt.Scans("definitions", "secrets"))

var sqlEscrowIDs = stmt.Query0[[]byte](`
SELECT DISTINCT escrow_id FROM workflow.stored_secrets`, stmt.Scans("definitions", "secrets"))

type replaceSecretArgs struct {
	Secret
	NewValue []byte
}

// sqlReplaceSecret leaves a value alone that has changed since it was read.
var sqlReplaceSecret = stmt.Exec[replaceSecretArgs](`
WITH secret AS (
    UPDATE workflow.secrets SET value = @new_value WHERE definition = @workflow AND name = @name AND value = @value)
UPDATE workflow.definitions SET signing_key = @new_value WHERE key = @workflow AND signing_key = @value`,
	stmt.CrossesCommunities("definitions"))

// Vault maintains the stored secrets.
type Vault struct {
	DB   stmt.DB
	Keys *escrow.Keyring
}

// Reseal encrypts up to limit secrets that are in clear text or depend on a previous escrow secret. It returns how
// many it has changed.
func (v Vault) Reseal(ctx context.Context, limit int) (changed int, err error) {
	if len(v.Keys.IDs()) == 0 {
		return 0, nil
	}
	stale, err := sqlStaleSecrets(0, v.Keys.PreviousIDs(), limit).All(ctx, v.DB)
	if err != nil {
		return 0, fmt.Errorf("find workflows' secrets to encrypt: %w", err)
	}
	for _, s := range stale {
		if failure := v.replace(ctx, s, v.Keys); failure != nil { // one damaged row must not hold up the others
			err = fmt.Errorf("encrypt a workflow's secret: %w", failure)
			continue
		}
		changed++
	}
	return changed, err
}

// Adopt stores a community's secrets under v.Keys, as far as they are in clear text or the keyring from opens them. It
// returns how many it has stored.
func (v Vault) Adopt(ctx context.Context, community tenant.ID, from *escrow.Keyring) (stored int, err error) {
	foreign := slices.DeleteFunc(from.IDs(), func(id []byte) bool { return hasID(v.Keys.IDs(), id) })
	stale, err := sqlStaleSecrets(community, foreign, math.MaxInt32).All(ctx, v.DB)
	if err != nil {
		return 0, err
	}
	for _, s := range stale {
		switch err := v.replace(ctx, s, from); {
		case err == nil:
			stored++
		case !errors.Is(err, escrow.ErrSealed): // a damaged secret counts as missing
			return stored, err
		}
	}
	return stored, nil
}

func (v Vault) replace(ctx context.Context, s Secret, from *escrow.Keyring) (err error) {
	opened := s
	if opened.Value, err = s.Open(from); err != nil {
		return err
	}
	_, err = sqlReplaceSecret(replaceSecretArgs{s, opened.Seal(v.Keys)}).Exec(ctx, v.DB)
	return err
}

func hasID(ids [][]byte, id []byte) bool {
	return slices.ContainsFunc(ids, func(other []byte) bool { return bytes.Equal(id, other) })
}

// Probe reports secrets that are not encrypted with the current escrow secret.
func (v Vault) Probe(ctx context.Context) (found []*clusterstatus.Finding, err error) {
	used, err := sqlEscrowIDs().All(ctx, v.DB)
	if err != nil {
		return nil, fmt.Errorf("list the escrow secrets that workflows use: %w", err)
	}
	var plain, previous, unknown bool
	for _, id := range used {
		plain = plain || id == nil
		previous = previous || hasID(v.Keys.PreviousIDs(), id)
		unknown = unknown || id != nil && !hasID(v.Keys.IDs(), id)
	}
	if plain && len(v.Keys.IDs()) == 0 {
		found = append(found, clusterstatus.Warning("workflows' secrets are stored unencrypted",
			`Set --ingest.escrow-secret to a secret from "apiary auth keygen --relay". Ingest then encrypts them.`))
	}
	if previous {
		found = append(found, clusterstatus.Warning(
			"the rotation of the escrow secret has not reached all workflows' secrets",
			"Keep the previous secret in --ingest.escrow-secret until this warning is gone."))
	}
	if unknown {
		found = append(found, clusterstatus.Warning("some workflows' secrets cannot be decrypted, and count as missing",
			"Add the secret that they were stored under to --ingest.escrow-secret, or have their owners set them again."))
	}
	return found, nil
}
