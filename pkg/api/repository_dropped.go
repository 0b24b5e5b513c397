package api

import (
	"errors"
	"regexp"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
)

// Operations on the commits that pushes have dropped. The caller must be allowed to push, and an API token also needs
// the scope repos:read. A turn's credential cannot use them.
var (
	// ListDroppedCommits returns what branches and tags pointed to before a push forced or deleted them, newest first
	// and 50 at a time. The relay keeps those commits and their history for at least 30 days.
	ListDroppedCommits = define[DroppedQuery, DroppedPage](Route{
		Pattern: "GET /api/repositories/{owner}/{repo}/dropped", Service: Media, Caller: Member,
		Scopes: []string{ScopeReposWrite},
	})
	// RecoverCommit creates a branch at a dropped commit, or at one of its ancestors. It is a push by the caller, so
	// the protection rules apply. It fails with the code conflict if the branch exists and has another commit.
	RecoverCommit = define[RecoverRequest, RecoveredCommit](Route{
		Pattern: "POST /api/repositories/{owner}/{repo}/recover", Service: Media, Caller: Member,
		Scopes: []string{ScopeReposWrite}, MaxBody: 4 << 10,
	})
)

var (
	commitPrefix = regexp.MustCompile(`^[0-9a-f]{7,40}$`)
	// branchName leaves the other rules to git.
	branchName = regexp.MustCompile(`^[^\x00-\x20]{1,245}$`)
)

// DroppedQuery selects a page of a repository's dropped commits.
type DroppedQuery struct {
	RepositoryRef
	// Skip is Next of the previous page.
	Skip int `json:"-" query:"skip"`
}

// Validate reports a malformed offset.
func (q DroppedQuery) Validate() error { return CommitQuery{Skip: q.Skip}.Validate() }

// DroppedCommit is what a ref pointed to before a push forced or deleted it. Another ref may still reach it.
type DroppedCommit struct {
	// ID names a commit, or an annotated tag.
	ID string `json:"id"`
	// Ref is the full name of the ref.
	Ref       string    `json:"ref"`
	DroppedAt time.Time `json:"dropped_at"`
	// Subject is the first line of the commit's message. It is empty for an annotated tag.
	Subject string `json:"subject"`
}

// DroppedPage is a part of a repository's dropped commits.
type DroppedPage struct {
	Commits []DroppedCommit `json:"commits"`
	// Next is set if more commits may follow.
	Next int `json:"next,omitempty"`
}

// RecoverRequest describes the branch to create.
type RecoverRequest struct {
	RepositoryRef
	// Commit is 7 to 40 hex digits of the ID of a commit or an annotated tag.
	Commit string `json:"commit"`
	// Branch is the short name of the new branch.
	Branch string `json:"branch"`
}

// Validate reports a malformed ID or name.
func (r RecoverRequest) Validate() error {
	switch {
	case !commitPrefix.MatchString(r.Commit):
		return errors.New("commit must be 7 to 40 lowercase hex digits of a commit's ID")
	case !branchName.MatchString(r.Branch):
		return errcode.BranchInvalid.Errorf("branch must be a branch name of up to 245 characters, without spaces")
	}
	return nil
}

// RecoveredCommit is the result of recovering a commit.
type RecoveredCommit struct {
	// Commit is the full ID of the new branch's commit.
	Commit string `json:"commit"`
}
