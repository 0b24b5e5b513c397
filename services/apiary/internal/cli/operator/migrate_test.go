package operator

import (
	"io"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

func TestMigrateUp_RefusesAnOwnerWhoCanEnterAnotherInstallation(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	first := pgtest.StartServer(t, local.Config{Throwaway: true})
	env := command.Env{Out: io.Discard, Err: io.Discard}
	require.NoError(t, MigrateUp(t.Context(), first, 0, env))
	admin, err := pgx.Connect(t.Context(), first)
	require.NoError(t, err)
	defer admin.Close(t.Context())
	for _, statement := range []string{`CREATE USER staging IN ROLE apiary_ingest`, `CREATE DATABASE copy OWNER staging`} {
		_, err := admin.Exec(t.Context(), statement)
		require.NoError(t, err)
	}

	err = MigrateUp(t.Context(), strings.Replace(first, "/apiary?", "/copy?", 1)+"&user=staging", 0, env)
	require.ErrorContains(t, err, "staging can enter the databases of several installations: apiary with CONNECT")
	require.ErrorContains(t, err, "Share a server")
	require.Equal(t, command.Rejected, command.CodeOf(err))
}

func TestSetServiceEnabled_RegistersAServiceAsTheSchemaDid(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	env := command.Env{Out: io.Discard, Err: io.Discard}
	registered := func() (rows string) {
		require.NoError(t, db.QueryRow(t.Context(), `
SELECT string_agg(concat(k, c.seq), ' ' ORDER BY k.name)
FROM commitlog.consumers k LEFT JOIN commitlog.cursors c ON c.consumer = k.name`).Scan(&rows))
		return rows
	}
	_, err := db.Exec(t.Context(), `INSERT INTO ingest.communities (name) VALUES ('one');
UPDATE commitlog.heads SET seq = 7; UPDATE commitlog.cursors SET seq = 7`)
	require.NoError(t, err)
	want := registered()
	for _, service := range []string{"audit", "workflow", "media"} {
		require.NoError(t, SetServiceEnabled(t.Context(), pgtest.URL(t), service, false, env))
		require.NotContains(t, registered(), service)
		for range 2 {
			require.NoError(t, SetServiceEnabled(t.Context(), pgtest.URL(t), service, true, env))
			require.Equal(t, want, registered(), service)
		}
	}
}
