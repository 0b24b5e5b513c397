//go:build integration

package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// manageTokens creates, lists and revokes an API token.
func manageTokens(t *testing.T, dir, url string) {
	t.Helper()
	run := func(args string) string {
		stdout, stderr, code := apiary(t, dir, strings.Fields("client token "+args+" --relay "+url)...)
		require.Zero(t, code, stderr)
		return stdout
	}
	_, stderr, code := apiary(t, dir, "client", "channel", "create", "General", "--id", "general", "--relay", url)
	require.Zero(t, code, stderr)
	require.Regexp(t, `^apiary_\w+\n$`, run("create digest --scope messages:read --channel general --expires 7d"))
	_, row, _ := strings.Cut(run("list"), "\n")
	require.Regexp(t, `^\w{16} +digest +messages:read +General +\S+ +never`, row)
	run("revoke " + strings.Fields(row)[0])
	require.Empty(t, run("list --json"))
}
