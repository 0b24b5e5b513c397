package operator

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/command"
)

// Objects is the "apiary objects" command.
type Objects struct {
	DeleteOrphans bool `help:"Delete the orphaned objects. Never use this if another relay shares the bucket." env:"-"`

	StorageFlags `embed:""`
}

// Run implements command.Command. It fails if an object is missing.
func (c *Objects) Run(ctx context.Context, env command.Env) error {
	storage, err := c.resolve(ctx)
	if err != nil {
		return err
	}
	return storage.with(ctx, env, false, func(relay *backup.Relay) error {
		mismatches := []backup.Mismatch{}
		var orphans []string
		stored, err := relay.CompareObjects(ctx, func(m backup.Mismatch) error {
			mismatches = append(mismatches, m)
			if !m.Missing {
				orphans = append(orphans, m.Key)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := printMismatches(env, mismatches, stored, len(orphans)); err != nil {
			return err
		}
		if c.DeleteOrphans {
			if err := deleteOrphans(ctx, env, relay, orphans, stored); err != nil {
				return err
			}
		}
		if missing := len(mismatches) - len(orphans); missing > 0 {
			return fmt.Errorf("%d objects are missing; copy them from a backup or an earlier version of the bucket", missing)
		}
		return nil
	})
}

func printMismatches(env command.Env, mismatches []backup.Mismatch, stored int64, orphans int) error {
	var rows [][]any
	for _, m := range mismatches {
		if m.Missing {
			rows = append(rows, []any{"missing", m.Key, m.Host})
		} else {
			rows = append(rows, []any{"orphaned", m.Key})
		}
	}
	summary := fmt.Sprintf("%d objects stored, %d orphaned, %d missing", stored, orphans, len(mismatches)-orphans)
	return env.Table(command.Fields{"stored": stored, "mismatches": mismatches}, append(rows, []any{summary}))
}

func deleteOrphans(ctx context.Context, env command.Env, relay *backup.Relay, orphans []string, stored int64) error {
	if stored > 0 && int64(len(orphans)) == stored {
		return command.Usagef("the database refers to none of the objects, so it may be the wrong one; nothing was deleted")
	}
	for _, key := range orphans {
		if err := relay.Objects.Delete(ctx, key); err != nil {
			return err
		}
	}
	env.Notef("deleted %d orphaned objects", len(orphans))
	return nil
}
