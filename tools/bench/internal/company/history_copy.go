package company

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
)

// CopyOld makes dir the data directory of a local cluster whose community at localhost is the old company that
// [RunHistory] has saved in data. The community and its channels become open, so that anyone can use them.
func CopyOld(ctx context.Context, data, dir string) error {
	if err := copyPostgres(ctx, data, dir); err != nil {
		return err
	}
	for _, name := range []string{"relay.key", "escrow.key"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(relayKey), 0o600); err != nil {
			return err
		}
	}
	server, err := startDatabase(ctx, dir)
	if err != nil {
		return err
	}
	return errors.Join(server.keepOnlyOld(ctx, data), server.stop(ctx))
}

// copyPostgres locks the source, so that no server runs in it meanwhile.
func copyPostgres(ctx context.Context, data, dir string) error {
	source := filepath.Join(data, "postgres")
	if _, err := os.Stat(source); err != nil {
		return fmt.Errorf("%w; run bench history -load -data %s first", err, data)
	}
	lock, err := datadir.Open(source)
	if err != nil {
		return err
	}
	defer lock.Close()                              //nolint:errcheck // nothing was written
	if err := os.MkdirAll(dir, 0o711); err != nil { //nolint:gosec // Postgres can run as another user
		return err
	}
	// Unlike os.CopyFS, cp keeps the owner.
	cmd := exec.CommandContext(ctx, "cp", "-a", source, dir) //nolint:gosec // the user's own directory
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", source, err, output)
	}
	return nil
}

// keepOnlyOld gives the old company the name of the database that a cluster uses.
func (p *postgres) keepOnlyOld(ctx context.Context, data string) error {
	var finished bool
	err := p.admin.QueryRow(ctx, `SELECT finished FROM ages WHERE name = 'old'`).Scan(&finished)
	if !finished {
		return errors.Join(err, fmt.Errorf("the old company is incomplete; run bench history -load -data %s", data))
	}
	old, err := p.connect(ctx, "old")
	if err != nil {
		return err
	}
	_, err = old.Exec(ctx, `
UPDATE ingest.communities SET access = 'open'; UPDATE ingest.channels SET visibility = 'open' WHERE type <> 'dm'`)
	if err := errors.Join(err, old.Close(ctx), p.admin.Close(ctx)); err != nil {
		return err
	}
	other, err := p.connect(ctx, "postgres")
	if err != nil {
		return err
	}
	p.admin = other.Conn
	for _, statement := range []string{
		"DROP DATABASE apiary WITH (FORCE)", "DROP DATABASE young", "ALTER DATABASE old RENAME TO apiary",
	} {
		if _, err := p.admin.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}
