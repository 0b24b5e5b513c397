package backup

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest"
)

// sealWith encrypts the workflows' secrets that the escrow secret of from opens, with that of to. Without to, it
// decrypts them.
func (r testRelay) sealWith(from, to string) {
	current := ""
	secrets := keysOf(from)[EscrowKey]
	if to != "" {
		ids, err := ingest.EscrowIDs(keysOf(to)[EscrowKey])
		require.NoError(r.t, err)
		current = ids[0]
		secrets += "," + keysOf(to)[EscrowKey]
	}
	community := tenant.ID(r.number(`min(community_id) FROM workflow.definitions`))
	_, err := ingest.AdoptWorkflowSecrets(r.t.Context(), r.DB, community, current, secrets)
	require.NoError(r.t, err)
}

func (r testRelay) secretsInClear() int {
	return r.number(`count(*) FROM workflow.stored_secrets WHERE value IN ('hunter2', sha256('signing'))`)
}

func TestRestore_KeepsWorkflowSecretsUsable(t *testing.T) {
	var inClear, sealed, withoutKeys bytes.Buffer
	t.Run("source", func(t *testing.T) { // has its own database
		source := newRelay(t, pgtest.URL(t))
		source.rotateTo("source")
		source.exec(`
INSERT INTO ingest.communities (name) VALUES ('one');
INSERT INTO ingest.community_hosts VALUES ('one.example', 1, true);
INSERT INTO workflow.definitions (key, community_id, id, channel_id, owner, version, trigger_type, signing_key)
VALUES (gen_random_uuid(), 1, gen_random_uuid(), 1, sha256('ann'), sha256('v'), 'manual', sha256('signing'));
INSERT INTO workflow.secrets SELECT key, 'KEY', 'https://ci.example', 'hunter2' FROM workflow.definitions`)
		require.NoError(t, source.backupWith(&inClear, keysOf("source")))
		source.sealWith("source", "source")
		require.Zero(t, source.secretsInClear())
		require.NoError(t, source.backupWith(&sealed, keysOf("source")))
		require.NoError(t, source.backupWith(&withoutKeys, nil))
	})
	for name, tt := range map[string]struct {
		archive *bytes.Buffer
		// history lists the target's keys, and given is the one that the command has. opens decrypts the result.
		history      []string
		given, opens string
	}{
		"into a new relay":           {&sealed, nil, "unused", "source"},
		"into another installation":  {&sealed, []string{"other"}, "other", "other"},
		"after a rotation":           {&sealed, []string{"source", "next"}, "next", "next"},
		"without the relay's secret": {&sealed, []string{"other"}, "", ""},
		"from an older release":      {&inClear, []string{"other"}, "other", "other"},
		"without the archive's keys": {&withoutKeys, []string{"other"}, "other", "source"},
	} {
		t.Run(name, func(t *testing.T) {
			target := newRelay(t, pgtest.URL(t))
			target.rotateTo(tt.history...)
			require.NoError(t, target.restore(tt.archive.Bytes(), func(a *Archive) {
				if tt.given != "" {
					a.OwnEscrowSecret = keysOf(tt.given)[EscrowKey]
				}
			}))
			if tt.opens != "" {
				require.Zero(t, target.secretsInClear())
				target.sealWith(tt.opens, "")
			}
			require.Equal(t, 2, target.secretsInClear())
		})
	}
}
