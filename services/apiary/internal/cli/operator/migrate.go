package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// checkConnections fails unless the database allows the given number of connections.
func checkConnections(ctx context.Context, url string, needed int) error {
	limit, err := postgres.ConnectionLimit(ctx, url)
	if err != nil || needed <= limit {
		return err
	}
	return fmt.Errorf("the services can open %d connections, but the database allows %d; raise max_connections, "+
		"lower --postgres.max-conns or the maximum number of replicas, or use a transaction pooler", needed, limit)
}

// checkNeighbors refuses a database that shares a login with another installation on its server.
func checkNeighbors(ctx context.Context, url string) error {
	conn, err := postgres.Session{Name: "apiary-migrate"}.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx) //nolint:errcheck // it has only read
	exposures, err := postgres.Exposures(ctx, conn)
	for _, problem := range exposures {
		err = errors.Join(err, migrate.RefusalError(problem+". "+postgres.ExposureRemedy))
	}
	return err
}

// MigrateUp applies pending migrations and prints their names, if the database allows that many
// connections. A refused migration has the exit code command.Rejected, so that the chart's Job does not
// try again.
func MigrateUp(ctx context.Context, url string, connections int, env command.Env) error {
	awaitPostgres(ctx, url, env)
	if err := checkConnections(ctx, url, connections); err != nil {
		return err
	}
	before, err := migrate.List(ctx, url)
	if err == nil {
		err = checkNeighbors(ctx, url)
	}
	if err == nil {
		err = migrate.Up(ctx, url)
	}
	if errors.As(err, new(migrate.RefusalError)) {
		return command.WithCode(command.Rejected, err)
	}
	if err != nil {
		return err
	}
	applied := []string{}
	for _, m := range before {
		if !m.Applied {
			applied = append(applied, m.Name)
		}
	}
	if len(applied) == 0 {
		return env.Print(command.Fields{"applied": applied}, "the schema is up to date")
	}
	return env.Print(command.Fields{"applied": applied}, "applied %s", strings.Join(applied, "\napplied "))
}

// MigrateStatus prints the version, state and name of each migration.
func MigrateStatus(ctx context.Context, url string, env command.Env) error {
	migrations, err := migrate.List(ctx, url)
	if err != nil {
		return err
	}
	items := make([]command.Fields, len(migrations))
	for i, m := range migrations {
		items[i] = command.Fields{"version": m.Version, "state": "pending", "name": m.Name}
		if m.Applied {
			items[i]["state"] = "applied"
		}
	}
	return command.List(env, items, nil, func(m command.Fields) []any {
		return []any{m["version"], m["state"], m["name"]}
	})
}
