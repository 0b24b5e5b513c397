package compare

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/tools/internal/local"
)

// relay is a running server with an empty database.
type relay struct {
	addr string
	pid  int
	// server and db, a superuser's connection, are nil unless the relay is Apiary. Clients must then
	// authenticate and create channels.
	server  *local.Server
	db      *pgx.Conn
	storage func(context.Context) (stored, error)
	stop    func() error
	// statementText holds the first text seen for each role and query ID. After a reset, Postgres shows
	// a statement with or without its constants, depending on whether it was prepared again.
	statementText map[string]string
}

// stored counts the bytes that a relay has written so far.
type stored struct {
	// audit is the size of the audit log, and other is the size of all remaining data.
	audit, other int64
	wal          int64
}

const sqlUsage = `
SELECT a.bytes AS audit, pg_database_size(current_database()) - a.bytes AS other,
    (pg_current_wal_insert_lsn() - '0/0')::bigint AS wal
FROM (
    SELECT sum(pg_total_relation_size(oid))::bigint AS bytes
    FROM pg_class WHERE relnamespace = 'audit'::regnamespace AND relkind = 'r') AS a`

// startApiary starts the all-in-one with no rate limits. It accepts the data set's timestamps.
func startApiary(ctx context.Context, core int, binary string) (*relay, error) {
	flags := append([]string{"--max-clock-skew=24h"}, local.NoRateLimits...)
	server, err := local.StartServer(ctx, core, binary, flags...)
	if err != nil {
		return nil, err
	}
	db, err := server.Database(ctx)
	if err != nil {
		return nil, errors.Join(err, server.Stop(ctx))
	}
	r := &relay{addr: server.Addr, pid: server.PID, server: server, db: db}
	r.stop = func() error { return errors.Join(r.db.Close(context.WithoutCancel(ctx)), server.Stop(ctx)) }
	r.storage = func(ctx context.Context) (u stored, err error) {
		err = r.db.QueryRow(ctx, sqlUsage).Scan(&u.audit, &u.other, &u.wal)
		return u, err
	}
	return r, nil
}

func khatruArgs(addr, dir string) ([]string, error) { return []string{addr, dir}, nil }

func strfryArgs(addr, dir string) ([]string, error) {
	host, port, _ := net.SplitHostPort(addr)
	path := filepath.Join(dir, "strfry.conf")
	config := fmt.Appendf(nil, "db = %q\nrelay {\n  bind = %q\n  port = %s\n  nofiles = 0\n}\n", dir, host, port)
	return []string{"--config=" + path, "relay"}, os.WriteFile(path, config, 0o600)
}

// startPeer starts another relay.
func startPeer(ctx context.Context, core int, binary string, arguments local.Arguments) (*relay, error) {
	process, err := local.StartProcess(ctx, core, binary, arguments)
	if err != nil {
		return nil, err
	}
	return &relay{
		addr: process.Addr, pid: process.PID,
		stop: func() error { return process.Stop(ctx) },
		storage: func(context.Context) (stored, error) {
			size, err := diskUsage(process.DataDir())
			return stored{other: size}, err
		},
	}, nil
}

// diskUsage returns the bytes allocated to the files under dir, which may be sparse.
func diskUsage(dir string) (size int64, err error) {
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return err
	})
	return size, err
}
