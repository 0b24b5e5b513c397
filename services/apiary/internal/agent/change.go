package agent

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"
)

const (
	// summaryTimeout and maxSummaryBytes limit the summary of one change.
	summaryTimeout  = 20 * time.Second
	maxSummaryBytes = 1 << 10
)

// summaryScript finds a clone that has the commit $1. It prints the subject, and the files that differ from the
// default branch.
const summaryScript = `find . "$HOME" -maxdepth 6 -name .git -prune 2>/dev/null | while read -r GIT_DIR; do
	export GIT_DIR
	git log -1 --format=%s "$1" -- || continue
	git diff --no-color --stat=72 --stat-count=8 "origin/HEAD...$1" --
	break
done 2>/dev/null`

// change is a push that a remote has accepted.
type change struct {
	// repository is a host and a path.
	repository, branch, commit string
	// link leads to the host's page for a pull request.
	link string
}

// pullRequestURL returns the link that GitHub, GitLab and Gitea print after a push. GitHub prints it only for a new
// branch, so the default is its page that compares the branch, which Gitea also has.
func (r remote) pullRequestURL(branch, messages string) string {
	printed := regexp.MustCompile(
		`(?i)` + regexp.QuoteMeta(r.url()) + `/(pulls?|compare|-/merge_requests)/[\w./%?=&:+~-]{1,300}`)
	return cmp.Or(printed.FindString(messages), r.url()+"/compare/"+branch)
}

// describeChanges returns Markdown for the end of a reply. The program must have exited.
func (c *container) describeChanges(ctx context.Context, changes []change) string {
	var text strings.Builder
	for _, pushed := range changes {
		fmt.Fprintf(&text, "\n\nI pushed `%s` to `%s`. Open a pull request: %s",
			pushed.branch, pushed.repository, pushed.link)
		if summary := c.summarize(ctx, pushed.commit); summary != "" {
			fmt.Fprintf(&text, "\n\n```\n%s\n```", summary)
		}
	}
	return text.String()
}

// summarize describes a commit, if it can. The harness has no copy of the repository, so it asks the container. Like
// the rest of the reply, the result is therefore only the agent's word.
func (c *container) summarize(ctx context.Context, commit string) string {
	limited, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	stream, err := c.Start(limited, []string{"sh", "-c", summaryScript, "sh", commit}, nil)
	if err != nil {
		return ""
	}
	defer context.AfterFunc(limited, func() { _ = stream.Reset() })()
	output, _ := io.ReadAll(io.LimitReader(stream, maxSummaryBytes)) // a part will do
	_ = stream.Reset()

	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), killTimeout)
	defer cancel()
	if c.Kill(ctx) == nil { // the files must not change while they are saved
		_, _ = c.Wait(ctx)
	}
	text := c.proxy.host.secrets.applyToPartial(strings.Map(printable, string(output)))
	return strings.TrimSpace(strings.ReplaceAll(text, "`", "'"))
}
