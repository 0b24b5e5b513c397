package agent

import (
	"crypto/sha256"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
)

// sources identifies all that a turn can read. A thread's files go when it loses one of them, because they can hold
// a copy that its next asker may not have.
func (h *host) sources(turn *api.Turn) []string {
	sources := turn.Sources()
	for _, r := range h.remotesOf(turn) {
		sources = append(sources, "remote "+r.url())
	}
	for _, address := range h.allowed {
		sources = append(sources, "host "+address)
	}
	// An earlier value can still be valid, and is no longer masked. A variable need not be declared secret to be one.
	for name, value := range h.passed {
		sources = append(sources, fmt.Sprintf("variable %s %x", name, sha256.Sum256([]byte(value))))
	}
	for name, content := range h.logins {
		sources = append(sources, fmt.Sprintf("file %s %x", name, sha256.Sum256([]byte(content))))
	}
	if h.AllowNodeAccess {
		sources = append(sources, "node")
	}
	if h.Sandbox == "none" {
		sources = append(sources, "machine")
	}
	return sources
}
