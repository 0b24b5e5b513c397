package git

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/media/internal/browse"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
)

// emptyPack is a pack without objects: its header, and the SHA-1 of that.
const emptyPack = "PACK\x00\x00\x00\x02\x00\x00\x00\x00" +
	"\x02\x9d\x08\x82\x3b\xd8\xa8\xea\xb5\x10\xad\x6a\xc7\x5c\x82\x3c\xfd\x3e\xd3\x1e"

var (
	objectLine = regexp.MustCompile(`(want|have|shallow) ([0-9a-f]{40})`)

	errTurnRecovers = fault.New(fault.Restricted, "a turn cannot read or recover dropped commits; ask a person")
	errBranchExists = fault.New(fault.Conflict, "the branch exists; choose a new name")
	errBorrows      = fault.New(fault.Restricted,
		"the push builds on a dropped commit without sending it; ask an admin of the channel to recover that commit")
)

// hideUnreachable edits a fetch request, so that git answers as if the packs had only what tips reach. They also have
// commits that were dropped before the repository was shared, and purged ones until the next repack. Git itself
// serves any object.
//
// The other lines matter too. Git sends the history of a "shallow" commit, and deltas against the files of a "have".
func hideUnreachable(ctx context.Context, dir *gitdir.Dir, tips []string, request []byte) error {
	slices.Sort(tips)
	lines := objectLine.FindAllSubmatch(request, -1)
	var ids []string
	for _, line := range lines {
		if _, isTip := slices.BinarySearch(tips, string(line[2])); !isTip {
			ids = append(ids, string(line[2]))
		}
	}
	hidden, err := dir.Unreachable(ctx, ids, tips)
	if err != nil {
		return err
	}
	for _, line := range lines {
		if _, isHidden := slices.BinarySearch(hidden, string(line[2])); !isHidden {
			continue
		}
		if string(line[1]) == "want" { // as git says of a missing object
			return fault.New(fault.NotFound, "upload-pack: not our ref "+string(line[2]))
		}
		copy(line[2], zeroID) // in request; without any "have" line, git would skip the negotiation
	}
	return nil
}

// checkBorrowing keeps a push from recovering a commit that no fetch gets, unless the pusher may recover it anyway. A
// channel's old notices name such commits. dir must have received the push.
func (s *Server) checkBorrowing(ctx context.Context, dir *gitdir.Dir, repo *catalog.Repository, p *pushRequest) error {
	if repo.Turn == "" && repo.CheckRecovery() == nil {
		return nil
	}
	hidden, err := s.Catalog.HiddenTips(ctx, repo)
	if err != nil || len(hidden) == 0 {
		return err
	}
	tips, err := s.Catalog.ServedTips(ctx, repo)
	if err != nil {
		return err
	}
	var values []string
	for _, u := range p.updates {
		if u.New != "" {
			values = append(values, u.New)
		}
	}
	borrows, err := dir.Borrows(ctx, p.pack, values, hidden, tips)
	if borrows {
		return errBorrows
	}
	return err
}

// checkRecovery returns an error unless the caller may list, read and recover all of a repository's dropped commits.
func checkRecovery(c httpapi.Caller, repo *catalog.Repository) error {
	switch {
	case c.Grant.IsTurn():
		return errTurnRecovers
	case !c.Grant.HasScope(api.ScopeReposRead):
		return errNoReadScope
	case !c.Grant.HasScope(api.ScopeReposWrite):
		return fault.New(fault.Restricted, "the API token lacks the scope "+api.ScopeReposWrite)
	}
	return repo.CheckRecovery()
}

func (s *Server) listDropped(
	ctx context.Context, c httpapi.Caller, in api.DroppedQuery,
) (page api.DroppedPage, err error) {
	err = s.withRepository(ctx, "browse", c, in.RepositoryRef, func(repo *catalog.Repository) error {
		if err := checkRecovery(c, repo); err != nil {
			return err
		}
		dropped, err := s.Catalog.ListDropped(ctx, repo.ID(), in.Skip, browse.PageSize)
		if err != nil {
			return err
		}
		page.Commits = append([]api.DroppedCommit{}, dropped...)
		if len(dropped) == browse.PageSize {
			page.Next = in.Skip + len(dropped)
		}
		return s.read(ctx, c, repo, func(ctx context.Context, r *browse.Reader) error {
			return r.AddSubjects(ctx, page.Commits)
		})
	})
	return page, err
}

func (s *Server) recoverCommit(
	ctx context.Context, c httpapi.Caller, in api.RecoverRequest,
) (out api.RecoveredCommit, err error) {
	err = s.withRepository(ctx, "push", c, in.RepositoryRef, func(repo *catalog.Repository) error {
		if err := checkRecovery(c, repo); err != nil {
			return err
		}
		err := s.read(ctx, c, repo, func(ctx context.Context, r *browse.Reader) error {
			commit, err := r.Commit(ctx, in.Commit)
			out.Commit = commit.ID
			return err
		})
		if err != nil {
			return err
		}
		return s.createBranch(ctx, repo, gitrepo.BranchPrefix+in.Branch, out.Commit)
	})
	return out, err
}

// createBranch pushes a commit that the repository has to a new ref.
func (s *Server) createBranch(ctx context.Context, repo *catalog.Repository, ref, commit string) (err error) {
	switch repo.Refs[ref] {
	case commit: // the request was repeated
		return nil
	case "":
	default:
		return errBranchExists
	}
	p := &pushRequest{}
	if p.commands, err = creationCommands(gitrepo.Refs{ref: commit}); err != nil {
		return err
	}
	return s.receive(ctx, io.Discard, strings.NewReader(emptyPack), repo, p)
}
