package migrations

import (
	"context"
	"database/sql"
	"log/slog"

	"github.com/pressly/goose/v3"
	"github.com/riverqueue/river/riverdriver/riverdatabasesql"
	"github.com/riverqueue/river/rivermigrate"
)

// riverSchemaVersion pins River's schema. If a River upgrade needs a newer one, add a migration.
const riverSchemaVersion = 8

// River returns the migration that creates the workflow service's job tables. It delegates to
// River's migrator, which resumes after an interruption.
func River() *goose.Migration {
	m := goose.NewGoMigration(111, &goose.GoFunc{RunDB: migrateRiver}, nil)
	m.Source = "00111_river.go"
	return m
}

func migrateRiver(ctx context.Context, db *sql.DB) error {
	migrator, err := rivermigrate.New(riverdatabasesql.New(db), &rivermigrate.Config{
		Schema: "workflow", Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, &rivermigrate.MigrateOpts{TargetVersion: riverSchemaVersion})
	return err
}
