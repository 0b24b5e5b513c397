package admin_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/relaykey"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// register calls fn with a connection that has ingest's role.
func register(t *testing.T, f *storetest.Fixture, fn func(context.Context, *pgx.Conn) error) error {
	t.Helper()
	return f.Events.WithConn(t.Context(), func(conn *pgx.Conn) error { return fn(t.Context(), conn) })
}

// restart makes f sign with the named key and registers that key.
func restart(t *testing.T, f *storetest.Fixture, name, previous string) *relaykey.Store {
	t.Helper()
	key := nostrtest.Key(name)
	f.Configure(func(c *storetest.Config) { c.Events.Key = key })
	s := relaykey.New(f.Events, key, nostrtest.PubKey(previous))
	require.NoError(t, register(t, f, s.Register))
	return s
}

// state returns the kind, channel and tags of each state event signed by the named key.
func state(t *testing.T, f *storetest.Fixture, name string) []string {
	t.Helper()
	rows, err := f.Admin.Query(t.Context(), `
SELECT concat_ws(' ', kind, channel_id, ingest.unpack(body)::json->'tags') FROM ingest.events
WHERE pubkey = $1 AND kind BETWEEN 10000 AND 39999 ORDER BY 1`, storetest.Key(name))
	require.NoError(t, err)
	list, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return list
}

func resign(t *testing.T, s *relaykey.Store) (found int, finished bool) {
	t.Helper()
	found, finished, err := s.Resign(t.Context(), 100)
	require.NoError(t, err)
	return found, finished
}

func TestRegister_RefusesOtherKeys(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	keyless := relaykey.New(f.Events, nil, nostr.PubKey{})
	require.NoError(t, register(t, f, keyless.Register))
	for _, step := range []struct{ key, previous, current string }{
		{"a", "none", "a"},
		{"b", "none", "a"},
		{"b", "c", "a"},
		{"b", "a", "b"},
		{"a", "b", "b"}, // a retired key cannot return
		{"b", "a", "b"},
	} {
		err := register(t, f, relaykey.New(f.Events, nostrtest.Key(step.key), nostrtest.PubKey(step.previous)).Register)
		if step.key == step.current {
			require.NoError(t, err, step)
		} else {
			require.ErrorIs(t, err, keystate.ErrNotCurrent, step)
			require.ErrorContains(t, err, "previous-relay-pubkey="+nostrtest.PubKey(step.current).String(), step)
		}
	}
	require.ErrorIs(t, register(t, f, keyless.Register), keystate.ErrNotCurrent)
}

func TestKeyring_EncryptsOnlyWithTheCurrentSecret(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	start := func(lostID string, names ...string) (*escrow.Keyring, error) {
		var secrets []string
		for _, name := range names {
			secrets = append(secrets, nostrtest.Key(name).Hex())
		}
		k, err := escrow.NewKeyring(strings.Join(secrets, ","))
		require.NoError(t, err)
		checked := k.Check(t.Context(), f.Admin, lostID, account.SecretIDs)
		err = register(t, f, func(ctx context.Context, conn *pgx.Conn) error { return k.Register(ctx, conn, lostID) })
		require.Equal(t, err == nil, checked == nil, "Check and Register disagree on %s", names)
		return k, err
	}
	for _, names := range [][]string{{}, {"old"}, {"old", "new"}, {"new", "old"}} {
		_, err := start("", names...)
		require.NoError(t, err, names)
	}
	for _, names := range [][]string{{}, {"old"}, {"other"}, {"other", "old"}} {
		_, err := start("", names...)
		require.ErrorIs(t, err, keystate.ErrNotCurrent, names)
	}

	rolledBack, err := start("", "old", "new")
	require.NoError(t, err)
	sealed, err := rolledBack.Seal("text")
	require.NoError(t, err)
	current, err := start("", "new")
	require.NoError(t, err)
	_, err = current.Open(sealed)
	require.NoError(t, err)
	require.Equal(t, rolledBack.IDs()[:1], rolledBack.PreviousIDs())

	_, err = start(current.HexIDs()[0], "other")
	require.NoError(t, err, "a lost secret can be replaced")
}

func TestKeyring_ComparesTheFirstSecretWithStoredValues(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	k, err := escrow.NewKeyring(nostrtest.Key("stale").Hex())
	require.NoError(t, err)
	check := func(lostID, used string) error {
		return k.Check(t.Context(), f.Admin, lostID, func(context.Context, stmt.DB) ([]string, error) {
			return []string{used}, nil
		})
	}
	require.ErrorIs(t, check("", "0a0b0c0d"), keystate.ErrNotCurrent)
	require.NoError(t, check("0a0b0c0d", "0a0b0c0d"))
	require.NoError(t, check("", k.HexIDs()[0]))
}

func TestResign_ReplacesState(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	old := restart(t, f, "old", "none")
	f.CreateChannel("hive")
	f.PutMember(f.Community, "alice", policy.RoleMember)
	want := state(t, f, "old")
	require.Len(t, want, 9)
	f.CreateChannel("deleted")
	f.MustAccept(f.ValidatedEvent("owner", nostrtest.Kind(nostr.KindDeleteChannel), nostrtest.Channel("deleted")))
	f.EmptyTrash()
	f.MustAccept(f.ValidatedEvent("old", nostrtest.Kind(10002))) // published by the holder of the leaked key

	current := restart(t, f, "new", "old")
	found, _ := resign(t, old)
	require.Zero(t, found)
	resign(t, current)
	require.Equal(t, want, state(t, f, "new"))
	require.Equal(t, []string{"10002 []"}, state(t, f, "old"))
	found, finished := resign(t, current)
	require.Zero(t, found)
	require.False(t, finished, "the old key may still be in use")
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.relay_keys SET active_until = active_until - interval '1 hour'`)
	require.NoError(t, err)
	_, finished = resign(t, current)
	require.True(t, finished)

	// A restore brings back state that the old key has signed.
	f.Configure(func(c *storetest.Config) { c.Events.Key = nostrtest.Key("old") })
	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.relay_keys SET active_until = now() WHERE state = 'retired'`)
	require.NoError(t, err)
	f.PutMember(f.Community, "bob", policy.RoleMember)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 13534`))
	resign(t, current)
	require.Len(t, state(t, f, "old"), 1)
	require.Contains(t, state(t, f, "new")[0], nostrtest.PubKey("bob").String())
}
