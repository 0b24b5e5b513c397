package policy

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const (
	maxDiffBytes    = 61_440
	minCommitDigits = 7 // the length of an abbreviated Git hash
)

// checkDiff validates a diff message (kind 40008). The repo and commit tags are required.
func checkDiff(ev *nostr.Event) Verdict {
	repo, _ := ev.Tags.First("repo")
	commit, _ := ev.Tags.First("commit")
	parent, hasParent := ev.Tags.First("parent-commit")
	pr, hasPR := ev.Tags.First("pr")
	switch {
	case len(ev.Content) > maxDiffBytes:
		return Invalid(fmt.Sprintf("diff exceeds maximum size of %d bytes (got %d)", maxDiffBytes, len(ev.Content)))
	case !isWebURL(repo):
		return Invalid("diff must have a repo tag with an http or https URL")
	case !isCommit(commit):
		return Invalid("diff must have a commit tag with at least 7 hexadecimal digits")
	case hasParent && !isCommit(parent):
		return Invalid("parent-commit must have at least 7 hexadecimal digits")
	case !hasBranches(ev.Tags):
		return Invalid("branch must have a source and a target")
	case hasPR && !isPositive(pr):
		return Invalid("pr must be a positive integer")
	}
	return Verdict{}
}

func isWebURL(s string) bool {
	u, err := url.Parse(s)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != ""
}

func isCommit(s string) bool {
	return len(s) >= minCommitDigits && strings.Trim(s, "0123456789abcdefABCDEF") == ""
}

func isPositive(s string) bool {
	n, err := strconv.ParseUint(s, 10, 63)
	return err == nil && n > 0
}

// hasBranches reports whether every branch tag has a source and a target.
func hasBranches(tags nostr.Tags) bool {
	for t := range tags.All("branch") {
		if len(t) < 3 || t[1] == "" || t[2] == "" {
			return false
		}
	}
	return true
}
