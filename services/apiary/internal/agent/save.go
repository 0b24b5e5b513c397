package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

// This file moves a thread's files in and out of a container. If they are too large, caches go first, and then the
// files that Git ignores. The work of earlier turns is never deleted to make room for a later one.

// cleanScript deletes the ignored files in each clone, and prints their names. Git keeps nested clones.
const cleanScript = `find . "$HOME" -maxdepth 4 -name .git -prune 2>/dev/null | while read -r dir; do
	git -C "${dir%/.git}" clean -dfX
done 2>/dev/null | sed -n 's/^Removing //p'`

func (c *container) restore(ctx context.Context, t *thread) error {
	if t.isNew {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	err := t.read(archiveFile, func(archive io.Reader) error { return c.Restore(ctx, helper.Files, archive) })
	if errors.As(err, new(helper.Error)) { // otherwise every later turn would fail too
		return errors.Join(fmt.Errorf("this thread's files could not be restored, so I deleted them: %w", err), t.clear())
	}
	if err != nil || t.CacheBytes == 0 {
		return err
	}
	err = t.read(cacheFile, func(archive io.Reader) error { return c.Restore(ctx, helper.Caches, archive) })
	if errors.Is(err, os.ErrNotExist) || errors.As(err, new(helper.Error)) {
		c.deleted = append(c.deleted, "This thread's caches had been deleted to make room for other threads.")
		return nil
	}
	return err
}

// save keeps up to limit bytes for the next turn, even if ctx is done. If it fails, the thread keeps the files of
// its previous turn.
func (c *container) save(ctx context.Context, t *thread, limit int64) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transferTimeout)
	defer cancel()
	exceeded := "thread's files exceeded " + humanize.IBytes(uint64(limit))
	files := func(archive io.Writer) error { return c.Save(ctx, helper.Files, archive, limit) }
	err := t.saveFiles(files)
	if errors.Is(err, helper.ErrTooLarge) {
		cleanCtx, cancel := context.WithTimeout(ctx, afterTurnTimeout)
		names, _ := c.runScript(cleanCtx, helper.WorkDir, c.env, cleanScript) // only the size shows that it worked
		cancel()
		if err = t.saveFiles(files); err == nil {
			c.deleted = append(c.deleted, fmt.Sprintf("This %s, so I deleted those that Git ignores: `%.300s`.",
				exceeded, strings.Join(strings.Fields(names), " ")))
		}
	}
	if errors.Is(err, helper.ErrTooLarge) {
		return fmt.Errorf("this %s without their caches, so I discarded this turn's changes to them", exceeded)
	}
	if err == nil {
		err = t.saveCaches(limit, func(archive io.Writer) error { return c.Save(ctx, helper.Caches, archive, limit) })
	}
	if errors.Is(err, helper.ErrTooLarge) {
		c.deleted = append(c.deleted, "This "+exceeded+", so I deleted its caches, such as `~/.cache`. My work is kept.")
		return nil
	}
	if err != nil {
		return fmt.Errorf("save this turn's files: %w", err)
	}
	return nil
}

// describeDeletions returns Markdown for the end of a reply.
func (c *container) describeDeletions() string {
	if len(c.deleted) == 0 {
		return ""
	}
	return "\n\n(" + strings.Join(c.deleted, " ") + ")"
}
