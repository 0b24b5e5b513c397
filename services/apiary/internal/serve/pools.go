package serve

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

const (
	// unpooledConns are the instance lock's connection, the job queue's listener, and two for a backup.
	unpooledConns = 4
	// minPoolConns leaves a service one connection for requests while two do background work.
	minPoolConns = 3
)

// fitPools shrinks the services' pools if Postgres allows fewer connections than they could open. Requests
// then wait for a connection instead of failing with "too many clients".
func (p *process) fitPools(ctx context.Context, url config.Secret) error {
	limit, err := postgres.ConnectionLimit(ctx, url.Reveal())
	if err != nil {
		return err
	}
	pools := len(postgres.Roles())
	size := (limit - unpooledConns) / pools
	switch {
	case size >= int(p.cfg.Postgres.MaxConns):
		return nil
	case size < minPoolConns:
		return fmt.Errorf("the database allows %d connections, but Apiary needs %d; raise max_connections, or the "+
			"CONNECTION LIMIT of the database or the user", limit, minPoolConns*pools+unpooledConns)
	}
	p.env.Log.WarnContext(ctx, "lowered --postgres.max-conns to fit the database's connection limit",
		slog.Int("max_conns", size), slog.Int("limit", limit))
	p.cfg.Postgres.MaxConns = int32(size)
	return nil
}
