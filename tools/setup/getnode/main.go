// Command getnode downloads a pinned Node.js into the user's cache, unless it is already there, and
// prints its directory. The Makefile uses it when no suitable Node.js is installed.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/download"
)

const version = "v26.15.1"

// checksums must match the .tar.gz entries in the release's SHASUMS256.txt.
var checksums = map[string]string{
	"darwin-amd64": "e03baed9ebdf74d98987bff133984d3546458ace517fe6669c6e995ff0c61a32",
	"darwin-arm64": "61736b6519adcc3142aba5a7cffe0763cd750f96b58a27ea4c95f109d9fe6515",
	"linux-amd64":  "1866b4e5a0116e006cdffd40c32980429760613406df18fa5e8900efd0a662cd",
	"linux-arm64":  "445cbe20f8dd106dabd470c81bcb0f7758684dac81dc2b68dffcb8af6de927b5",
}

func main() {
	release := "node-" + version + "-" + strings.Replace(download.Platform, "amd64", "x64", 1)
	archive := download.Archive{
		Name:           "node-" + version,
		Origin:         "https://nodejs.org/dist",
		MirrorVariable: "APIARY_TOOL_NODE_MIRROR",
		Path:           version + "/" + release + ".tar.gz",
		SHA256:         checksums[download.Platform],
	}
	dir, err := archive.Install(context.Background(), os.Stderr)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Fprintln(os.Stdout, filepath.Join(dir, release))
}
