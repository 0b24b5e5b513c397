package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// MinMajor is the oldest supported major version of Postgres.
const MinMajor = 15

// ErrNoBinaries is returned when no supported Postgres is installed. Its text explains how to
// install one.
var ErrNoBinaries = errors.New(
	"no PostgreSQL 15 or newer was found on the PATH, via pg_config, or in standard locations\n" + installHelp)

const installHelp = `On Debian and Ubuntu, run: apt-get install postgresql
On Fedora and RHEL, run: dnf install postgresql-server
On Alpine, run: apk add postgresql
On Arch, run: pacman -S postgresql
On macOS, run: brew install postgresql@17`

// standardDirs are glob patterns for common installation directories outside the PATH.
var standardDirs = []string{
	"/usr/lib/postgresql/*/bin",                               // Debian, Ubuntu
	"/usr/pgsql-*/bin",                                        // Fedora, RHEL (PGDG)
	"/usr/libexec/postgresql*",                                // Alpine
	"/opt/homebrew/opt/postgresql@*/bin",                      // macOS, Apple silicon
	"/usr/local/opt/postgresql@*/bin",                         // macOS, Intel
	"/home/linuxbrew/.linuxbrew/opt/postgresql@*/bin",         // Linux with Homebrew
	"/Applications/Postgres.app/Contents/Versions/[0-9]*/bin", // macOS, Postgres.app
	"/usr/local/pgsql/bin",                                    // built from source
}

// Binaries is one installation of Postgres.
type Binaries struct {
	// Dir holds postgres and initdb.
	Dir string
	// Major is the major version, such as 15.
	Major int
}

// Command returns the path of the named program, such as pg_dump.
func (b Binaries) Command(name string) string { return filepath.Join(b.Dir, name) }

// Find returns the supported installations in order of preference: the installation on the PATH,
// the installation that pg_config reports, and then the installations in standard locations, newest
// first. It returns ErrNoBinaries if there are none. It ignores the build that Start downloads,
// which has no client programs.
func Find(ctx context.Context) ([]Binaries, error) {
	var dirs []string
	if path, err := exec.LookPath("postgres"); err == nil {
		dirs = append(dirs, filepath.Dir(path))
	}
	if path, err := exec.LookPath("pg_config"); err == nil {
		//nolint:gosec // the program name is a constant
		if out, err := exec.CommandContext(ctx, path, "--bindir").Output(); err == nil {
			dirs = append(dirs, strings.TrimSpace(string(out)))
		}
	}
	return find(ctx, dirs, standardDirs)
}

// find returns the installations in dirs, in order, followed by those that match patterns, newest
// first.
func find(ctx context.Context, dirs, patterns []string) ([]Binaries, error) {
	found := usable(ctx, dirs, nil)
	var candidates []string
	for _, pattern := range patterns {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			return nil, fmt.Errorf("search for postgres in %s: %w", pattern, err)
		}
		candidates = append(candidates, matches...)
	}
	extra := usable(ctx, candidates, found)
	slices.SortStableFunc(extra, func(a, b Binaries) int { return b.Major - a.Major })
	found = append(found, extra...)
	if len(found) == 0 {
		return nil, ErrNoBinaries
	}
	return found, nil
}

// usable returns the installations in dirs that are new enough and not in known.
func usable(ctx context.Context, dirs []string, known []Binaries) []Binaries {
	var list []Binaries
	for _, dir := range dirs {
		// Resolve symlinks to find the directory that also contains initdb.
		path, err := filepath.EvalSymlinks(filepath.Join(dir, "postgres"))
		if err != nil {
			continue
		}
		dir = filepath.Dir(path)
		same := func(b Binaries) bool { return b.Dir == dir }
		if slices.ContainsFunc(known, same) || slices.ContainsFunc(list, same) {
			continue
		}
		if info, err := os.Stat(filepath.Join(dir, "initdb")); err != nil || info.Mode()&0o111 == 0 {
			continue
		}
		if major, err := majorVersion(ctx, path); err == nil && major >= MinMajor {
			list = append(list, Binaries{Dir: dir, Major: major})
		}
	}
	return list
}

// versionPattern matches "postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)", and also 17beta1.
var versionPattern = regexp.MustCompile(`\(PostgreSQL\) (\d+)`)

// majorVersion runs a postgres binary to learn its major version. An error includes the output.
func majorVersion(ctx context.Context, path string) (int, error) {
	out, err := exec.CommandContext(ctx, path, "--version").CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("%w\n%s", err, out)
	}
	match := versionPattern.FindSubmatch(out)
	if match == nil {
		return 0, fmt.Errorf("%s printed no version\n%s", path, out)
	}
	return strconv.Atoi(string(match[1]))
}

// choose returns the installation to use for a data directory of the given major version, or the
// preferred installation when there is no data yet (0).
func choose(installed []Binaries, dataMajor int, dataDir string) (Binaries, error) {
	if dataMajor == 0 {
		return installed[0], nil
	}
	for _, b := range installed {
		if b.Major == dataMajor {
			return b, nil
		}
	}
	var have []string
	for _, b := range installed {
		have = append(have, strconv.Itoa(b.Major))
	}
	return Binaries{}, fmt.Errorf("%s was created by PostgreSQL %d, but this machine has %s: install PostgreSQL "+
		"%d; services/docs/how-to/upgrade.md shows how to convert the data with pg_upgrade afterward",
		dataDir, dataMajor, cmp.Or(strings.Join(have, ", "), "none"), dataMajor)
}
