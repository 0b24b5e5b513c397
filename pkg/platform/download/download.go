// Package download installs pinned archives of programs, such as Postgres, in the user's cache.
//
// An archive is verified before it is unpacked, and its directory appears in one rename. An
// interrupted or concurrent download therefore never leaves a partial installation. If a file goes
// missing later, for example to a cache cleaner, the next Install downloads the archive again.
package download

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

const (
	// Platform names this machine's operating system and architecture, such as "linux-amd64".
	Platform = runtime.GOOS + "-" + runtime.GOARCH

	timeout      = 30 * time.Minute
	lockInterval = 100 * time.Millisecond
	maxBytes     = 256 << 20
	progressStep = 4 << 20

	moveCache = "set XDG_CACHE_HOME to a directory that you can write to"
)

// Archive is one pinned build of a program.
type Archive struct {
	// Name identifies the program and its version, such as "postgres-17.11.0".
	Name string
	// Origin is the base URL of the publisher.
	Origin string
	// MirrorVariable names the environment variable whose value replaces Origin.
	MirrorVariable string
	// Path is relative to Origin. It names a .tar.gz file, or a .jar file that contains a .txz file.
	Path string
	// SHA256 is the file's checksum in hex. It is empty if there is no build for Platform.
	SHA256 string
}

// cacheDir returns the directory of the unpacked archive, whether or not it is installed.
func (a Archive) cacheDir() (string, error) {
	name := filepath.Join("apiary", a.Name+"-"+Platform)
	// Root runs Postgres as another user, who cannot enter root's home directory.
	if os.Geteuid() == 0 {
		return "/var/cache/" + name, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the cache directory: %w; %s", err, moveCache)
	}
	return filepath.Join(cache, name), nil
}

// Install downloads and unpacks the archive unless the cache has all of its files, and returns its
// directory. It reports the download on progress, and waits for another process's download.
func (a Archive) Install(ctx context.Context, progress io.Writer) (string, error) {
	dir, err := a.cacheDir()
	if err != nil {
		return "", err
	}
	return dir, a.installAt(ctx, dir, progress)
}

func (a Archive) installAt(ctx context.Context, dir string, progress io.Writer) error {
	if isIntact(dir) {
		return nil
	}
	if a.SHA256 == "" {
		return fmt.Errorf("download %s: there is no build for %s", a.Name, Platform)
	}
	if err := checkWritable(filepath.Dir(dir)); err != nil {
		return fmt.Errorf("create the cache for %s: %w; %s", a.Name, err, moveCache)
	}
	cache, err := lock(ctx, filepath.Dir(dir))
	if err != nil {
		return fmt.Errorf("lock the cache for %s: %w", a.Name, err)
	}
	defer cache.Close()
	if isIntact(dir) { // another process held the lock, and has installed the archive
		return nil
	}
	fmt.Fprintf(progress, "downloading %s into %s (once)\n", a.Name, dir)
	data, err := a.fetch(ctx, progress)
	if err != nil {
		return fmt.Errorf("download %s: %w; try again, or set %s to a mirror of %s",
			a.Name, err, a.MirrorVariable, a.Origin)
	}
	sum := sha256.Sum256(data)
	if hex.EncodeToString(sum[:]) != a.SHA256 {
		return fmt.Errorf("download %s: the checksum is %x instead of %s; check your proxy and %s",
			a.Name, sum, a.SHA256, a.MirrorVariable)
	}
	if err := unpack(a.Path, data, dir); err != nil {
		return fmt.Errorf("unpack %s: %w", a.Name, err)
	}
	return nil
}

// checkWritable creates dir if necessary, so that a download is not wasted.
func checkWritable(dir string) error {
	if err := os.MkdirAll(dir, dirMode); err != nil { //nolint:gosec // see dirMode
		return err
	}
	probe, err := os.MkdirTemp(dir, ".probe-")
	if err != nil {
		return err
	}
	return os.Remove(probe)
}

// lock waits for an exclusive lock on dir. Closing the file releases the lock.
func lock(ctx context.Context, dir string) (*os.File, error) {
	file, err := os.Open(dir) //nolint:gosec // the user's own cache
	if err != nil {
		return nil, err
	}
	// A file system without locks, such as NFS, gives another error. The download then runs unlocked.
	for errors.Is(syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		select {
		case <-time.After(lockInterval):
		case <-ctx.Done():
			return nil, errors.Join(context.Cause(ctx), file.Close())
		}
	}
	return file, nil
}

func (a Archive) fetch(ctx context.Context, progress io.Writer) ([]byte, error) {
	//nolint:forbidigo // like HTTPS_PROXY, the mirror also applies to tools that have no settings
	base := strings.TrimSuffix(cmp.Or(os.Getenv(a.MirrorVariable), a.Origin), "/")
	//nolint:gosec // the user chooses the mirror
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/"+a.Path, http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Close = true
	client := http.Client{Timeout: timeout}
	response, err := client.Do(request) //nolint:gosec // see above
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s", request.URL.Redacted(), response.Status)
	}
	total := ""
	if response.ContentLength > 0 {
		total = fmt.Sprintf(" of %d", response.ContentLength>>20)
	}
	var data bytes.Buffer
	for data.Len() < maxBytes {
		_, err := io.CopyN(&data, response.Body, progressStep)
		fmt.Fprintf(progress, "  %d%s MiB\n", data.Len()>>20, total)
		if errors.Is(err, io.EOF) {
			return data.Bytes(), nil
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("the file is larger than %d MiB", maxBytes>>20)
}
