package download

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

const program = "#!/bin/sh\n"

// publish serves an archive that contains one executable file.
func publish(t *testing.T, file string) Archive {
	t.Helper()
	var data bytes.Buffer
	compressed := gzip.NewWriter(&data)
	archive := tar.NewWriter(compressed)
	require.NoError(t, archive.WriteHeader(&tar.Header{Name: file, Mode: 0o755, Size: int64(len(program))}))
	_, err := io.WriteString(archive, program)
	require.NoError(t, err)
	require.NoError(t, archive.Close())
	require.NoError(t, compressed.Close())
	mux := http.NewServeMux()
	mux.HandleFunc("/tool.tar.gz", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(data.Bytes()) })
	mux.HandleFunc("/other.tar.gz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/cut.tar.gz", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "9") })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	sum := sha256.Sum256(data.Bytes())
	return Archive{
		Name: "tool-1", Origin: server.URL, MirrorVariable: "APIARY_TEST_MIRROR", Path: "tool.tar.gz",
		SHA256: hex.EncodeToString(sum[:]),
	}
}

func TestInstall_AllowsConcurrentCalls(t *testing.T) {
	t.Parallel()
	archive := publish(t, "bin/tool")
	dir := filepath.Join(t.TempDir(), "tool")
	var installs errgroup.Group
	for range 4 {
		installs.Go(func() error { return archive.installAt(t.Context(), dir, io.Discard) })
	}
	require.NoError(t, installs.Wait())
	info, err := os.Stat(filepath.Join(dir, "bin", "tool"))
	require.NoError(t, err)
	require.NotZero(t, info.Mode()&0o100)
}

func TestInstall_UsesCacheWithoutNetwork(t *testing.T) {
	t.Parallel()
	archive := publish(t, "tool")
	dir := filepath.Join(t.TempDir(), "tool")
	require.NoError(t, archive.installAt(t.Context(), dir, io.Discard))
	archive.Origin = ""
	require.NoError(t, archive.installAt(t.Context(), dir, io.Discard))
}

func TestInstall_RepairsADamagedCache(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(dir, tool string) error{
		"emptied":          func(dir, _ string) error { return errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)) },
		"file deleted":     func(_, tool string) error { return os.Remove(tool) },
		"file truncated":   func(_, tool string) error { return os.Truncate(tool, 1) },
		"not executable":   func(_, tool string) error { return os.Chmod(tool, 0o644) },
		"manifest emptied": func(dir, _ string) error { return os.Truncate(filepath.Join(dir, manifestName), 0) },
		"now a file": func(dir, _ string) error {
			return errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o644))
		},
	} {
		archive := publish(t, "bin/tool")
		dir := filepath.Join(t.TempDir(), "tool")
		tool := filepath.Join(dir, "bin", "tool")
		require.NoError(t, archive.installAt(t.Context(), dir, io.Discard))
		require.NoError(t, damage(dir, tool))

		require.NoError(t, archive.installAt(t.Context(), dir, io.Discard), name)
		info, err := os.Stat(tool)
		require.NoError(t, err, name)
		require.Equal(t, entry{Size: int64(len(program)), Executable: true}, entryOf(info), name)
	}
}

func TestInstall_UsesMirror(t *testing.T) {
	archive := publish(t, "tool")
	t.Setenv(archive.MirrorVariable, archive.Origin+"/")
	archive.Origin = ""
	require.NoError(t, archive.installAt(t.Context(), filepath.Join(t.TempDir(), "tool"), io.Discard))
}

func TestInstall_LeavesNothingAfterFailure(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"missing.tar.gz": "404 Not Found; try again, or set APIARY_TEST_MIRROR",
		"cut.tar.gz":     "unexpected EOF",
		"other.tar.gz":   "the checksum is",
		"tool.tar.gz":    "escapes",
	} {
		archive := publish(t, "../outside")
		archive.Path = path
		cache := t.TempDir()
		require.ErrorContains(t, archive.installAt(t.Context(), filepath.Join(cache, "tool"), io.Discard), want)
		left, err := os.ReadDir(cache)
		require.NoError(t, err)
		require.Empty(t, left, path)
	}
}

func TestInstall_ChecksTheCacheBeforeItDownloads(t *testing.T) {
	t.Parallel()
	var progress bytes.Buffer
	err := publish(t, "tool").installAt(t.Context(), filepath.Join(os.DevNull, "tool"), &progress)
	require.ErrorContains(t, err, "not a directory; set XDG_CACHE_HOME")
	require.Empty(t, progress.String())
}

func TestExtract_FollowsNoLinkOutOfTheDirectory(t *testing.T) {
	writeThrough := func(target string) error {
		var data bytes.Buffer
		archive := tar.NewWriter(&data)
		require.NoError(t, archive.WriteHeader(&tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: target}))
		require.NoError(t, archive.WriteHeader(&tar.Header{Name: "link", Mode: 0o600}))
		require.NoError(t, archive.Close())
		return extract(tar.NewReader(&data), t.TempDir())
	}
	require.NoError(t, writeThrough("file"))
	require.ErrorContains(t, writeThrough("../file"), "escapes")
}

func TestExtract_CreatesNoDevice(t *testing.T) {
	var data bytes.Buffer
	archive := tar.NewWriter(&data)
	require.NoError(t, archive.WriteHeader(&tar.Header{Name: "disk", Typeflag: tar.TypeBlock}))
	require.NoError(t, archive.Close())
	require.ErrorContains(t, extract(tar.NewReader(&data), t.TempDir()), "unsupported type")
}
