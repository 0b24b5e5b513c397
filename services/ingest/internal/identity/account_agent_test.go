package identity_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestAgentKey_SurvivesRotationAndIsNotEscrowed(t *testing.T) {
	f := storetest.New(t)
	ctx := t.Context()
	under := func(secrets ...string) *account.Store {
		keyring, err := escrow.NewKeyring(strings.Join(secrets, ","))
		require.NoError(t, err)
		return account.New(f.Events, keyring)
	}
	previous := strings.Repeat("p", 32)
	current := strings.Repeat("c", 32)
	key := nostrtest.Key("agent")
	require.NoError(t, f.Events.Precheck(ctx, f.Community, nostr.PubKey{}, func(r txn.Reader) error {
		sealed, err := under(previous).SealAgentKey(ctx, r, key)
		require.NoError(t, err)
		_, err = r.Conn.Exec(ctx, `
INSERT INTO ingest.hosted_agents (community_id, pubkey, sealed_key, name, anyone, prompters, daily_tokens, profile_at)
VALUES ($1, $2, $3, 'Helper', false, '{}', 0, 0)`, f.Community, storetest.Key("agent"), sealed)
		return err
	}))
	inUse, _, err := under(current, previous).SecretsInUse(ctx)
	require.NoError(t, err)
	require.True(t, inUse)
	changed, err := under(current, previous).Reseal(ctx, 10)
	require.NoError(t, err)
	require.Equal(t, 1, changed)

	require.NoError(t, f.Events.Precheck(ctx, f.Community, nostr.PubKey{}, func(r txn.Reader) error {
		opened, err := under(current).AgentKey(ctx, r, key.PubKey())
		require.NoError(t, err)
		require.Equal(t, key.Hex(), opened.Hex())
		escrowed, err := under(current).EscrowedKey(ctx, r, key.PubKey())
		require.Nil(t, escrowed)
		return err
	}))
}
