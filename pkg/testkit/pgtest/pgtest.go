// Package pgtest gives each test a fresh, migrated database on the server in APIARY_TEST_POSTGRES.
// "make test" starts a temporary server with tools/pgtmp.
//
// Each database is cloned from a template and dropped when the test ends. The template is named
// after the hash of the schema. It is built under an advisory lock because test packages run in
// separate processes.
package pgtest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
)

// ChartMajor is the major version of Postgres in the Helm chart. CI runs on it, and the golden
// plans are from it.
const ChartMajor = 17

// These environment variables hold a superuser URL for the server, and its major version.
const (
	envURL   = "APIARY_TEST_POSTGRES"
	envMajor = "APIARY_TEST_POSTGRES_MAJOR"
)

const (
	// adminTimeout limits the time to create or drop a database.
	adminTimeout = time.Minute
	poolConns    = 8
	lockTemplate = 0x617069617279 // "apiary"
)

// databases maps each test to its database URL, so that all calls in a test share one database.
var databases sync.Map // testing.TB -> string

// New returns a pool of superuser connections to the test's database.
func New(tb testing.TB) *pgxpool.Pool {
	tb.Helper()
	return NewAs(tb, "")
}

// NewAs is like New, but the connections use the given role, such as "apiary_search".
func NewAs(tb testing.TB, role string) *pgxpool.Pool {
	tb.Helper()
	cfg := Config(tb)
	cfg.Role = role
	pool, err := postgres.NewPool(tb.Context(), cfg, postgres.PoolOptions{})
	if err != nil {
		tb.Fatalf("create pool: %v", err)
	}
	tb.Cleanup(pool.Close)
	return pool
}

// Config returns a pool configuration for the test's database, with no role set.
func Config(tb testing.TB) postgres.Config {
	tb.Helper()
	return postgres.Config{
		URL: config.NewSecret(URL(tb)), MaxConns: poolConns, StatementTimeout: 30 * time.Second,
		LockTimeout:   30 * time.Second,
		IdleTxTimeout: 30 * time.Second, ConnectTimeout: 10 * time.Second, MaxIdleTime: time.Hour, AppName: "pgtest",
	}
}

// URL returns the URL of the test's database, creating the database on first use.
func URL(tb testing.TB) string {
	tb.Helper()
	return database(tb, template)
}

// Empty creates a separate database with no migrations applied and returns its URL. options are
// clauses of CREATE DATABASE, such as "LOCALE 'C'".
func Empty(tb testing.TB, options ...string) string {
	tb.Helper()
	return create(tb, func(context.Context, *pgx.Conn, *url.URL) (string, error) { return "template0", nil }, options...)
}

func database(tb testing.TB, source func(context.Context, *pgx.Conn, *url.URL) (string, error)) string {
	tb.Helper()
	if cached, ok := databases.Load(tb); ok {
		return cached.(string)
	}
	dbURL := create(tb, source)
	databases.Store(tb, dbURL)
	tb.Cleanup(func() { databases.Delete(tb) })
	return dbURL
}

// create clones the database named by source and drops the clone when the test ends.
func create(
	tb testing.TB, source func(context.Context, *pgx.Conn, *url.URL) (string, error), options ...string,
) string {
	tb.Helper()
	server := serverURL(tb)
	name := "apiary_test_" + strings.ToLower(rand.Text()[:16])
	admin(tb, server, func(ctx context.Context, conn *pgx.Conn) error {
		from, err := source(ctx, conn, server)
		if err != nil {
			return err
		}
		return exec(ctx, conn, "CREATE DATABASE %s TEMPLATE %s STRATEGY FILE_COPY "+strings.Join(options, " "), name, from)
	})
	tb.Cleanup(func() {
		admin(tb, server, func(ctx context.Context, conn *pgx.Conn) error {
			return exec(ctx, conn, "DROP DATABASE IF EXISTS %s WITH (FORCE)", name)
		})
	})
	return withDatabase(server, name)
}

