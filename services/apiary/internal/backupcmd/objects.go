package backupcmd

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Objects is the "apiary objects" command.
type Objects struct {
	DeleteOrphans bool `help:"Delete the orphaned objects. Never use this if another relay shares the bucket." env:"-"`

	StorageFlags `embed:""`
}

// Run implements command.Command. It fails if an object is missing.
func (c *Objects) Run(ctx context.Context, env command.Env) error {
	return c.with(ctx, env, false, func(relay *backup.Relay) error {
		var mismatches []backup.Mismatch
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
		if err := command.List(env, mismatches, nil, func(m backup.Mismatch) []any {
			if m.Missing {
				return []any{"missing", m.Key, m.Host}
			}
			return []any{"orphaned", m.Key}
		}); err != nil {
			return err
		}
		missing := len(mismatches) - len(orphans)
		env.Notef("%d objects stored, %d orphaned, %d missing", stored, len(orphans), missing)
		if c.DeleteOrphans {
			if err := deleteOrphans(ctx, env, relay, orphans, stored); err != nil {
				return err
			}
		}
		if missing > 0 {
			return fmt.Errorf("%d objects are missing; copy them from a backup or an earlier version of the bucket", missing)
		}
		return nil
	})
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
