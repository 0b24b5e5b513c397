package agent

import (
	"crypto/sha256"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
)

// sources identifies everything that a turn can read. A thread's files are deleted when the thread loses
// a source, because they can contain a copy that the next turn may not read.
func (l *launcher) sources(turn *api.Turn) []string {
	sources := turn.Sources()
	for _, grant := range l.grants.For(turn) {
		sources = append(sources, "remote "+grant.URL())
		if grant.API != "" {
			sources = append(sources, "issues "+grant.URL())
		}
	}
	for _, address := range l.destinations.Hosts {
		sources = append(sources, "host "+address)
	}
	// An earlier value can still be valid, but is no longer masked. Any variable can hold a secret.
	for name, value := range l.settings.Variables {
		sources = append(sources, fmt.Sprintf("variable %s %x", name, sha256.Sum256([]byte(value))))
	}
	for name, content := range l.settings.Files {
		sources = append(sources, fmt.Sprintf("file %s %x", name, sha256.Sum256([]byte(content))))
	}
	if l.allowsNodeAccess {
		sources = append(sources, "node")
	}
	if !l.settings.IsSandboxed {
		sources = append(sources, "machine")
	}
	return sources
}
