package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Epoch is a SQL expression of type bigint that changes whenever committed transactions may
// have been lost. Versions and sequence numbers are comparable only under the same value.
//
// A failover or a physical restore changes the server's start time, and a logical restore changes
// the table's file. A plain restart also changes the value, which only costs a cache refresh.
const Epoch = `pg_catalog.hashtextextended(pg_catalog.pg_relation_filepath('public.apiary_migrations'),
    (extract(epoch FROM pg_catalog.pg_postmaster_start_time()) * 1000000)::bigint)`

// ReplicationBarrier is a statement that makes its transaction's commit wait for the synchronous
// standbys, even if the transaction changes nothing. It does nothing if none are configured.
//
// A commit whose wait was interrupted is visible on the primary but can be lost in a failover. A
// retry that finds its work already done must therefore pass the barrier before it reports success.
// Postgres waits only for transactions that wrote WAL, so the barrier writes an empty message.
const ReplicationBarrier = `SELECT /* pkg/platform/postgres/durable.go */
    pg_catalog.pg_logical_emit_message(true, 'apiary', '')
WHERE pg_catalog.current_setting('synchronous_standby_names') <> ''`

// ErrEpochChanged means that a failover or restart may have invalidated an earlier read.
// IsUnavailable reports true for it.
var ErrEpochChanged = errors.New("the database failed over or restarted")

const selectEpoch = `SELECT /* pkg/platform/postgres/durable.go */ ` + Epoch

// ReadEpoch returns the current Epoch.
func ReadEpoch(ctx context.Context, q Querier) (epoch int64, err error) {
	if err := q.QueryRow(ctx, selectEpoch).Scan(&epoch); err != nil {
		return 0, fmt.Errorf("read epoch: %w", err)
	}
	return epoch, nil
}

// AwaitReplication runs ReplicationBarrier in its own transaction, after a read that found a write
// already done. epoch is a Epoch from before or during that read. If it is no longer current,
// the write may be lost, and AwaitReplication returns ErrEpochChanged.
func AwaitReplication(ctx context.Context, pool *pgxpool.Pool, epoch int64) error {
	var current int64
	err := pool.QueryRow(ctx, selectEpoch+`, (`+ReplicationBarrier+`)`).Scan(&current, nil)
	if err == nil && current != epoch {
		err = ErrEpochChanged
	}
	if err != nil {
		return fmt.Errorf("wait for synchronous replication: %w", err)
	}
	return nil
}

// failUnreplicatedCommit is a notice handler. If a commit's wait for the standby is canceled, for
// example by pg_cancel_backend, Postgres sends a warning and then reports success. A handler cannot
// return an error, so this handler discards the rest of the response and fails the next read.
func failUnreplicatedCommit(conn *pgconn.PgConn, notice *pgconn.Notice) {
	if notice.Routine == "SyncRepWaitForLSN" {
		*conn.Frontend() = *pgproto3.NewFrontend(unreplicatedReader{}, conn.Conn())
	}
}

type unreplicatedReader struct{}

func (unreplicatedReader) Read([]byte) (int, error) {
	return 0, fmt.Errorf("wait for synchronous replication was canceled: %w", net.ErrClosed)
}

// UnsafeSettings returns which of fsync and full_page_writes are off. With either off, a power
// failure can lose committed transactions, and a session cannot override them.
func UnsafeSettings(ctx context.Context, q Querier) ([]string, error) {
	var names []string
	err := q.QueryRow(ctx, `
SELECT /* pkg/platform/postgres/durable.go */
    coalesce(array_agg(name ORDER BY name), '{}') FROM pg_settings
WHERE name IN ('fsync', 'full_page_writes') AND setting = 'off'`).Scan(&names)
	if err != nil {
		return nil, fmt.Errorf("read durability settings: %w", err)
	}
	return names, nil
}
