// Package database provides Postgres pools to the services that package boot assembles. It is a
// separate package so that the gateway and fanout do not link the driver.
package database

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	"github.com/apiary-relay/apiary/pkg/platform/recent"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
)

const (
	sqlSynchronous = `SELECT /* pkg/platform/boot/database/database.go */
    pg_catalog.current_setting('synchronous_standby_names') <> ''`
	// standbyStall is the wait after which the standby counts as down. A check that had less time left
	// proves nothing.
	standbyStall = 2 * time.Second
	// startupWait limits the wait for the first connection, because a service starts without Postgres.
	startupWait = 2 * time.Second
)

// Connector implements boot.Connector. It is also the configuration struct for the postgres.*
// settings.
type Connector postgres.Config

// Validate reports invalid settings. An empty URL is allowed until Open is called.
func (c *Connector) Validate() error { return (*postgres.Config)(c).Validate() }

// Open creates a pool without waiting for the server. Its application_name is like "apiary-ingest".
func (c *Connector) Open(ctx context.Context, db boot.Database, deps rpc.Deps) (boot.Pool, error) {
	if !c.URL.IsSet() {
		return nil, errors.New("no database configured; set --postgres.url or DATABASE_URL")
	}
	cfg := postgres.Config(*c)
	cfg.Role = db.Role
	cfg.AppName = strings.ReplaceAll(db.Role, "_", "-")
	pool := &checkedPool{cfg: cfg, readOnly: db.ReadOnly, credentials: deps.Credentials, failure: make(chan error, 1)}
	var err error
	pool.Pool, err = postgres.NewPool(ctx, cfg, postgres.PoolOptions{
		OnStorageError: pool.storageError.Set, AfterConnect: pool.checkSchema, Admit: pool.admit,
		ReadOnly: db.ReadOnly, Log: deps.Log, TracerProvider: deps.TracerProvider, MeterProvider: deps.MeterProvider,
	})
	if err != nil {
		return nil, err
	}
	return pool, nil
}

// Pool returns the service's pool, or nil if its descriptor has no Database.
func Pool(env *boot.Env) *pgxpool.Pool {
	if pool, ok := env.DB.(*checkedPool); ok {
		return pool.Pool
	}
	return nil
}

// OpenStandby returns a pool like the service's own for the standby at url, or nil if url is not
// set. It is closed together with the service's pool. Call it at most once.
//
//nolint:contextcheck // the pool connects lazily and outlives its caller
func OpenStandby(env *boot.Env, url config.Secret) (standby *pgxpool.Pool, err error) {
	if pool, ok := env.DB.(*checkedPool); ok && url.IsSet() {
		cfg := pool.cfg
		cfg.URL = url
		standby, err = postgres.NewPool(context.Background(), cfg, postgres.PoolOptions{
			ReadOnly: true, Standby: true, Log: env.Log, TracerProvider: env.TracerProvider,
		})
		pool.standby = standby
	}
	return standby, err
}

// Writable returns a function that fails while commits are known to be waiting for a synchronous
// standby. Services call it to refuse a client's write at once. Such a write would time out, and
// stay visible although a failover can lose it. postgres.IsTimeout reports true for the error.
func Writable(env *boot.Env) func() error {
	if pool, ok := env.DB.(*checkedPool); ok {
		return pool.standbyError.Get
	}
	return nil
}

// checkedPool extends Ping to cover writes.
type checkedPool struct {
	*pgxpool.Pool
	readOnly     bool
	storageError recent.Error
	standbyError recent.Error
	failure      chan error // holds the first error that must stop the service
	cfg          postgres.Config
	standby      *pgxpool.Pool // set by OpenStandby

	credentials *serviceauth.Credentials               // may be nil
	register    func(context.Context, *pgx.Conn) error // set by RequireKeys
	registered  atomic.Bool
	migrated    atomic.Bool // Reach has found the schema current
}

func (p *checkedPool) fail(err error) {
	select {
	case p.failure <- err:
	default:
	}
}

// Run fails as soon as a connection finds that the schema is too new for this program, or that one
// of the service's keys is not current. If Postgres is reachable, that happens before it calls
// ready.
func (p *checkedPool) Run(ctx context.Context, ready func()) error {
	first, cancel := context.WithTimeout(ctx, startupWait)
	conn, err := p.Acquire(first)
	cancel()
	switch {
	case errors.Is(err, migrate.ErrSchemaTooNew):
		return err
	case errors.Is(err, keystate.ErrNotCurrent): // a restart would not help
		return boot.ConfigError(err)
	case err == nil:
		conn.Release()
	}
	ready()
	var recheck <-chan time.Time
	if p.hasKeys() {
		recheck = time.Tick(keyInterval)
	}
	for {
		select {
		case err := <-p.failure:
			return err
		case <-recheck:
			p.recheckKeys(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// IsCrowded implements boot.Pool. It does not wait for a pool to be exhausted, because a service can keep
// some connections in reserve.
func (p *checkedPool) IsCrowded() bool {
	most := max(p.cfg.MaxConns*2/3, 1)
	return p.Stat().AcquiredConns() >= most || p.standby != nil && p.standby.Stat().AcquiredConns() >= most
}

// Close closes the pool and any standby pool.
func (p *checkedPool) Close() {
	p.Pool.Close()
	if p.standby != nil {
		p.standby.Close()
	}
}

// Reach implements boot.Pool.
func (p *checkedPool) Reach(ctx context.Context) error {
	if !p.migrated.Load() {
		if err := migrate.CheckSchema(ctx, p.Pool); err != nil {
			return err
		}
		p.migrated.Store(true)
	}
	if p.Stat().AcquiredConns() < p.cfg.MaxConns {
		return p.Pool.Ping(ctx)
	}
	// Both an overload and a silent server exhaust the pool. Only a new connection tells them apart.
	err := postgres.Probe(ctx, p.Config())
	if _, responded := errors.AsType[*pgconn.PgError](err); responded { // for example, "too many clients"
		return nil
	}
	return err
}

// Ping fails if the server is unreachable, commits are blocked on a synchronous standby, or a
// statement recently had a storage error. A probe could not detect a full disk, because small
// writes reuse allocated space.
func (p *checkedPool) Ping(ctx context.Context) error {
	conn, err := p.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	if err := conn.Ping(ctx); err != nil {
		return err
	}
	if err := p.storageError.Get(); err != nil {
		return fmt.Errorf("write to Postgres: %w", err)
	}
	if p.readOnly {
		return nil
	}
	return p.checkStandby(ctx, conn)
}

// checkStandby waits for the synchronous standby, if there is one, and updates standbyError.
func (p *checkedPool) checkStandby(ctx context.Context, conn *pgxpool.Conn) error {
	var synchronous bool
	if err := conn.QueryRow(ctx, sqlSynchronous).Scan(&synchronous); err != nil {
		return err
	}
	start := time.Now()
	if synchronous {
		if _, err := conn.Exec(ctx, postgres.ReplicationBarrier); err != nil {
			err = fmt.Errorf("wait for synchronous replication: %w", err)
			if errors.Is(err, context.DeadlineExceeded) && time.Since(start) >= standbyStall {
				p.standbyError.Set(err)
			}
			return err
		}
	}
	p.standbyError.Set(nil)
	return nil
}

// checkSchema stops the service if the schema no longer supports this program (ADR 97).
func (p *checkedPool) checkSchema(ctx context.Context, conn *pgx.Conn) error {
	err := migrate.CheckOldestVersion(ctx, conn)
	if errors.Is(err, migrate.ErrSchemaTooNew) {
		p.fail(err)
	}
	return err
}
