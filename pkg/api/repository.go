package api

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations that read a Git repository. The caller must be a member of its channel, as for a clone.
// They fail with the code unprocessable if git exceeds its time or memory limit.
var (
	// GetRepository returns a repository's branches and tags.
	GetRepository = define[RepositoryRef, Repository](Route{
		Pattern: "GET /api/repositories/{owner}/{repo}", Service: Media, Caller: Member,
		Scopes: []string{ScopeReposRead},
	})
	// GetRepositoryContents returns a directory or a file. It follows symbolic links only to a README.
	GetRepositoryContents = define[ContentsQuery, Contents](Route{
		Pattern: "GET /api/repositories/{owner}/{repo}/contents", Service: Media, Caller: Member,
		Scopes: []string{ScopeReposRead}, Compress: true,
	})
	// ListCommits returns up to 50 commits, newest first.
	ListCommits = define[CommitQuery, CommitPage](Route{
		Pattern: "GET /api/repositories/{owner}/{repo}/commits", Service: Media, Caller: Member,
		Scopes: []string{ScopeReposRead}, Compress: true,
	})
	// GetDiff returns the changes of one commit, or what merging a branch would change in a base.
	GetDiff = define[DiffQuery, Diff](Route{
		Pattern: "GET /api/repositories/{owner}/{repo}/diff", Service: Media, Caller: Member,
		Scopes: []string{ScopeReposRead}, Compress: true,
	})
)

// Operations that change a Git repository.
var (
	// MergeBranch makes the change that the caller has reviewed. It is a push by the caller to the base branch, so
	// the protection rules apply. It fails with the code conflict if the branch has moved, if the merge would now
	// make another change, or if files conflict. Repeating a merge has no effect. A turn's credential cannot merge.
	MergeBranch = define[MergeRequest, Merge](Route{
		Pattern: "POST /api/repositories/{owner}/{repo}/merge", Service: Media, Caller: Member,
		Scopes: []string{ScopeReposWrite}, MaxBody: 4 << 10,
	})
	// RestoreRepository brings back a repository that was deleted in the last 30 days, in its own channel and with
	// its protection rules. The caller must be its owner, or an admin who could adopt it. Anyone else gets the
	// code not_found.
	RestoreRepository = define[DeletedRepositoryRef, RestoredRepository](Route{
		Pattern: "POST /api/deleted-repositories/{repo}/restore", Service: Ingest, Caller: Member,
	})
)

var reviewID = regexp.MustCompile(`^[0-9a-f]{40}-[0-9a-f]{40}$`)

const (
	maxRepositoryPath = 4096 // bytes
	maxDiffPaths      = 10
	maxSkippedCommits = 1_000_000
)

// RepositoryRef selects a repository by the last two segments of its clone URL.
type RepositoryRef struct {
	Owner nostr.PubKey `json:"-" path:"owner"`
	Name  string       `json:"-" path:"repo"`
}

// Repository returns r. It lets generic code take the reference from a query that embeds one.
func (r RepositoryRef) Repository() RepositoryRef { return r }

// Repository describes a Git repository.
type Repository struct {
	// Channel is the ID of the channel whose members have access.
	Channel string `json:"channel"`
	// DefaultBranch need not exist, as in an empty repository.
	DefaultBranch string `json:"default_branch"`
	// Branches and Tags are sorted short names.
	Branches []string `json:"branches"`
	Tags     []string `json:"tags"`
}

// DeletedRepositoryRef selects a deleted repository by its name, which is unique in the community.
type DeletedRepositoryRef struct {
	Name string `json:"-" path:"repo"`
}

// RestoredRepository is the result of restoring a repository.
type RestoredRepository struct {
	// Channel is the ID of the channel whose members have access again.
	Channel string `json:"channel"`
	// Listed is false if the repository's announcement is gone. Adopting the repository lists it again.
	Listed bool `json:"listed"`
}

// ContentsQuery selects a directory or a file.
type ContentsQuery struct {
	RepositoryRef
	// Ref is a branch, a tag, a full ref name, or 7 to 40 hex digits of a commit's ID. The default is the
	// default branch.
	Ref string `json:"-" query:"ref"`
	// Path is relative to the repository's root, which is the default.
	Path string `json:"-" query:"path"`
}

