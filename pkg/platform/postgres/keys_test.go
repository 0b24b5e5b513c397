package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestKeys_RoundTrip(t *testing.T) {
	t.Parallel()
	type values struct {
		key         nostr.PubKey
		ids         []nostr.ID
		optional    *nostr.PubKey
		sparse      []*nostr.ID
		communities []tenant.ID
	}
	want := values{nostr.PubKey{1}, []nostr.ID{{2}, {}}, nil, []*nostr.ID{nil, {3}}, []tenant.ID{4, 5}}
	var got values
	require.NoError(t, pgtest.New(t).QueryRow(t.Context(),
		`SELECT $1::bytea, $2::bytea[], $3::bytea, $4::bytea[], $5::bigint[]`,
		want.key, want.ids, want.optional, want.sparse, want.communities,
	).Scan(&got.key, &got.ids, &got.optional, &got.sparse, &got.communities))
	require.Equal(t, want, got)
}

func TestKeys_ScanOnlyNullOr32Bytes(t *testing.T) {
	t.Parallel()
	pool := pgtest.New(t)
	key := nostr.PubKey{1}
	require.NoError(t, pool.QueryRow(t.Context(), `SELECT NULL::bytea`).Scan(&key))
	require.True(t, key.IsZero())
	require.ErrorContains(t, pool.QueryRow(t.Context(), `SELECT 'ab'::bytea`).Scan(&key), "has 2 bytes")
}
