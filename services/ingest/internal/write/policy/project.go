package policy

import (
	"fmt"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const maxProjectRepositories = 64

// projectFields lists the optional tags of a project.
var projectFields = []struct {
	name     string
	maxBytes int
}{{"name", 256}, {"description", 2048}, {"buzz-channel", 256}, {"buzz-visibility", 256}}

// checkProject validates a project (NIP-MP). Its repositories need not exist or belong to the
// author.
func checkProject(tags nostr.Tags) Verdict {
	seen := map[string]bool{}
	for _, t := range tags {
		if len(t) == 0 || t[0] != "a" {
			continue
		}
		switch at, _, ok := ParseAddress(t.Value()); {
		case !ok || at.Kind != nostr.KindGitRepository || at.D == "" || len(t) > 3:
			return Invalid("a project's member `a` tag must be 30617:<pubkey>:<repository>, with an optional relay hint")
		case seen[t.Value()]:
			return Invalid("project has a duplicate member coordinate")
		case len(seen) == maxProjectRepositories:
			return Invalid(fmt.Sprintf("project has more than %d repositories", maxProjectRepositories))
		}
		seen[t.Value()] = true
	}
	for _, f := range projectFields {
		if v := CheckOptionalTag(tags, f.name, f.maxBytes); !v.Accepted() {
			return v
		}
	}
	return Verdict{}
}
