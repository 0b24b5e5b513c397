// Package buildinfo reports the version and VCS information embedded in the running binary.
package buildinfo

import (
	"runtime"
	"runtime/debug"
	"sync"
)

// version is set in release builds with
//
//	-ldflags "-X github.com/apiary-relay/apiary/pkg/platform/buildinfo.version=v1.2.3"
var version string

// Info describes a build.
type Info struct {
	// Version is the release version, falling back to the module version and then to "dev".
	Version string
	// Commit is the VCS revision, or empty if unknown.
	Commit string
	// Dirty is set if the working tree had uncommitted changes.
	Dirty bool
	// Go is the toolchain, such as go1.27.5.
	Go string
}

// Read returns the running binary's build information.
func Read() Info { return read() }

var read = sync.OnceValue(func() Info {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		build = &debug.BuildInfo{}
	}
	return newInfo(version, build)
})

func newInfo(version string, build *debug.BuildInfo) Info {
	info := Info{Version: version, Go: runtime.Version()}
	if info.Version == "" {
		info.Version = build.Main.Version
	}
	if info.Version == "" || info.Version == "(devel)" {
		info.Version = "dev"
	}
	for _, s := range build.Settings {
		switch s.Key {
		case "vcs.revision":
			info.Commit = s.Value
		case "vcs.modified":
			info.Dirty = s.Value == "true"
		}
	}
	return info
}

// String returns a summary such as "v1.2.3 (0123456789ab, modified) go1.27.5".
func (i Info) String() string {
	s := i.Version
	if i.Commit != "" {
		s += " (" + i.Commit[:min(12, len(i.Commit))]
		if i.Dirty {
			s += ", modified"
		}
		s += ")"
	}
	return s + " " + i.Go
}