// template returns the name of the migrated template database, building it if necessary.
func template(ctx context.Context, conn *pgx.Conn, server *url.URL) (string, error) {
	name := "apiary_template_" + schema.Hash()
	exists := func() (bool, error) {
		var found bool
		err := conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)`, name).Scan(&found)
		return found, err
	}
	if found, err := exists(); found || err != nil {
		return name, err
	}
	if _, err := conn.Exec(ctx, `SELECT pg_advisory_lock($1)`, lockTemplate); err != nil {
		return "", err
	}
	defer conn.Exec(ctx, `SELECT pg_advisory_unlock($1)`, lockTemplate) //nolint:errcheck // released on disconnect anyway
	if found, err := exists(); found || err != nil {
		return name, err
	}
	// Build under a temporary name, dropping any leftovers from a crashed process.
	building := name + "_building"
	if err := exec(ctx, conn, "DROP DATABASE IF EXISTS %s WITH (FORCE)", building); err != nil {
		return "", err
	}
	if err := exec(ctx, conn, "CREATE DATABASE %s TEMPLATE template0", building); err != nil {
		return "", err
	}
	if err := migrate.Up(ctx, withDatabase(server, building)); err != nil {
		return "", err
	}
	if err := compactCatalogs(ctx, withDatabase(server, building)); err != nil {
		return "", err
	}
	return name, exec(ctx, conn, "ALTER DATABASE %s RENAME TO %s", building, name)
}

// compactCatalogs removes the dead rows that migrations leave in the system catalogs, which every
// clone would copy and read. Apiary's own tables stay without statistics, as in a new database.
func compactCatalogs(ctx context.Context, dbURL string) error {
	statements := []string{
		`VACUUM (FULL, FREEZE) pg_attribute, pg_class, pg_constraint, pg_depend, pg_index, pg_proc, pg_trigger, pg_type`,
		// The vacuum deletes the relation cache file. The next connection writes it again.
		`SELECT`,
	}
	for _, statement := range statements {
		conn, err := pgx.Connect(ctx, dbURL)
		if err != nil {
			return err
		}
		_, err = conn.Exec(ctx, statement)
		if err := errors.Join(err, conn.Close(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// admin runs fn on a connection to the server's default database. It ignores cancellation of the
// test's context so that it also works during cleanup.
func admin(tb testing.TB, server *url.URL, fn func(context.Context, *pgx.Conn) error) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(tb.Context()), adminTimeout)
	defer cancel()
	conn, err := pgx.Connect(ctx, server.String())
	if err != nil {
		tb.Fatalf("connect to Postgres at $%s: %v", envURL, err)
	}
	defer conn.Close(ctx) //nolint:errcheck // close errors are irrelevant
	if err := fn(ctx, conn); err != nil {
		tb.Fatalf("prepare a test database: %v", err)
	}
}

// exec runs statement after substituting names as quoted identifiers.
func exec(ctx context.Context, conn *pgx.Conn, statement string, names ...string) error {
	quoted := make([]any, len(names))
	for i, name := range names {
		quoted[i] = pgx.Identifier{name}.Sanitize()
	}
	_, err := conn.Exec(ctx, fmt.Sprintf(statement, quoted...))
	return err
}

func serverURL(tb testing.TB) *url.URL {
	tb.Helper()
	// The URL differs in each run. Go's test cache tracks os.Getenv, and would never reuse a result.
	text, _ := syscall.Getenv(envURL)
	_ = os.Getenv(envMajor) //nolint:forbidigo // another version must not reuse a result
	if text == "" {
		tb.Fatalf("%s is not set: run the tests with `make test PACKAGES=./DIRECTORY ARGS='-run NAME'`", envURL)
	}
	server, err := url.Parse(text)
	if err != nil {
		tb.Fatalf("parse %s: %v", envURL, err)
	}
	return server
}

func withDatabase(server *url.URL, name string) string {
	u := *server
	u.Path = "/" + name
	return u.String()
}
