package agent

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"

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

// change is a push that a remote has accepted.
type change struct {
	// repository is a host and a path.
	repository, branch, commit string
	// link leads to the host's page for a pull request.
	link string
}

// pullRequestURL returns the link that the host has printed after a push. Azure DevOps prints none. GitHub prints one
// only for a new branch, so the default is its page that compares the branch, which Gitea also has.
func (r remote) pullRequestURL(branch, messages string) string {
	if strings.Contains(r.path, "/_git/") {
		return r.url() + "/pullrequestcreate?sourceRef=" + url.QueryEscape(branch)
	}
	page := regexp.QuoteMeta(r.url())
	if base, name, ok := strings.Cut(r.url(), "/scm/"); ok { // Bitbucket Data Center has other paths for its pages
		page = "(" + page + "|" + regexp.QuoteMeta(base) + `/(projects|users)/[\w.~-]+/repos/` +
			regexp.QuoteMeta(path.Base(name)) + ")"
	}
	printed := regexp.MustCompile(
		`(?i)` + page + `/(pulls?|pull-requests|compare|-/merge_requests)[/?][\w./%?=&:+~-]{1,300}`)
	return cmp.Or(printed.FindString(messages), r.url()+"/compare/"+branch)
}

// describeChanges returns Markdown for the end of a reply. The program must have exited.
func (c *container) describeChanges(ctx context.Context, changes []change) string {
	ctx, cancel := context.WithTimeout(ctx, afterTurnTimeout)
	defer cancel()
	var text strings.Builder
	for _, pushed := range changes {
		fmt.Fprintf(&text, "\n\nI pushed `%s` to `%s`. Open a pull request: %s",
			pushed.branch, pushed.repository, pushed.link)
		// The harness has no copy of the repository, so it asks the container. A part of the output will do.
		if summary, _ := c.runScript(ctx, helper.WorkDir, c.env, summaryScript, pushed.commit); summary != "" {
			fmt.Fprintf(&text, "\n\n```\n%s\n```", summary)
		}
	}
	return text.String()
}
