package automation_test

import (
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/workflows"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
)

// keyringOf returns a keyring with one escrow secret for each letter.
func keyringOf(t *testing.T, letters string) *escrow.Keyring {
	t.Helper()
	var secrets []string
	for _, letter := range letters {
		secrets = append(secrets, strings.Repeat(string(letter), 32))
	}
	keys, err := escrow.NewKeyring(strings.Join(secrets, ","))
	require.NoError(t, err)
	return keys
}

func TestVault_FollowsAnUpgradeAndARotation(t *testing.T) {
	ctx := t.Context()
	admin := pgtest.New(t)
	db := pgtest.NewAs(t, "apiary_ingest")
	_, err := admin.Exec(ctx, `
INSERT INTO workflow.definitions (key, community_id, id, channel_id, owner, version, trigger_type, signing_key)
VALUES (gen_random_uuid(), 1, gen_random_uuid(), 1, sha256('ann'), sha256('v'), 'manual', 'signing');
INSERT INTO workflow.secrets SELECT key, 'KEY', 'https://ci.example', 'hunter2' FROM workflow.definitions`)
	require.NoError(t, err)
	reseal := func(letters string) int {
		changed, err := workflows.Vault{DB: db, Keys: keyringOf(t, letters)}.Reseal(ctx, 10)
		require.NoError(t, err)
		return changed
	}
	findings := func(letters string) int {
		found, err := workflows.Vault{DB: db, Keys: keyringOf(t, letters)}.Probe(ctx)
		require.NoError(t, err)
		return len(found)
	}
	opened := func(letters string) (values []string) {
		for _, name := range []string{"", "KEY"} {
			s := workflows.Secret{Name: name}
			const read = `SELECT workflow, origin, value FROM workflow.stored_secrets WHERE name = $1`
			require.NoError(t, admin.QueryRow(ctx, read, name).Scan(&s.Workflow, &s.Origin, &s.Value))
			if value, err := s.Open(keyringOf(t, letters)); err == nil {
				values = append(values, string(value))
			}
		}
		return values
	}
	both := []string{"signing", "hunter2"}

	require.Zero(t, reseal(""))
	require.Equal(t, both, opened(""), "a relay without an escrow secret keeps working")
	require.Equal(t, 1, findings(""))

	require.Equal(t, 2, reseal("a"))
	require.Zero(t, reseal("a"))
	require.Empty(t, opened(""))
	require.Equal(t, both, opened("a"))
	require.Zero(t, findings("a"))

	require.Zero(t, reseal("b"), "the secrets wait for the escrow secret that opens them")
	require.Equal(t, 1, findings("b"))
	require.Equal(t, 1, findings("ba"))
	require.Equal(t, 2, reseal("ba"))
	require.Equal(t, both, opened("b"))
	require.Zero(t, findings("b"))
}

func TestSecret_OpensOnlyAsItWasSealed(t *testing.T) {
	keys := keyringOf(t, "a")
	s := workflows.Secret{Workflow: uuid.New(), Name: "KEY", Origin: "https://ci.example", Value: []byte("hunter2")}
	s.Value = s.Seal(keys)
	personsKey, err := keys.Seal("nsec", "key", s.Workflow.String(), s.Name, s.Origin)
	require.NoError(t, err)
	for name, change := range map[string]func(*workflows.Secret){
		"workflow": func(s *workflows.Secret) { s.Workflow = uuid.New() },
		"name":     func(s *workflows.Secret) { s.Name = "OTHER" },
		"origin":   func(s *workflows.Secret) { s.Origin = "https://other.example" },
		"purpose":  func(s *workflows.Secret) { s.Value = append([]byte("\xffsealed:"), personsKey...) },
	} {
		changed := s
		change(&changed)
		_, err := changed.Open(keys)
		require.ErrorIs(t, err, escrow.ErrSealed, name)
	}
}
