package apiary_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/apiary"
)

// Clients verify relay-signed events against the advertised key.
func TestConfig_RelayPubkeyMustMatchKey(t *testing.T) {
	secret, pubkey := config.NewSecret(nostrtest.Key("relay").Hex()+"\n"), nostrtest.PubKey("relay").String()
	for _, c := range []struct {
		name   string
		secret config.Secret
		pubkey string
		ok     bool
	}{
		{"neither", config.Secret{}, "", true},
		{"both", secret, pubkey, true},
		{"mismatch", secret, nostrtest.PubKey("other").String(), false},
		{"secret key only", secret, "", true},
		{"public key only", config.Secret{}, pubkey, false},
	} {
		cfg := apiary.DefaultConfig()
		cfg.Ingest.RelayKey, cfg.Gateway.RelayPubkey = c.secret, c.pubkey
		err := cfg.Validate()
		require.Equal(t, c.ok, err == nil, c.name)
		if c.name == "mismatch" {
			require.ErrorContains(t, err, pubkey, "the error must include the expected key")
		}
	}
}

func TestServices_StartAfterPeersAndUseOwnRole(t *testing.T) {
	started := []string{}
	for _, d := range apiary.Services(&apiary.Config{}) {
		require.Subset(t, started, d.Peers, d.Name)
		require.Contains(t, []string{"", "apiary_" + d.Name}, d.Database.Role)
		started = append(started, d.Name)
	}
	require.Len(t, started, 7)
}
