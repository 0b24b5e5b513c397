//go:build integration

package main

import (
	"archive/zip"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// bundle runs support-bundle and returns the contents of the archive's files by base name.
func bundle(t *testing.T, dir, name string) map[string]string {
	t.Helper()
	_, stderr, code := apiary(t, dir, "support-bundle", "--data", "data", name)
	require.Zero(t, code, stderr)
	archive, err := zip.OpenReader(filepath.Join(dir, name))
	require.NoError(t, err)
	defer archive.Close()
	files := map[string]string{}
	for _, f := range archive.File {
		content, err := fs.ReadFile(archive, f.Name)
		require.NoError(t, err)
		files[path.Base(f.Name)] = string(content)
	}
	return files
}

func TestSupportBundle_HasNoSecretsOrMessages(t *testing.T) {
	const secret = "hunter2"
	dir := home(t)
	s := serve(t, dir, "--log.level=error", "--max-limit=777",
		"--postgres.url="+pgtest.URL(t)+"&sslpassword="+secret,
		"--media.s3.bucket=files", "--media.s3.endpoint=http://127.0.0.1:1?token="+secret,
		"--media.s3.access-key="+secret, "--media.s3.secret-key="+secret)
	for _, args := range [][]string{
		{"publish", "the password is " + secret}, {"channel", "create", secret}, {"send", secret, secret}, {"search", secret},
	} {
		_, stderr, code := apiary(t, dir, slices.Concat([]string{"client"}, args, []string{"--relay", s.url})...)
		require.Zero(t, code, stderr)
	}
	forbidden := []string{secret}
	require.NoError(t, filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(name, "key") {
			var key []byte
			key, err = os.ReadFile(name)
			forbidden = append(forbidden, strings.TrimSpace(string(key)))
		}
		return err
	}))
	require.GreaterOrEqual(t, len(forbidden), 4, "the relay, audit and operator keys")

	files := bundle(t, dir, "running.zip")
	want := map[string]string{
		"version.txt": "apiary", "doctor.json": "postgres-settings", "status.json": "777", "metrics.txt": "apiary_ingest_",
		"goroutines.txt": "services/gateway", "heap.txt": "heap profile",
	}
	require.Len(t, files, len(want), "check that a new file cannot hold a secret; errors: %s", files["errors.txt"])
	for name, text := range files {
		require.Contains(t, text, want[name], name)
		for _, value := range forbidden {
			require.NotContains(t, text, value, name)
		}
	}
	require.Contains(t, files["status.json"], `"http://127.0.0.1:1?redacted"`)

	_, stderr, code := apiary(t, dir, "support-bundle", "--data", "data", "running.zip")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "file exists")
	s.kill()
	require.Contains(t, bundle(t, dir, "crashed.zip")["errors.txt"], "no server is running")
}
