package admin_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/relaykey"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// restart makes f sign with the named key and registers that key.
func restart(t *testing.T, f *storetest.Fixture, name, previous string) *relaykey.Store {
	t.Helper()
	key := nostrtest.Key(name)
	f.Configure(func(c *storetest.Config) { c.Events.Key = key })
	s := relaykey.New(f.Events, key, nostrtest.PubKey(previous))
	require.NoError(t, s.Register(t.Context()))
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

func TestRegister_DetectsMismatch(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	keyless := relaykey.New(f.Events, nil, nostr.PubKey{})
	require.NoError(t, keyless.Register(t.Context()))
	require.NoError(t, keyless.Check(t.Context()))
	for _, step := range []struct{ key, previous, current string }{
		{"a", "none", "a"},
		{"b", "none", "a"},
		{"b", "c", "a"},
		{"b", "a", "b"},
		{"a", "b", "b"}, // a retired key cannot return
		{"b", "a", "b"},
	} {
		err := restart(t, f, step.key, step.previous).Check(t.Context())
		if step.key == step.current {
			require.NoError(t, err, step)
		} else {
			require.ErrorContains(t, err, nostrtest.PubKey(step.current).String(), step)
		}
	}
	require.NoError(t, keyless.Register(t.Context()))
	require.Error(t, keyless.Check(t.Context()))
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

	// A replica with the old key returns and changes the member list.
	restart(t, f, "old", "none")
	f.PutMember(f.Community, "bob", policy.RoleMember)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 13534`))
	resign(t, current)
	require.Len(t, state(t, f, "old"), 1)
	require.Contains(t, state(t, f, "new")[0], nostrtest.PubKey("bob").String())
}
