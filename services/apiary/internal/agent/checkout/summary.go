package checkout

import (
	"context"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/activity"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/container"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

// summaryScript finds a clone that has the commit $1. It prints the subject, and the files that differ from the
// default branch.
const summaryScript = `find . "$HOME" -maxdepth 6 -name .git -prune 2>/dev/null | while read -r GIT_DIR; do
	export GIT_DIR
	git log -1 --format=%s "$1" -- || continue
	git diff --no-color --stat=72 --stat-count=8 "origin/HEAD...$1" --
	break
done 2>/dev/null`

// DescribePushes returns Markdown to append to the reply. The program must have exited.
func DescribePushes(ctx context.Context, c *container.Container, pushes []activity.Push) string {
	ctx, cancel := context.WithTimeout(ctx, container.AfterTurnTimeout)
	defer cancel()
	var text strings.Builder
	for _, push := range pushes {
		fmt.Fprintf(&text, "\n\nI pushed `%s` to `%s`. Open a pull request: %s", push.Branch, push.Repository, push.Link)
		// The harness has no copy of the repository, so it asks the container. Partial output is enough.
		if summary, _ := c.RunScript(ctx, helper.WorkDir, nil, summaryScript, push.Commit); summary != "" {
			fmt.Fprintf(&text, "\n\n```\n%s\n```", summary)
		}
	}
	return text.String()
}
