package gitdir

import (
	"bytes"
	"context"
	"maps"
	"slices"
)

// Existing returns those of ids that d has.
func (d *Dir) Existing(ctx context.Context, ids []string) ([]string, error) {
	return d.filter(ctx, ids, revisions(ids, nil), "cat-file", "--batch-check=%(objectname)")
}

// Reaches reports whether a commit is reachable from those of tips that d has.
func (d *Dir) Reaches(ctx context.Context, tips []string, commit string) (bool, error) {
	ids := []string{commit}
	list := []string{"rev-list", "--max-count=1", "--ignore-missing", "--stdin"}
	unreachable, err := d.filter(ctx, ids, revisions(ids, tips), list...)
	return len(unreachable) == 0, err
}

// Unreachable returns the sorted elements of ids that d has, but that are not reachable from tips.
func (d *Dir) Unreachable(ctx context.Context, ids, tips []string) ([]string, error) {
	list := []string{"rev-list", "--objects", "--no-object-names", "--use-bitmap-index", "--ignore-missing", "--stdin"}
	suspects, err := d.filter(ctx, ids, revisions(ids, tips), list...)
	if err != nil || len(suspects) == 0 {
		return nil, err
	}
	// Without bitmaps, git has excluded only the files of the commits next to ids. Older ones can have a suspect too.
	reachable, err := d.filter(ctx, suspects, revisions(tips, nil), list...)
	return slices.DeleteFunc(suspects, func(id string) bool {
		_, found := slices.BinarySearch(reachable, id)
		return found
	}), err
}

// filter runs git, and returns the sorted elements of ids that are a whole line of its output.
func (d *Dir) filter(ctx context.Context, ids []string, input []byte, args ...string) ([]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	wanted := map[string]bool{}
	for _, id := range ids {
		wanted[id] = true
	}
	found := map[string]bool{}
	out := &lineWriter{visit: func(line string) {
		if wanted[line] {
			found[line] = true
		}
	}}
	_, err := d.run(ctx, command{args: args, input: input, stdout: out})
	return slices.Sorted(maps.Keys(found)), err
}

// lineWriter is an Output that keeps nothing. A list of all objects could take hundreds of megabytes.
type lineWriter struct {
	// visit receives each line. It receives them again if the command is repeated.
	visit func(line string)
	line  []byte // so far
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		w.line = append(w.line, part...)
		if line, isWhole := bytes.CutSuffix(w.line, []byte("\n")); isWhole {
			w.visit(string(line))
			w.line = w.line[:0]
		}
	}
	return len(p), nil
}

func (w *lineWriter) Reset() error {
	w.line = nil
	return nil
}
