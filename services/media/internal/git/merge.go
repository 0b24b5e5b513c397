package git

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
)

var (
	errNoBranch    = fault.New(fault.NotFound, "branch not found")
	errBranchMoved = fault.New(fault.Conflict, "the branch has changed since you reviewed it; review it again")
	errTurnMerges  = fault.New(fault.Restricted, "a turn cannot merge; a person must review the branch")
	errMergeReads  = fault.New(fault.Restricted, "the API token lacks the scope "+api.ScopeReposRead).
			WithCode(errcode.ScopeRequired)
	errMergeTooCostly = httpapi.Reject(errcode.Unprocessable,
		"this merge takes too much time or memory; clone the repository, and merge there")
)

func (s *Server) merge(ctx context.Context, c httpapi.Caller, in api.MergeRequest) (out api.Merge, err error) {
	if c.Grant.IsTurn() {
		return out, errTurnMerges
	}
	if !c.Grant.HasScope(api.ScopeReposRead) { // a conflict reveals paths
		return out, errMergeReads
	}
	author := in.Author
	if api.CheckTokenName(author) != nil || !strings.ContainsFunc(author, unicode.IsLetter) { // git would reject it
		author = c.PubKey.String()[:8]
	}
	err = s.withRepository(ctx, "merge", c, in.RepositoryRef, func(repo *catalog.Repository) (err error) {
		out.Base = cmp.Or(in.Base, strings.TrimPrefix(repo.Head, gitrepo.BranchPrefix))
		m := gitdir.Merge{
			Base: repo.Refs[gitrepo.BranchPrefix+out.Base], Head: repo.Refs[gitrepo.BranchPrefix+in.Branch],
			Author: author, Email: c.PubKey.String() + "@" + c.Host,
			Message: fmt.Sprintf("Merge branch '%s' into %s", in.Branch, out.Base),
		}
		switch {
		case m.Base == "" || m.Head == "":
			return errNoBranch
		case m.Head != in.Commit:
			return errBranchMoved
		}
		out.Commit, err = s.mergeInto(ctx, repo, gitrepo.BranchPrefix+out.Base, m)
		return err
	})
	return out, err
}

// mergeInto commits m as a push to ref, and returns the ref's new value.
func (s *Server) mergeInto(ctx context.Context, repo *catalog.Repository, ref string, m gitdir.Merge) (string, error) {
	update := gitrepo.Update{Ref: ref, Old: m.Base, New: m.Head}
	if _, err := repo.CheckPush([]gitrepo.Update{update}); err != nil {
		return "", err
	}
	snapshot := repo.Snapshot
	snapshot.Refs = nil // some versions of git would take merge drivers from the .gitattributes of HEAD
	dir, err := s.Cache.Open(ctx, snapshot)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	err = s.withinLimits(ctx, errMergeTooCostly, func(ctx context.Context) (err error) {
		update.New, err = dir.Merge(ctx, m)
		return err
	})
	if err != nil || update.New == m.Base {
		return update.New, err
	}
	if update.New != m.Head {
		err := dir.Pack(ctx, gitrepo.Refs{ref: update.New}, gitrepo.Refs{"base": m.Base, "head": m.Head})
		if errors.Is(err, gitdir.ErrOutOfMemory) {
			return "", errMergeTooCostly
		}
		if err != nil {
			return "", err
		}
	}
	update.Commits, _ = dir.CountCommits(ctx, update.Old, update.New) // the notice can do without
	if err := s.commit(ctx, dir, repo, catalog.Push{Updates: []gitrepo.Update{update}}); err != nil {
		return "", err
	}
	s.publishState(ctx, repo)
	return update.New, nil
}
