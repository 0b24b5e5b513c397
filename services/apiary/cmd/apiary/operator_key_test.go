//go:build integration

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestServe_RemovesAReplacedOperatorKey(t *testing.T) {
	t.Parallel()
	dir := home(t)
	database := pgtest.URL(t)
	run := func(args ...string) string {
		stdout, stderr, code := apiary(t, dir, args...)
		require.Zero(t, code, stderr)
		return stdout
	}
	keyOf := func(file string) string { return strings.Fields(run("client", "keygen", "--key", file))[0] }
	members := func() string { return run("community", "members", "localhost", "--data", "data") }
	restart := func(s *server, from, to string) *server {
		require.NoError(t, s.cmd.Process.Signal(os.Interrupt)) // stop would object to the test database's warnings
		s.output.Wait()
		require.NoError(t, s.cmd.Wait())
		require.NoError(t, os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)))
		return serve(t, dir, "--postgres.url", database)
	}
	const file = "data/operator.key"

	s := serve(t, dir, "--postgres.url", database)
	first := keyOf(file)
	ada := keyOf("ada.key")
	run("community", "member-add", "localhost", ada, "--role", "owner", "--data", "data")
	run("client", "channel", "create", "vault", "--private", "--key", file, "--relay", s.url)

	s = restart(s, file, "first.key")
	require.NotContains(t, members(), first)
	require.Regexp(t, keyOf(file)+` +owner`, members())
	require.Regexp(t, ada+` +owner`, members())
	require.Contains(t, s.banner, "Removed the earlier key "+first)
	require.NotContains(t, run("client", "channel", "list", "--key", "first.key", "--relay", s.url), "vault")

	// A stale copy of the file neither brings the key back nor locks the operator out.
	second := keyOf(file)
	s = restart(s, "first.key", file)
	third := keyOf(file)
	require.NotEqual(t, first, third)
	require.Equal(t, first, keyOf("data/operator.key."+first[:8]))
	require.NotContains(t, members(), first)
	require.NotContains(t, members(), second)
	require.Regexp(t, third+` +owner`, members())
	run("client", "send", "vault", "still here", "--key", file, "--relay", s.url)

	// A key that the relay has never had is replaced in the same way.
	s = restart(s, "ada.key", file)
	require.NotEqual(t, ada, keyOf(file))
	last := keyOf(file)

	// An older version kept no record, so the relay can only point to the key.
	execSQL(t, database, `UPDATE ingest.communities SET operator_key = NULL`,
		`UPDATE ingest.community_members m SET added_at = c.created_at FROM ingest.communities c
		WHERE m.pubkey = '\x`+last+`'`)
	s = restart(s, file, "last.key")
	require.Contains(t, s.banner, "community offboard localhost "+last)
}
