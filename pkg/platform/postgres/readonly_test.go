package postgres_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestNewPool_ReplacesReadOnlySessions(t *testing.T) {
	t.Parallel()
	admin, err := pgtest.New(t).Acquire(t.Context())
	require.NoError(t, err)
	defer admin.Release()
	alter := `ALTER DATABASE ` + pgx.Identifier{admin.Conn().Config().Database}.Sanitize()
	_, err = admin.Exec(t.Context(), alter+` SET default_transaction_read_only = on`)
	require.NoError(t, err)
	cfg := pgtest.Config(t)
	cfg.MaxConns = 1 // an additional connection would be writable anyway
	p, err := postgres.NewPool(t.Context(), cfg, postgres.PoolOptions{})
	require.NoError(t, err)
	defer p.Close()
	write := func() error {
		_, err := p.Exec(t.Context(), `DELETE FROM ingest.invites`)
		return err
	}
	refusal := write()
	require.ErrorContains(t, refusal, "read-only")

	_, err = admin.Exec(t.Context(), alter+` RESET default_transaction_read_only`)
	require.NoError(t, err)
	require.Eventually(t, func() bool { return write() == nil }, 20*time.Second, 100*time.Millisecond)
	require.True(t, postgres.IsUnavailable(refusal))
}
