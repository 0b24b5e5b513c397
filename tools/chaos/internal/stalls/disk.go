package stalls

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// diskSize is the size of the all-in-one's file system, in bytes.
const diskSize = 256 << 20

// fillDisk runs the scenario that fills the disk of an all-in-one.
func (s *suite) fillDisk(ctx context.Context) (err error) {
	if !s.selected("disk") {
		return nil
	}
	dir, err := local.TempDir()
	if err != nil {
		return err
	}
	disk := filepath.Join(dir, "data")
	options := fmt.Sprintf("size=%d,mode=0711,X-mount.mkdir", diskSize)
	//nolint:gosec // not user input
	mount := exec.CommandContext(ctx, "mount", "-t", "tmpfs", "-o", options, "tmpfs", disk)
	if out, err := mount.CombinedOutput(); err != nil {
		return fmt.Errorf("mount a file system: %w: %s", err, out)
	}
	server, err := local.StartServerIn(ctx, dir, local.AnyCPU, filepath.Join(s.Cluster.Bin, "apiary"))
	if err != nil {
		return err
	}
	defer func() {
		// Stop removes the directory, and cannot remove a mount point.
		unmount := exec.CommandContext(context.WithoutCancel(ctx), "umount", "--lazy", disk) //nolint:gosec // not user input
		err = errors.Join(err, os.Rename(filepath.Join(dir, "log"), filepath.Join(s.Cluster.Data, "all-in-one.log")))
		err = errors.Join(err, server.Shutdown(ctx), unmount.Run(), server.Stop(ctx))
	}()
	ballast := filepath.Join(disk, "ballast")
	return s.run(ctx, server.Addr, scenario{
		name:   "disk",
		inject: func() error { return fill(ctx, server, ballast) },
		heal:   func() error { return os.Remove(ballast) },
	})
}

// fill takes all free space, and then makes Postgres need a new WAL segment. That is the worst
// case, because the server panics. The load would take hours to get there.
func fill(ctx context.Context, server *local.Server, ballast string) error {
	db, err := server.Database(ctx)
	if err != nil {
		return err
	}
	defer db.Close(ctx) //nolint:errcheck // the server has gone
	if err := os.WriteFile(ballast, make([]byte, diskSize), 0o600); !errors.Is(err, syscall.ENOSPC) {
		return errors.Join(errors.New("the disk did not fill up"), err)
	}
	// Clients first meet a server that is running but cannot extend its files.
	lifecycle.Sleep(ctx, faultTime/4)
	for range diskSize >> 24 {
		if _, err := db.Exec(ctx, `SELECT pg_switch_wal(); SELECT pg_logical_emit_message(true, '', '')`); err != nil {
			return nil // the expected crash
		}
	}
	return errors.New("postgres did not run out of WAL space")
}
