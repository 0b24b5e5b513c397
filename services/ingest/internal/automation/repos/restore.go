package repos

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlMayWrite = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT ` + access.Admitted("$1", "$2") + ` AND ` + access.TimedOutUntil("$1", "$2") + ` IS NULL`)

var (
	errNotDeleted = fault.New(fault.NotFound, "no deleted repository that you may restore has this name")
	errCannotPost = fault.New(fault.Restricted, "you cannot restore a repository while you are banned or timed out")
)

// Handle registers the operations.
func (s *Store) Handle(m *httpapi.Mux) { m.Handle(api.RestoreRepository, s.restore) }

func (s *Store) restore(
	ctx context.Context, c httpapi.Caller, in api.DeletedRepositoryRef,
) (out api.RestoredRepository, err error) {
	if !gitrepo.ValidName(in.Name) {
		return out, errNotDeleted
	}
	_, err = s.DB.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		current, err := authorizeRestore(ctx, tx, in.Name)
		if err != nil {
			return err
		}
		tx.Audit(audit.TrashRestored, auditObject(in.Name, current.Channel))
		out.Channel = current.Channel
		out.Listed, err = Restore(ctx, tx, in.Name)
		return err
	})
	return out, err
}

// authorizeRestore admits a deleted repository's owner, and whoever could adopt it.
func authorizeRestore(ctx context.Context, tx *txn.Tx, name string) (current actorAccess, err error) {
	switch mayWrite, err := sqlMayWrite(tx.Community, tx.Actor).One(ctx, tx.Conn); {
	case err != nil:
		return current, fmt.Errorf("check access: %w", err)
	case !mayWrite:
		return current, errCannotPost
	}
	switch current, err = readAccess(ctx, tx, name); {
	case errors.Is(err, pgx.ErrNoRows), err == nil && !current.Deleted:
		return current, errNotDeleted
	case err != nil:
		return current, fmt.Errorf("read repository: %w", err)
	}
	v, err := current.permit(ctx, tx, func(actor actorAccess) policy.Verdict {
		return actor.authorize(gitrepo.Announcement{Channel: current.Channel, Adopt: true})
	})
	if err == nil && !v.Accepted() {
		err = errNotDeleted
	}
	return current, err
}