// Validate reports a malformed path.
func (q ContentsQuery) Validate() error {
	if q.Path == "" {
		return nil
	}
	return checkRepositoryPaths(q.Path)
}

func checkRepositoryPaths(paths ...string) error {
	malformed := func(p string) bool { return p == "." || !fs.ValidPath(p) || len(p) > maxRepositoryPath }
	if slices.ContainsFunc(paths, malformed) {
		return errors.New(`path must be relative to the repository's root, without empty, "." or ".." segments`)
	}
	return nil
}

// Values of TreeEntry.Type.
const (
	EntryDirectory = "directory"
	EntryFile      = "file"
	EntrySymlink   = "symlink"
	EntrySubmodule = "submodule"
)

// TreeEntry is an item in a directory.
type TreeEntry struct {
	// Name is a Go string literal, such as "b\xfcro.txt" with the quotes, if the name is not UTF-8 or starts
	// with a quote. The segments of every path in requests and responses have this form.
	Name string `json:"name"`
	// Type is directory, file, symlink or submodule.
	Type string `json:"type"`
	// ID is the ID of the Git object. A submodule's ID names a commit in another repository.
	ID string `json:"id"`
	// Size is in bytes. It is 0 for a directory or a submodule.
	Size int64 `json:"size"`
}

// Contents is a directory or a file at one commit.
type Contents struct {
	Commit Commit    `json:"commit"`
	Entry  TreeEntry `json:"entry"`
	// Entries lists up to 1,000 items of a directory, with subdirectories first.
	Entries []TreeEntry `json:"entries,omitempty"`
	// Readme is the path of the directory's README from the repository's root, if Text holds one.
	Readme string `json:"readme,omitempty"`
	// Text is a text file, the target of a symbolic link, or a directory's README.
	Text string `json:"text,omitempty"`
	// Encoding is set if the file is not valid UTF-8. It is utf-16le or utf-16be if a byte order mark says so,
	// and otherwise utf-8, with each invalid byte as an escape such as ⟨0xFC⟩.
	Encoding string `json:"encoding,omitempty"`
	// Data holds the bytes of a file that is not UTF-8 text, in base64.
	Data []byte `json:"data,omitempty"`
	// Truncated is set if a directory has more items, or if a file is omitted because it exceeds 1 MiB.
	Truncated bool `json:"truncated,omitempty"`
}

// Commit is a Git commit. Whoever wrote it chose its author and time, and the relay does not verify them.
// Its texts show each invisible character as its code point, such as ⟨U+202E⟩.
type Commit struct {
	ID string `json:"id"`
	// Parents lists up to 16 commit IDs.
	Parents []string `json:"parents"`
	// Author and Email are cut to 256 bytes.
	Author string `json:"author"`
	Email  string `json:"email"`
	// Time is the author's time in Unix seconds, or 0 if it is invalid.
	Time int64 `json:"time"`
	// Message is cut to 8 KiB.
	Message string `json:"message"`
}

// CommitQuery selects a page of the history of Ref. With a Path, it selects the commits that change it.
type CommitQuery struct {
	ContentsQuery
	// Skip is Next of the previous page. Use a commit's ID as Ref, so that a push cannot shift the pages.
	Skip int `json:"-" query:"skip"`
}

// Validate reports a malformed path or offset.
func (q CommitQuery) Validate() error {
	if q.Skip < 0 || q.Skip > maxSkippedCommits {
		return fmt.Errorf("skip must be between 0 and %d", maxSkippedCommits)
	}
	return q.ContentsQuery.Validate()
}

// CommitPage is a part of a history.
type CommitPage struct {
	// Head is the ID of the commit at which the history starts.
	Head    string   `json:"head"`
	Commits []Commit `json:"commits"`
	// Next is set if more commits may follow.
	Next int `json:"next,omitempty"`
}

// DiffQuery selects changes. Head and Base have the forms of ContentsQuery.Ref.
type DiffQuery struct {
	RepositoryRef
	Head string `json:"-" query:"head"`
	// Base selects what merging Head would change in it. Without it, Head is compared with its first parent.
	Base string `json:"-" query:"base"`
	// Paths limits the diff to up to 10 files or directories. One file may then fill the whole response.
	Paths []string `json:"-" query:"path"`
}

