package features

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5"

	postgres "github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// database is in the server's private Postgres. It serves for baselines, and for checking what no user can see.
type database struct {
	*run
	url string
}

func (r *run) database(name string) database { return r.databaseOf(r.server, name) }

func (r *run) databaseOf(server *local.Server, name string) database {
	address, err := postgres.RunningURL(filepath.Join(server.DataDir(), "postgres"))
	r.check(err)
	return database{r, strings.Replace(address, "/apiary?", "/"+name+"?", 1)}
}

func (db database) with(ctx context.Context, use func(*pgx.Conn) error) {
	conn, err := pgx.Connect(ctx, db.url)
	if err != nil {
		db.check(err)
		return
	}
	db.check(use(conn))
	db.check(conn.Close(ctx))
}

// exec runs a statement, and returns its cost.
func (db database) exec(ctx context.Context, statement string, args ...any) (used cost) {
	db.with(ctx, func(conn *pgx.Conn) (err error) {
		used = db.time(ctx, db.server.PID, func() { _, err = conn.Exec(ctx, statement, args...) })
		return err
	})
	return used
}

// countImported returns the number of imported messages.
func (db database) countImported(ctx context.Context) (n int) {
	db.with(ctx, func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `SELECT count(*) FROM ingest.events WHERE `+isImported).Scan(&n)
	})
	return n
}

// until polls until a query returns true.
func (db database) until(ctx context.Context, query string) {
	db.with(ctx, func(conn *pgx.Conn) error {
		db.await(ctx, func() error {
			var met bool
			if db.check(conn.QueryRow(ctx, query).Scan(&met)); !met {
				return errors.New("still false: " + query)
			}
			return nil
		})
		return nil
	})
}

// client runs one of Postgres's client programs on the database, and returns its cost.
func (db database) client(ctx context.Context, program string, args ...string) cost {
	installed, err := postgres.Find(ctx)
	if err != nil {
		db.check(err)
		return cost{}
	}
	return db.time(ctx, db.server.PID, func() {
		db.command(ctx, installed[0].Command(program), append(args, "--dbname", db.url)...)
	})
}

// dumpAndRestore copies the server's database to a new one. It returns the copy and the costs of both steps.
func (r *run) dumpAndRestore(ctx context.Context) (_ database, dump, restore cost) {
	original := r.database("apiary")
	dump = original.client(ctx, "pg_dump", "--format=custom", "--file", r.path("dump"))
	original.exec(ctx, `CREATE DATABASE baseline TEMPLATE template0`)
	restored := r.database("baseline")
	return restored, dump, restored.client(ctx, "pg_restore", "--jobs=2", r.path("dump"))
}
