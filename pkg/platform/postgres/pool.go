package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/exaring/otelpgx"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stall"
)

// responseGrace is how much longer than the statement timeout a client waits for a response. The
// server cannot enforce that timeout while it is frozen, and does not apply it to a commit.
const responseGrace = 5 * time.Second

// readOnlyLifetime is how long a writable pool uses a session that the server has made read-only. A session
// keeps the defaults of its database and role, so only a new one can find that writes are allowed again.
const readOnlyLifetime = 2 * time.Second

// openedAt is the key of a connection's start time in its custom data.
const openedAt = "apiary.opened_at"

// Config configures a connection pool.
type Config struct {
	URL              config.Secret `help:"Postgres URL, such as postgres://user:password@host:5432/apiary. The user must be a member of the service roles. Behind a transaction pooler, add ?pool_mode=transaction. If unset, the all-in-one runs its own server." env:"DATABASE_URL" placeholder:"URL"`
	MaxConns         int32         `help:"Maximum number of connections per service." default:"10"`
	StatementTimeout time.Duration `help:"Maximum duration of a SQL statement. 0 disables the timeout." default:"10s" min:"0" advanced:""`

	// Role is assumed by every connection. If empty, the login role is used.
	Role string `group:"internal"`
	// AppName is the application_name shown in pg_stat_activity.
	AppName string `default:"apiary" group:"internal"`
	// LockTimeout is the maximum time a statement waits for a lock. 0 disables the timeout.
	LockTimeout time.Duration `default:"3s" min:"0" group:"internal"`
	// IdleTxTimeout is the maximum idle time within a transaction. 0 disables the timeout.
	IdleTxTimeout time.Duration `default:"10s" min:"0" group:"internal"`
	// ConnectTimeout is the maximum time to open a connection.
	ConnectTimeout time.Duration `default:"5s" group:"internal"`
	// MaxIdleTime is how long the pool keeps a connection that it does not use. A new connection must plan
	// every statement again, so a short time adds work just when a burst needs more connections.
	MaxIdleTime time.Duration `default:"30m" group:"internal"`
}

// Validate reports all invalid settings.
func (c *Config) Validate() error { return errors.Join(CheckURL(c.URL), config.CheckRanges(c)) }

// CheckURL validates the syntax of a Postgres URL without connecting. The error never contains the
// password.
func CheckURL(url config.Secret) error {
	if _, err := pgx.ParseConfig(url.Reveal()); err != nil {
		// pgx quotes the URL, and cannot find the password in a malformed URL.
		if parse, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
			parse.ConnString = url.String()
		}
		if strings.Contains(err.Error(), "failed to parse as") {
			err = errors.New("invalid syntax; check the port, and percent-encode special characters in the password")
		}
		return fmt.Errorf("url must be a Postgres URL such as postgres://user@host:5432/database: %w", err)
	}
	return nil
}

// Querier runs a query that returns one row. Pools, connections and transactions implement it.
type Querier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// PoolOptions holds the pool settings that are chosen by code rather than by the operator.
type PoolOptions struct {
	// ReadOnly makes transactions read-only regardless of the role's privileges. It has no effect
	// behind a pooler.
	ReadOnly bool
	// Standby makes the pool connect only to standbys instead of the primary.
	Standby bool
	// OnStorageError, if set, is called when a statement fails because the disk is full, faulty or
	// read-only. It must not block.
	OnStorageError func(error)
	// AfterConnect, if set, is called with each new connection. If it fails, the connection fails.
	AfterConnect func(context.Context, *pgx.Conn) error
	// Admit, if set, is called with each connection that the pool is about to hand out. If it
	// fails, the caller gets the error instead of the connection.
	Admit func(context.Context, *pgx.Conn) error
	// Log, if set, reports changes of the file that the URL came from.
	Log *slog.Logger
	// TracerProvider, if set, records a span for each statement.
	TracerProvider trace.TracerProvider
	// MeterProvider, if set, exports connection and wait metrics.
	MeterProvider metric.MeterProvider
}

