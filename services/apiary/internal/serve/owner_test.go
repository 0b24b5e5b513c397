package serve

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// foreignDir returns a directory that belongs to another user.
func foreignDir(t *testing.T) string {
	t.Helper()
	if os.Geteuid() != 0 {
		return "/"
	}
	dir := t.TempDir()
	require.NoError(t, os.Chown(dir, 1, 1))
	return dir
}

func TestCreateControlDir_RefusesAnotherUsersDirectory(t *testing.T) {
	_, err := createControlDir(filepath.Join(foreignDir(t), "ingest.sock"))
	require.ErrorContains(t, err, "belongs to another user")
}

func TestReadStorage_TrustsOnlyTheServersUser(t *testing.T) {
	data := filepath.Join(t.TempDir(), strings.Repeat("x", 120)) // too long to hold the socket
	require.NoError(t, os.Mkdir(data, 0o700))
	socket, err := ControlSocket(data, Ingest)
	require.NoError(t, err)
	_, err = createControlDir(socket)
	require.NoError(t, err)
	defer os.Remove(filepath.Dir(socket))
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", storageSocket(socket))
	require.NoError(t, err)
	defer listener.Close()

	_, err = ReadStorage(t.Context(), data)
	require.ErrorContains(t, err, "different owners", "no server has run")
	require.NoError(t, os.Symlink(foreignDir(t), filepath.Join(data, "lock")))
	_, err = ReadStorage(t.Context(), data)
	require.ErrorContains(t, err, "different owners")
}

func TestFitPools_RequiresEnoughConnections(t *testing.T) {
	url := pgtest.Empty(t)
	conn := connect(t, url)
	_, err := conn.Exec(t.Context(), `ALTER DATABASE `+conn.Config().Database+` CONNECTION LIMIT 3`)
	require.NoError(t, err)
	p := &process{env: &boot.Process{Log: slog.New(slog.DiscardHandler)}}
	p.cfg.Postgres.MaxConns = 10
	require.ErrorContains(t, p.fitPools(t.Context(), config.NewSecret(url)), "the database allows 3 connections")
}
