package buzz

import (
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// waiver is a restriction of Buzz's that has no stricter equivalent here. It stops the import unless --buzz.waive
// names it.
type waiver struct {
	name string
	// effect says what would change, and is followed by the names of the items.
	effect string
}

var (
	adminAdds    = waiver{"admin_adds", "members, and not only admins, can give others access to the channels"}
	gitRules     = waiver{"git_rules", "pushes ignore the reviews, checks and other governance rules of the repositories"}
	gitAnnouncer = waiver{"git_announcer", "a member who is no channel admin can force-push to their own repositories"}

	waivers = []waiver{adminAdds, gitRules, gitAnnouncer}
)

func (w waiver) describe(names []string) string {
	return w.effect + " " + strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}

func (s *state) cannotEnforce(w waiver, name string) { s.unenforced[w] = append(s.unenforced[w], name) }

// checkWaivers fails if the community has a restriction that would be lost without the operator's consent.
func (im *copier) checkWaivers() error {
	var lost, flags []string
	for _, w := range waivers {
		if names := im.state.unenforced[w]; len(names) > 0 && !slices.Contains(im.Buzz.Waive, w.name) {
			lost = append(lost, w.describe(names))
			flags = append(flags, w.name)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return command.Usagef("Apiary cannot enforce some of Buzz's restrictions: here, %s; to import anyway, pass "+
		"--buzz.waive %s", strings.Join(lost, "; "), strings.Join(flags, ","))
}
