package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/download"
)

// The version that Start downloads. Existing data directories depend on pinnedMajor, so a newer
// major version must be added beside it.
const (
	pinnedMajor   = 17
	pinnedVersion = "17.11.0"
)

var pinnedChecksums = map[string]string{
	"darwin-amd64": "d464ff178e9860ba204662ac23fa547504b7fd392392ff2fb92e3fd73b5bdb64",
	"darwin-arm64": "a1c2786acb0c398f9b2d76806fc52f5dc8b222cbc8e9383a9b9702084daaf3a5",
	"linux-amd64":  "0dd7b72b6f335b8ecfb355fa24c5781e8a93edd09880bb77eb52ebbf29b3e96d",
	"linux-arm64":  "8b042e0ea418b1927d95399207950da0734d27fe01e29503ade3bdc464ad4c2b",
}

// pinned returns the build from github.com/zonkyio/embedded-postgres-binaries. It contains the
// server, but no client programs such as psql, pg_dump and pg_basebackup.
func pinned() download.Archive {
	artifact := "embedded-postgres-binaries-" + strings.Replace(download.Platform, "arm64", "arm64v8", 1)
	return download.Archive{
		Name:           "postgres-" + pinnedVersion,
		Origin:         "https://repo.maven.apache.org/maven2",
		MirrorVariable: "APIARY_TOOL_MAVEN_MIRROR",
		Path:           fmt.Sprintf("io/zonky/test/postgres/%[1]s/%[2]s/%[1]s-%[2]s.jar", artifact, pinnedVersion),
		SHA256:         pinnedChecksums[download.Platform],
	}
}

// findOrDownload returns the installation for a data directory of the given major version, which
// is 0 if there is no data yet.
func findOrDownload(ctx context.Context, dataMajor int, dataDir string) (Binaries, error) {
	installed, err := Find(ctx)
	if err != nil && !errors.Is(err, ErrNoBinaries) {
		return Binaries{}, err
	}
	if ctx.Err() != nil { // Find cannot check versions after cancellation
		return Binaries{}, context.Cause(ctx)
	}
	if !needsPinned(installed, dataMajor) {
		return choose(installed, dataMajor, dataDir)
	}
	dir, err := pinned().Install(ctx, os.Stderr)
	if err != nil {
		return Binaries{}, fmt.Errorf("%w\nYou can also install PostgreSQL %d.\n%s", err, pinnedMajor, installHelp)
	}
	return checkPinned(ctx, filepath.Join(dir, "bin"))
}

// checkPinned runs the downloaded build in dir, and explains why it cannot.
func checkPinned(ctx context.Context, dir string) (Binaries, error) {
	bin := Binaries{Dir: dir, Major: pinnedMajor}
	_, err := majorVersion(ctx, bin.Command("postgres"))
	if err == nil {
		return bin, nil
	}
	remedy := "Install"
	if errors.Is(err, fs.ErrPermission) {
		remedy = "Its file system may be mounted noexec. Move the cache with XDG_CACHE_HOME, or install"
	}
	return Binaries{}, fmt.Errorf("run the downloaded PostgreSQL: %w%s PostgreSQL %d.\n%s",
		err, remedy, pinnedMajor, installHelp)
}

// needsPinned reports whether the pinned build is the only build that can run the data directory.
func needsPinned(installed []Binaries, dataMajor int) bool {
	if dataMajor == 0 {
		return len(installed) == 0
	}
	matches := func(b Binaries) bool { return b.Major == dataMajor }
	return dataMajor == pinnedMajor && !slices.ContainsFunc(installed, matches)
}
