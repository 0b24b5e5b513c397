package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

// Server is an all-in-one Apiary process with a temporary data directory.
type Server struct {
	*Process
	// Addr is the gateway's host:port.
	Addr string

	dir string
}

// URL returns the WebSocket URL.
func (s *Server) URL() string { return "ws://" + s.Addr }

// DataDir returns the server's data directory.
func (s *Server) DataDir() string { return filepath.Join(s.dir, "data") }

// FreeAddress returns a loopback address that is not in use.
func FreeAddress(ctx context.Context) (string, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	return l.Addr().String(), nil
}

// NoRateLimits holds the flags that disable per-client rate limits.
var NoRateLimits = []string{
	"--gateway.event-rate=0", "--gateway.req-rate=0", "--gateway.read-rate=0", "--gateway.ip-read-rate=0",
	"--gateway.max-unauthenticated-per-ip=0", "--gateway.max-connections-per-ip=0", "--gateway.ip-request-rate=0",
}

// StartServer runs "apiary serve" with extra flags and waits until it is ready.
func StartServer(ctx context.Context, binary string, flags ...string) (*Server, error) {
	return StartPinnedServer(ctx, -1, binary, flags...)
}

// StartPinnedServer is like StartServer but pins the server to a CPU unless core is negative.
func StartPinnedServer(ctx context.Context, core int, binary string, flags ...string) (*Server, error) {
	addr, err := FreeAddress(ctx)
	if err != nil {
		return nil, err
	}
	adminAddr, err := FreeAddress(ctx)
	if err != nil {
		return nil, err
	}
	dir, err := tempDir()
	if err != nil {
		return nil, err
	}
	flags = append([]string{
		"serve", "--listen", addr, "--admin.listen", adminAddr, "--data", filepath.Join(dir, "data"),
	}, flags...)
	cmd := pinned(core, binary, flags)
	// Autogroup scheduling divides CPU time between sessions; see sched(7). A new session keeps the
	// clients' CPU use from counting against the server.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	p, err := launch(ctx, cmd, func(ctx context.Context) bool {
		// Unlike NIP-11, the NIP-05 route fails until the default community exists.
		return httpGet(ctx, addr, "/.well-known/nostr.json?name=_", io.Discard) == nil
	})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	p.name = "apiary"
	p.admin = adminAddr
	return &Server{Process: p, Addr: addr, dir: dir}, nil
}

// tempDir creates a directory that other users can enter. When started by root, Postgres runs as a
// different user.
func tempDir() (string, error) {
	dir, err := os.MkdirTemp("", "apiary-bench-")
	if err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o755) //nolint:gosec // private files inside set their own modes
}

// Stop stops the server and removes its data. It fails unless the server exits cleanly.
func (s *Server) Stop() error {
	defer os.RemoveAll(s.dir)
	stopErr := s.Process.Stop()
	if err := errors.Join(stopErr, s.err); err != nil {
		return fmt.Errorf("stop server: %w\n%s", err, &s.log)
	}
	return nil
}

// Database connects to the server's private Postgres as the superuser.
func (s *Server) Database(ctx context.Context) (*pgx.Conn, error) {
	data, err := os.ReadFile(filepath.Join(s.dir, "data", "postgres", "data", "postmaster.pid"))
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(data), "\n")
	return pgx.Connect(ctx, fmt.Sprintf("port=%s host='%s' user=postgres dbname=apiary", lines[3], lines[4]))
}

// CPU returns the CPU time used by the server, excluding Postgres.
func (s *Server) CPU() (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.PID))
	if err != nil {
		return 0, err
	}
	_, used, err := parseStat(string(stat))
	return used, err
}

// Goroutines returns the server's current number of goroutines.
func (s *Server) Goroutines(ctx context.Context) (int, error) {
	u, err := s.readUsage(ctx)
	return int(u.Goroutines), err
}

// WaitForGoroutines waits until the server has at most limit goroutines or timeout passes, and
// returns the last count.
func (s *Server) WaitForGoroutines(ctx context.Context, limit int, timeout time.Duration) (int, error) {
	end := time.Now().Add(timeout)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		n, err := s.Goroutines(ctx)
		if err != nil || n <= limit || time.Now().After(end) {
			return n, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}
