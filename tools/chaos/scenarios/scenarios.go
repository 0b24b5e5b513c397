// Package scenarios embeds the built-in chaos scenarios. They are timed for one-minute runs; a
// shorter run skips the later steps.
package scenarios

import "embed"

// Files holds one YAML file per scenario.
//
//go:embed *.yaml
var Files embed.FS
