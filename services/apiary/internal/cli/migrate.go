package cli

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/services/apiary/internal/operator"
)

// databaseFlags are shared by the migrate commands.
type databaseFlags struct {
	URL config.Secret `name:"postgres.url" help:"Postgres URL. The user must own the schemas, and needs CREATEROLE if the service roles do not exist yet." env:"DATABASE_URL" required:""`
}

// Validate reports a malformed URL.
func (f *databaseFlags) Validate() error {
	if err := postgres.CheckURL(f.URL); err != nil {
		return fmt.Errorf("postgres: %w", err)
	}
	return nil
}

type migrateUpCmd struct {
	databaseFlags `embed:""`
}

func (c *migrateUpCmd) run(ctx context.Context, env env) error {
	return operator.MigrateUp(ctx, c.URL.Reveal(), env.Out)
}

type migrateStatusCmd struct {
	databaseFlags `embed:""`
}

func (c *migrateStatusCmd) run(ctx context.Context, env env) error {
	return operator.MigrateStatus(ctx, c.URL.Reveal(), env.Out)
}

type migrateRolesCmd struct {
	Owner string `arg:"" help:"Postgres user that owns the database and runs migrations."`
}

func (c *migrateRolesCmd) run(_ context.Context, env env) error {
	cfg := config.MustDefault(postgres.Config{})
	_, err := fmt.Fprint(env.Out, cfg.RoleScript(c.Owner))
	return err
}
