package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestSession_RefusesWhatATransactionPoolerWouldLose(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t) + "&pool_mode=transaction"
	_, err := postgres.Session{HoldsLocks: true}.Config(url)
	require.ErrorIs(t, err, postgres.ErrPooled)
	require.ErrorContains(t, pool(t, url, "apiary_media").Ping(t.Context()), "each service needs its own login")
}
