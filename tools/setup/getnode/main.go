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

const version = "v22.14.0"

// checksums must match the .tar.gz entries in the release's SHASUMS256.txt.
var checksums = map[string]string{
	"darwin-amd64": "6698587713ab565a94a360e091df9f6d91c8fadda6d00f0cf6526e9b40bed250",
	"darwin-arm64": "e9404633bc02a5162c5c573b1e2490f5fb44648345d64a958b17e325729a5e42",
	"linux-amd64":  "9d942932535988091034dc94cc5f42b6dc8784d6366df3a36c4c9ccb3996f0c2",
	"linux-arm64":  "8cf30ff7250f9463b53c18f89c6c606dfda70378215b2c905d0a9a8b08bd45e0",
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
