package gitrepo

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// Ref namespaces that ordinary members may write to.
const (
	BranchPrefix = "refs/heads/"
	TagPrefix    = "refs/tags/"
)

// Limits on refs.
const (
	MaxRefs      = 10_000 // per repository, and per push
	MaxRefLength = 256    // bytes
)

// ErrTooManyRefs reports that a repository or a push would exceed MaxRefs. Most refs of a large
// mirror are pull requests.
var ErrTooManyRefs = fmt.Errorf("more than %d refs; push only branches and tags, with --all and --tags", MaxRefs)

// Refs maps full ref names to object IDs in hex.
type Refs map[string]string

// Update changes one ref. Old is empty if it creates the ref, and New is empty if it deletes it.
type Update struct {
	Ref, Old, New string
	// Forced is set if both IDs are present and New is not a descendant of Old.
	Forced bool
}

// Apply returns a copy of r with the updates applied. It fails unless each ref has its Old value.
func (r Refs) Apply(updates []Update) (Refs, error) {
	next := make(Refs, len(r))
	maps.Copy(next, r)
	for _, u := range updates {
		if next[u.Ref] != u.Old {
			return nil, fmt.Errorf("%s was updated by another push; fetch and try again", u.Ref)
		}
		next[u.Ref] = u.New
		if u.New == "" {
			delete(next, u.Ref)
		}
	}
	if len(next) > MaxRefs {
		return nil, ErrTooManyRefs
	}
	// Clients store refs as files. Git cannot detect this conflict between two concurrent pushes.
	for ref := range next {
		for dir := path.Dir(ref); len(dir) > 1; dir = path.Dir(dir) {
			if next[dir] != "" {
				return nil, fmt.Errorf("%s and %s cannot both exist", dir, ref)
			}
		}
	}
	return next, nil
}

// Head returns the default branch: current if it exists, or else main, master or the first branch.
func (r Refs) Head(current string) string {
	preferred := []string{current, BranchPrefix + "main", BranchPrefix + "master"}
	for _, ref := range slices.Concat(preferred, slices.Sorted(maps.Keys(r))) {
		if r[ref] != "" && strings.HasPrefix(ref, BranchPrefix) {
			return ref
		}
	}
	return current
}
