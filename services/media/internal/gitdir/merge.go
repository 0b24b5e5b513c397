package gitdir

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

const (
	// maxMergeOutput limits the list of conflicts, in bytes.
	maxMergeOutput = 64 << 10
	// maxNamedConflicts is the number of paths that an error names.
	maxNamedConflicts = 10
)

// Merge describes a merge of commit Head into commit Base. The other fields apply to a merge commit.
type Merge struct {
	Base, Head             string
	Author, Email, Message string
}

// Merge returns a commit that contains both of m's commits. That is one of them if it contains the other. Otherwise
// it is a new commit, which the caller must pack. Merge returns fault.Conflict if a person must resolve the merge.
func (d *Dir) Merge(ctx context.Context, m Merge) (string, error) {
	out, _, err := d.Read(ctx, maxMergeOutput, "merge-base", "--all", m.Base, m.Head)
	ancestors := strings.Fields(string(out))
	switch {
	case err != nil && !answeredNo(err):
		return "", err
	case len(ancestors) != 1: // a diff against one of several ancestors does not show all that the merge changes
		return "", fault.New(fault.Conflict,
			"the branches have no single common ancestor; merge the base into the branch, and review it again")
	case ancestors[0] == m.Head:
		return m.Base, nil
	case ancestors[0] == m.Base:
		return m.Head, nil
	}
	tree, err := d.mergeTrees(ctx, m)
	if err != nil {
		return "", err
	}
	var id outputBuffer
	_, err = d.run(ctx, command{
		args: []string{"commit-tree", "-p", m.Base, "-p", m.Head, tree}, input: []byte(m.Message + "\n"), stdout: &id,
		env: []string{"GIT_AUTHOR_NAME=" + m.Author, "GIT_COMMITTER_NAME=" + m.Author, "EMAIL=" + m.Email},
	})
	return strings.TrimSpace(string(id)), err
}

// mergeTrees writes the merged tree, and returns its ID.
func (d *Dir) mergeTrees(ctx context.Context, m Merge) (string, error) {
	out := &limitedBuffer{limit: maxMergeOutput}
	_, err := d.run(ctx, command{
		args:   []string{"merge-tree", "--write-tree", "--name-only", "--no-messages", "-z", m.Base, m.Head},
		stdout: out, maxFileSize: MaxObjectSize, tiers: d.cache.memory[:readTiers],
	})
	// The output is the tree's ID, and then each path that conflicts.
	fields := strings.Split(strings.TrimRight(string(out.outputBuffer), "\x00"), "\x00")
	if !answeredNo(err) && !errors.Is(err, errOutputFull) {
		return fields[0], err
	}
	var names []string
	for i, path := range fields[1:] {
		if i == maxNamedConflicts {
			names = append(names, "and more")
			break
		}
		names = append(names, fmt.Sprintf("%.200q", path))
	}
	return "", fault.New(fault.Conflict,
		"the branches conflict ("+strings.Join(names, ", ")+"); merge the base into the branch, and review it again")
}

// answeredNo reports whether git exited with status 1, which these commands use for a negative result.
func answeredNo(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == 1
}
