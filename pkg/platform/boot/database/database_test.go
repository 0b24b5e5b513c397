package database

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestPing_ReportsRecentStorageError(t *testing.T) {
	c := Connector(config.MustDefault(postgres.Config{URL: config.NewSecret(pgtest.URL(t))}))
	pool, err := c.Open(t.Context(), boot.Database{Role: "apiary_ingest"}, rpc.Deps{})
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, pool.Ping(t.Context()))
	_, err = pool.(*checkedPool).Exec(t.Context(), `DO $$ BEGIN RAISE disk_full; END $$`)
	require.Error(t, err)
	require.ErrorContains(t, pool.Ping(t.Context()), "disk_full")
}