// Validate reports malformed paths.
func (q DiffQuery) Validate() error {
	if len(q.Paths) > maxDiffPaths {
		return fmt.Errorf("path can be given at most %d times", maxDiffPaths)
	}
	return checkRepositoryPaths(q.Paths...)
}

// Diff is the change that a commit made, or that a merge would make. Its patches total at most 1 MiB and
// 10,000 lines, and one file may use a fifth of that.
type Diff struct {
	// Base is the ID of the commit that the change applies to. It is empty if Head has no parent.
	Base string `json:"base"`
	Head Commit `json:"head"`
	// Diverged is set if each of Base and Head has commits that the other lacks. The new versions of
	// the files then come from the merge, and can differ from the versions in Head.
	Diverged bool `json:"diverged,omitempty"`
	// Review identifies Head and the whole change, for MergeBranch. It is set if the query has a Base and no
	// Paths, and there is no Conflict.
	Review string `json:"review,omitempty"`
	// Conflict says why Head cannot be merged. The patches then have Git's conflict markers, or compare
	// unrelated histories directly.
	Conflict string `json:"conflict,omitempty"`
	// Refusal is set if Base is a branch that the caller may not merge into. It is read_only if the caller cannot push
	// to the repository, and otherwise protected.
	Refusal string `json:"refusal,omitempty"`
	// Commits lists the newest 50 commits that the query's Base lacks, if it has a Base.
	Commits []Commit `json:"commits,omitempty"`
	// MoreCommits is set if Commits may be incomplete.
	MoreCommits bool `json:"more_commits,omitempty"`
	// Files lists up to 300 files. MoreFiles is set if others changed too.
	Files     []FileDiff `json:"files"`
	MoreFiles bool       `json:"more_files,omitempty"`
}

// Values of Diff.Refusal.
const (
	RefusalReadOnly  = "read_only"
	RefusalProtected = "protected"
)

// FileDiff is the change to one file.
type FileDiff struct {
	Path string `json:"path"`
	// OldPath is set if the file was renamed.
	OldPath string `json:"old_path,omitempty"`
	// Title is the path to show, such as "old → new" for a rename.
	Title string `json:"title"`
	// Warnings are short phrases, such as "Now executable", for what a reader of Patch could miss: modes, links,
	// submodules, invisible or look-alike characters, a guessed encoding, and a patch that is not shown.
	Warnings []string `json:"warnings,omitempty"`
	// OldMode and NewMode are Git's file modes, such as 100644. OldMode is empty for an added file,
	// and NewMode for a deleted file.
	OldMode string `json:"old_mode,omitempty"`
	NewMode string `json:"new_mode,omitempty"`
	// Patch holds the hunks of a unified diff, without file headers. Like Title, it shows each invisible
	// character as its code point, such as ⟨U+202E⟩.
	Patch string `json:"patch,omitempty"`
	// Encoding is utf-8 if Patch has escapes, such as ⟨0xFC⟩, for bytes that are not UTF-8.
	Encoding string `json:"encoding,omitempty"`
	// Binary is set instead of Patch if either version is binary or exceeds 1 MiB.
	Binary bool `json:"binary,omitempty"`
	// Omitted is set instead of Patch if the response has no room for it.
	Omitted bool `json:"omitted,omitempty"`
}

// MergeRequest describes a merge.
type MergeRequest struct {
	RepositoryRef
	// Branch is the short name of the branch to merge. The merge does not delete it.
	Branch string `json:"branch"`
	// Review is the value from the Diff of Branch and Base that the caller has read. Base may have moved since, if
	// the merge still adds the same commits, and changes the same files in the same way.
	Review string `json:"review"`
	// Base is the short name of the branch to merge into. The default is the default branch.
	Base string `json:"base,omitempty"`
	// Author is the name in a merge commit. Its email address always has the caller's public key.
	Author string `json:"author,omitempty"`
}

// Validate reports a malformed review ID.
func (r MergeRequest) Validate() error {
	if !reviewID.MatchString(r.Review) {
		return errors.New("review must be the review ID of the diff that you read, which needs a base")
	}
	return nil
}

// Merge is the result of a merge.
type Merge struct {
	// Base is the short name of the branch that has the changes now.
	Base string `json:"base"`
	// Commit is the ID of that branch's latest commit. After a fast-forward, it is the reviewed commit.
	Commit string `json:"commit"`
}
