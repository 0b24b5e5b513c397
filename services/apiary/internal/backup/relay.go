package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// Makes the text of a row independent of the server's settings. Without row_security, a role that
// would see only some rows gets an error.
const sqlSetUp = `
SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = 0;
SET LOCAL timezone = 'UTC'; SET LOCAL datestyle = 'ISO'; SET LOCAL bytea_output = 'hex';
SET LOCAL extra_float_digits = 3; SET LOCAL client_encoding = 'UTF8'; SET LOCAL row_security = off;
SET LOCAL jit = off; SELECT ingest.begin_backup()`

var snapshotOptions = pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}

// Relay is the storage of a relay, which may be running.
type Relay struct {
	// DB connects as the database's owner. It needs two connections.
	DB      *pgxpool.Pool
	Objects objstore.Store
	// AllowDamaged turns missing or modified objects, forged events and broken audit logs into warnings.
	AllowDamaged bool
	// Warnf reports what the operator should know, and is required.
	Warnf func(format string, args ...any)
}

// schema returns the schema version. It must be this program's, which knows no newer tables.
func (r *Relay) schema(ctx context.Context) (int64, error) {
	have, err := migrate.SchemaVersion(ctx, r.DB)
	if err != nil {
		return 0, err
	}
	if want := schema.Version(); have != want {
		err = fmt.Errorf("the database has schema version %d instead of %d; "+
			"use the version of apiary that last migrated it, or finish an interrupted migration", have, want)
	}
	return have, err
}

// inTx runs fn while object deletion is paused. Unlike postgres.InTx, it never retries, because fn
// consumes a stream. fn may commit early, which also ends the pause.
func (r *Relay) inTx(ctx context.Context, opts pgx.TxOptions, fn func(pgx.Tx) error) error {
	tx, err := r.DB.BeginTx(ctx, opts)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback(ctx) }() // a failure closes the connection
	if _, err := tx.Exec(ctx, sqlSetUp); err != nil {
		return fmt.Errorf("start transaction: %w; connect as the database's owner", err)
	}
	if err := fn(tx); err != nil {
		return err
	}
	if err := tx.Commit(ctx); !errors.Is(err, pgx.ErrTxClosed) {
		return err
	}
	return nil
}

func (r *Relay) damaged(err error) error {
	if !r.AllowDamaged {
		return fmt.Errorf("%w; use --allow-damaged to continue anyway", err)
	}
	r.Warnf("%v", err)
	return nil
}

func auditRecord(c Community, action audit.Action, snapshot time.Time) *busv1.AuditRecord {
	return &busv1.AuditRecord{
		Community: int64(c.ID), Action: string(action), ObjectType: "community",
		Details: map[string]string{"snapshot": snapshot.UTC().Format(time.RFC3339)},
	}
}
