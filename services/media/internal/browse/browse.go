// Package browse reads the files, history and diffs of a Git repository for the HTTP API.
//
// Both the request and the repository are hostile. Ref names are resolved here, so git gets only object
// IDs and literal paths. Every command's output has a limit, and results say what they omit.
package browse

import (
	"cmp"
	"context"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/text/charset"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
)

// PageSize is the number of commits in a page.
const PageSize = 50

const (
	maxParents = 16
	// These are in bytes.
	maxLogOutput = 1 << 20
	maxName      = 256
	maxMessage   = 8 << 10
	// maxTime is the end of the year 9999. Clients cannot format every later time.
	maxTime = 253402300799
	// idLength is the number of hex digits in a full object ID.
	idLength = 40
)

var (
	errNoRevision = fault.New(fault.NotFound, "branch, tag or commit not found")
	idPrefix      = regexp.MustCompile(`^[0-9a-f]{7,40}$`)
)

// Describe returns a repository's branches and tags.
func Describe(repo *catalog.Repository) api.Repository {
	names := func(prefix string) []string {
		found := []string{}
		for ref := range repo.Refs {
			if name, ok := strings.CutPrefix(ref, prefix); ok {
				found = append(found, name)
			}
		}
		slices.Sort(found)
		return found
	}
	return api.Repository{
		Channel: repo.Channel, DefaultBranch: strings.TrimPrefix(repo.Head, gitrepo.BranchPrefix),
		Branches: names(gitrepo.BranchPrefix), Tags: names(gitrepo.TagPrefix),
	}
}

// Reader reads one snapshot. It is not safe for concurrent use.
type Reader struct {
	// Tips returns the objects whose history an ID may name. If Tips is nil, an ID may name any commit.
	Tips func(context.Context) ([]string, error)

	dir  *gitdir.Dir
	head string
	refs gitrepo.Refs
}

// Open returns a reader, which the caller must close. Its errors are those of [gitdir.Cache.Open].
func Open(ctx context.Context, cache *gitdir.Cache, s catalog.Snapshot) (*Reader, error) {
	// Git would take notes from refs, and .mailmap, .gitattributes and .gitmodules from HEAD. Those would let
	// a repository change what is shown of its other commits.
	withoutRefs := s
	withoutRefs.Refs = nil
	dir, err := cache.Open(ctx, withoutRefs)
	if err != nil {
		return nil, err
	}
	dir.UseIndexes(s) //nolint:contextcheck // a build outlives the request
	return &Reader{dir: dir, head: s.Head, refs: s.Refs}, nil
}

// Close releases the snapshot's packs.
func (r *Reader) Close() { r.dir.Close() }

// resolve returns the commit that a revision names. See api.ContentsQuery.Ref.
func (r *Reader) resolve(ctx context.Context, revision string) (api.Commit, error) {
	name := cmp.Or(revision, r.head)
	id := cmp.Or(r.refs[gitrepo.BranchPrefix+name], r.refs[gitrepo.TagPrefix+name])
	// A branch must not stand in for the full name of another ref, or for a commit.
	id = cmp.Or(r.refs[name], id)
	if idPrefix.MatchString(name) && (id == "" || len(name) == idLength) {
		return r.Commit(ctx, name)
	}
	if id == "" {
		return api.Commit{}, errNoRevision
	}
	return r.peel(ctx, id)
}

// Commit returns the commit that an ID or its prefix names. id must consist of hex digits.
func (r *Reader) Commit(ctx context.Context, id string) (api.Commit, error) {
	commit, err := r.peel(ctx, id)
	if err != nil || r.Tips == nil {
		return commit, err
	}
	tips, err := r.Tips(ctx)
	if err != nil {
		return api.Commit{}, err
	}
	if reachable, err := r.dir.Reaches(ctx, tips, commit.ID); err != nil || !reachable {
		return api.Commit{}, cmp.Or[error](err, errNoRevision)
	}
	return commit, nil
}

// AddSubjects sets the subjects of up to PageSize commits, as far as they fit the limit on git's output.
func (r *Reader) AddSubjects(ctx context.Context, dropped []api.DroppedCommit) error {
	if len(dropped) == 0 {
		return nil
	}
	args := []string{"--ignore-missing", "--no-walk"}
	for _, d := range dropped {
		args = append(args, d.ID)
	}
	commits, _, err := r.log(ctx, append(args, "--")...)
	for _, c := range commits {
		if i := slices.IndexFunc(dropped, func(d api.DroppedCommit) bool { return d.ID == c.ID }); i >= 0 {
			dropped[i].Subject, _, _ = strings.Cut(c.Message, "\n")
		}
	}
	return err
}

// peel returns the commit that an object is or tags.
func (r *Reader) peel(ctx context.Context, id string) (api.Commit, error) {
	commits, _, err := r.log(ctx, "--no-walk", id+"^{commit}", "--")
	switch {
	case gitRefused(err), err == nil && len(commits) == 0:
		return api.Commit{}, errNoRevision
	case err != nil:
		return api.Commit{}, err
	}
	return commits[0], nil
}

// gitRefused reports whether git itself ended with a failure.
func gitRefused(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.Exited()
}

// Commits returns a page of history.
func (r *Reader) Commits(ctx context.Context, q api.CommitQuery) (api.CommitPage, error) {
	head, err := r.resolve(ctx, q.Ref)
	if err != nil {
		return api.CommitPage{}, err
	}
	args := []string{"--skip=" + strconv.Itoa(q.Skip), head.ID, "--"}
	if q.Path != "" {
		args = append(args, unquotePath(q.Path))
	}
	commits, more, err := r.log(ctx, args...)
	page := api.CommitPage{Head: head.ID, Commits: commits}
	if more {
		page.Next = q.Skip + len(commits)
	}
	return page, err
}

// log returns up to PageSize commits. An enormous commit is cut off, and ends the page.
func (r *Reader) log(ctx context.Context, args ...string) (commits []api.Commit, more bool, err error) {
	options := []string{"log", "-z", "--format=%H%n%P%n%at%n%an%n%ae%n%B", "--max-count=" + strconv.Itoa(PageSize+1)}
	out, truncated, err := r.dir.Read(ctx, maxLogOutput, append(options, args...)...)
	commits = []api.Commit{}
	for record := range strings.SplitSeq(string(out), "\x00") {
		if len(record) >= idLength {
			commits = append(commits, parseCommit(record))
		}
	}
	if truncated && len(commits) > 1 {
		commits = commits[:len(commits)-1] // the next page has more room for it
	}
	return commits[:min(len(commits), PageSize)], truncated || len(commits) > PageSize, err
}

// parseCommit accepts any prefix of a record of the log.
func parseCommit(record string) api.Commit {
	var fields [6]string
	copy(fields[:], strings.SplitN(record, "\n", len(fields)))
	c := api.Commit{
		ID: fields[0], Parents: strings.Fields(cut(fields[1], maxParents*(idLength+1))),
		Author: cut(fields[3], maxName), Email: cut(fields[4], maxName),
		Message: strings.TrimSpace(cut(fields[5], maxMessage)),
	}
	if seconds, err := strconv.ParseInt(fields[2], 10, 64); err == nil && seconds > 0 && seconds <= maxTime {
		c.Time = seconds
	}
	return c
}

// cut returns the start of a commit's field in UTF-8. Git converts only the commits that name their encoding.
func cut(text string, maxBytes int) string {
	return charset.Cut(charset.Reveal(charset.Text([]byte(text), "")), maxBytes)
}
