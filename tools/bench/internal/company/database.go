package company

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	pglocal "github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	// relayKey is fixed, because a built company refuses other keys. It is also the audit key and the
	// escrow secret.
	relayKey = "00000000000000000000000000000000000000000000000000000000000000a1"
	// settleTimeout includes signing the state of every channel on a slow machine.
	settleTimeout = 30 * time.Minute

	// sqlSettled reports whether the server has finished the background work of earlier requests and migrations.
	sqlSettled = `
SELECT NOT EXISTS (SELECT FROM commitlog.cursors c JOIN commitlog.heads h USING (community_id)
        WHERE c.consumer IN ('search', 'workflow') AND c.seq < h.seq)
    AND NOT EXISTS (SELECT FROM search.rebuilds)
    AND NOT EXISTS (SELECT FROM workflow.river_job WHERE state IN ('available', 'running'))
    AND NOT EXISTS (SELECT FROM ingest.channels WHERE snapshot_due)
    AND NOT EXISTS (SELECT FROM ingest.channels WHERE members_due_at IS NOT NULL)
    AND NOT EXISTS (SELECT FROM ingest.communities WHERE members_due_at IS NOT NULL)
    AND NOT EXISTS (SELECT FROM ingest.group_syncs)`
)

// postgres is a private server that has pg_stat_statements.
type postgres struct {
	cluster *pglocal.Cluster
	pid     int
	admin   *pgx.Conn
}

func startDatabase(ctx context.Context, dir string) (*postgres, error) {
	if err := os.MkdirAll(dir, 0o711); err != nil { //nolint:gosec // Postgres can run as another user
		return nil, err
	}
	cfg := pglocal.Config{DataDir: filepath.Join(dir, "postgres"), MaxConns: 300, Throwaway: true}
	p, err := startPostgres(ctx, cfg)
	if err != nil {
		return nil, err
	}
	for _, setting := range []string{"shared_preload_libraries = pg_stat_statements", "shared_buffers = '1GB'"} {
		if _, err := p.admin.Exec(ctx, "ALTER SYSTEM SET "+setting); err != nil {
			return nil, errors.Join(err, p.stop(ctx))
		}
	}
	if err := p.stop(ctx); err != nil {
		return nil, err
	}
	if p, err = startPostgres(ctx, cfg); err != nil {
		return nil, err
	}
	err = p.admin.QueryRow(ctx, `SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)::int`).Scan(&p.pid)
	if err == nil {
		_, err = p.admin.Exec(ctx, `CREATE EXTENSION IF NOT EXISTS pg_stat_statements`)
	}
	if err != nil {
		return nil, errors.Join(err, p.stop(ctx))
	}
	return p, nil
}

func startPostgres(ctx context.Context, cfg pglocal.Config) (*postgres, error) {
	cluster, err := pglocal.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	admin, err := pgx.Connect(ctx, cluster.URL())
	if err != nil {
		return nil, errors.Join(err, cluster.Stop(ctx))
	}
	return &postgres{cluster: cluster, admin: admin}, nil
}

func (p *postgres) stop(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	return errors.Join(p.admin.Close(ctx), p.cluster.Stop(ctx))
}

// database is a connection to one of the server's databases.
type database struct {
	*pgx.Conn
	server    *postgres
	name, url string
}

// create replaces a database with a copy of template.
func (p *postgres) create(ctx context.Context, name, template string) (*database, error) {
	for _, statement := range []string{
		"DROP DATABASE IF EXISTS " + name + " WITH (FORCE)",
		"CREATE DATABASE " + name + " TEMPLATE " + template + " STRATEGY FILE_COPY",
	} {
		if _, err := p.admin.Exec(ctx, statement); err != nil {
			return nil, fmt.Errorf("create database %s: %w", name, err)
		}
	}
	return p.connect(ctx, name)
}

func (p *postgres) connect(ctx context.Context, name string) (*database, error) {
	u, err := url.Parse(p.cluster.URL())
	if err != nil {
		return nil, err
	}
	u.Path = "/" + name
	conn, err := pgx.Connect(ctx, u.String())
	return &database{Conn: conn, server: p, name: name, url: u.String()}, err
}

// copyOf returns a copy of a company, which it builds unless an earlier run has done so for this schema.
func (p *postgres) copyOf(ctx context.Context, bin string, s size, out io.Writer) (*database, error) {
	template := fmt.Sprintf("%s_%d", s.name, schema.Version())
	var built bool
	err := p.admin.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)`, template).Scan(&built)
	if err == nil && !built {
		fmt.Fprintf(out, "building the %s company\n", s.name)
		err = p.build(ctx, bin, s, template)
	}
	if err != nil {
		return nil, err
	}
	return p.create(ctx, "measured", template)
}

// build runs the server twice: to create the schema and the community, and to sign the state of what was
// loaded and index the profiles.
func (p *postgres) build(ctx context.Context, bin string, s size, name string) error {
	db, err := p.create(ctx, "building", "template0")
	if err != nil {
		return err
	}
	serve := func() error {
		server, err := db.serve(ctx, bin)
		if err != nil {
			return err
		}
		return errors.Join(db.settle(ctx), server.Stop(ctx))
	}
	if err = serve(); err == nil {
		err = load(ctx, db.Conn, s)
	}
	if err == nil {
		err = serve()
	}
	if err == nil {
		_, err = db.Exec(ctx, `VACUUM ANALYZE`)
	}
	if err := errors.Join(err, db.Close(ctx)); err != nil {
		return fmt.Errorf("build: %w", err)
	}
	_, err = p.admin.Exec(ctx, "ALTER DATABASE building RENAME TO "+name)
	return err
}

func (db *database) serve(ctx context.Context, bin string) (*local.Server, error) {
	return local.StartServer(ctx, local.AnyCPU, filepath.Join(bin, "apiary"), append([]string{
		"--postgres.url", db.url, "--ingest.relay-key", relayKey, "--workflow.push-allow", "127.0.0.1",
		"--audit.signing-key", relayKey, "--ingest.escrow-secret", relayKey,
	}, local.NoRateLimits...)...)
}

func (db *database) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		var settled bool
		if err := db.QueryRow(ctx, sqlSettled).Scan(&settled); err != nil || settled {
			return err
		}
		lifecycle.Sleep(ctx, 50*time.Millisecond)
	}
}

func (db *database) drop(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	closed := db.Close(ctx)
	_, err := db.server.admin.Exec(ctx, "DROP DATABASE IF EXISTS "+db.name+" WITH (FORCE)")
	return errors.Join(closed, err)
}

// bind replaces @community with the ID of the database's only community.
func bind(statement string) string {
	return strings.ReplaceAll(statement, "@community", "(SELECT min(id) FROM ingest.communities)")
}

// one returns the single value that a query selects.
func one[T any](ctx context.Context, r *run, query string, args ...any) (value T) {
	if err := r.db.QueryRow(ctx, bind(query), args...).Scan(&value); err != nil {
		r.check(fmt.Errorf("%s: %w", query, err))
	}
	return value
}
