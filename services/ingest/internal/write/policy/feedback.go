package policy

import (
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const maxFeedbackBytes = 32 << 10

// checkFeedback validates product feedback (kind 42000). The category tag is optional.
func checkFeedback(ev *nostr.Event) Verdict {
	switch category, ok := ev.Tags.First("category"); {
	case ev.Tags.Count("category") > 1, ok && !slices.Contains([]string{"bug", "praise", "needs-work"}, category):
		return Invalid("feedback can have one category: bug, praise or needs-work")
	case strings.TrimSpace(ev.Content) == "":
		return Invalid("feedback must not be empty")
	}
	return checkContent(ev.Content, maxFeedbackBytes)
}