// NewPool returns a pool without waiting for the server. Statements fail until a primary is
// reachable; standbys are skipped. Writable pools override synchronous_commit = off so that commits
// are durable. Each new connection has the URL's current [Login]. The caller must close the pool.
//
// A call fails if the server is silent for five seconds longer than the statement timeout, and at
// once while the server is known to be stalled. IsUnavailable reports true for both.
//
// The server may be behind a transaction pooler, so callers must not rely on session state such as
// SET, LISTEN or session-level advisory locks.
func NewPool(ctx context.Context, cfg Config, opts PoolOptions) (*pgxpool.Pool, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configure postgres: %w", err)
	}
	pc, err := Session{
		Name: cfg.AppName, Role: cfg.Role, Settings: cfg.sessionSettings(cfg.Role), Unlimited: true,
		ReadOnly: opts.ReadOnly, Standby: opts.Standby,
	}.Config(cfg.URL.Reveal())
	if err != nil {
		return nil, err
	}
	pc.BeforeConnect = NewLogin(cfg.URL, opts.Log).BeforeConnect
	pc.MaxConns = cfg.MaxConns
	pc.MaxConnIdleTime = cfg.MaxIdleTime
	// The check closes idle connections, but also reverses the order in which the pool offers the others. More
	// frequent checks would therefore keep twice as many in use.
	pc.HealthCheckPeriod = min(cfg.MaxIdleTime, pc.HealthCheckPeriod)
	pc.MaxConnLifetime = time.Hour
	pc.MaxConnLifetimeJitter = 10 * time.Minute
	pc.ConnConfig.ConnectTimeout = cfg.ConnectTimeout
	pc.ConnConfig.OnNotice = failUnreplicatedCommit
	if cfg.StatementTimeout > 0 {
		guardConnections(pc, cfg.StatementTimeout+responseGrace)
	}
	setUp := pc.AfterConnect
	pc.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, cfg.ConnectTimeout)
		defer cancel()
		conn.PgConn().CustomData()[openedAt] = time.Now()
		if err := setUp(ctx, conn); err != nil || opts.AfterConnect == nil {
			return err
		}
		return opts.AfterConnect(ctx, conn)
	}
	pc.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (keep bool, _ error) {
		switch {
		case !opts.ReadOnly && isStaleReadOnly(conn.PgConn()):
			return false, nil // the pool gives the caller another connection
		case opts.Admit != nil:
			return true, opts.Admit(ctx, conn)
		}
		return true, nil
	}
	keepOpen := pc.ConnConfig.OnPgError
	pc.ConnConfig.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		if opts.OnStorageError != nil && (err.Code == codeDiskFull || err.Code == codeIOError || err.Code == codeReadOnly) {
			opts.OnStorageError(err)
		}
		return keepOpen(conn, err)
	}
	// Skip the tracer for a no-op provider, because it builds attributes for every statement.
	if _, off := opts.TracerProvider.(noop.TracerProvider); opts.TracerProvider != nil && !off {
		pc.ConnConfig.Tracer = otelpgx.NewTracer(otelpgx.WithTracerProvider(opts.TracerProvider),
			otelpgx.WithDisableConnectionDetailsInAttributes(), otelpgx.WithSpanNameFunc(stmt.NameOf))
	}
	pool, err := pgxpool.NewWithConfig(ctx, pc)
	if err != nil {
		return nil, fmt.Errorf("create postgres pool: %w", err)
	}
	if opts.MeterProvider != nil {
		if err := otelpgx.RecordStats(pool, otelpgx.WithStatsMeterProvider(opts.MeterProvider)); err != nil {
			pool.Close()
			return nil, fmt.Errorf("register postgres pool metrics: %w", err)
		}
	}
	return pool, nil
}

// isStaleReadOnly needs no round trip, because the server reports each change of the parameter.
func isStaleReadOnly(conn *pgconn.PgConn) bool {
	opened, _ := conn.CustomData()[openedAt].(time.Time)
	return conn.ParameterStatus("default_transaction_read_only") == "on" && time.Since(opened) > readOnlyLifetime
}

// guardConnections makes pc dial through a stall.Guard. The probe connects like the pool does,
// which includes a query, so it also sees through a pooler.
func guardConnections(pc *pgxpool.Config, timeout time.Duration) {
	unguarded := pc.Copy()
	pc.ConnConfig.DialFunc = stall.NewGuard(pc.ConnConfig.DialFunc, timeout, func(ctx context.Context) error {
		return Probe(ctx, unguarded)
	}).Dial
}
