package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/operator"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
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

	Connections int `help:"Fail before migrating unless the database allows this many connections." env:"-" placeholder:"N"`
}

func (c *migrateUpCmd) Run(ctx context.Context, env command.Env) error {
	return operator.MigrateUp(ctx, c.URL.Reveal(), c.Connections, env)
}

type migrateStatusCmd struct {
	databaseFlags `embed:""`
}

func (c *migrateStatusCmd) Run(ctx context.Context, env command.Env) error {
	return operator.MigrateStatus(ctx, c.URL.Reveal(), env)
}

type optionalService struct {
	databaseFlags `embed:""`

	Service string `arg:"" enum:"audit,workflow,media" help:"The service: audit, workflow or media."`
}

type migrateDisableCmd struct {
	optionalService `embed:""`
}

func (*migrateDisableCmd) Help() string {
	return "The service never gets what it has not processed yet, or what happens until you enable it again. That " +
		"includes audit entries, and erasures of the data that it still holds."
}

func (c *migrateDisableCmd) Run(ctx context.Context, env command.Env) error {
	return operator.SetServiceEnabled(ctx, c.URL.Reveal(), c.Service, false, env)
}

type migrateEnableCmd struct {
	optionalService `embed:""`
}

func (c *migrateEnableCmd) Run(ctx context.Context, env command.Env) error {
	return operator.SetServiceEnabled(ctx, c.URL.Reveal(), c.Service, true, env)
}

type migrateRolesCmd struct {
	Owner string `arg:"" help:"Postgres user that owns the database and runs migrations."`
}

func (c *migrateRolesCmd) Run(_ context.Context, env command.Env) error {
	cfg := config.MustDefault(postgres.Config{})
	script := strings.TrimSuffix(cfg.RoleScript(c.Owner), "\n")
	return env.Print(command.Fields{"sql": script}, "%s", script)
}
