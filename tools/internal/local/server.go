package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/tools/internal/supervise"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// NoRateLimits holds the all-in-one's flags that disable per-client rate limits.
var NoRateLimits = []string{
	"--gateway.event-rate=0", "--gateway.req-rate=0", "--gateway.read-rate=0", "--gateway.ip-read-rate=0",
	"--gateway.max-unauthenticated-per-ip=0", "--gateway.max-connections-per-ip=0", "--gateway.ip-request-rate=0",
}

// NoRateLimitsEnvironment returns NoRateLimits as environment variables, for a cluster.
func NoRateLimitsEnvironment() (variables []string) {
	for _, flag := range NoRateLimits {
		name := strings.NewReplacer("--", "APIARY_", ".", "_", "-", "_").Replace(flag)
		variables = append(variables, strings.ToUpper(name))
	}
	return variables
}

// Server is an all-in-one Apiary process with a temporary data directory.
type Server struct {
	*Process
	// Admin is the host:port of the admin listener.
	Admin string

	binary string
}

// StartServer runs "apiary serve" with extra flags and waits until the default community exists. It
// pins the server like StartProcess.
func StartServer(ctx context.Context, cpu int, binary string, flags ...string) (*Server, error) {
	dir, err := TempDir()
	if err != nil {
		return nil, err
	}
	return StartServerIn(ctx, dir, cpu, binary, flags...)
}

// StartServerIn is like StartServer, but takes ownership of dir, which must come from TempDir. The
// data is in its subdirectory "data".
func StartServerIn(ctx context.Context, dir string, cpu int, binary string, flags ...string) (*Server, error) {
	addr, err := topology.ReserveAddress(ctx)
	if err != nil {
		return nil, err
	}
	admin, err := topology.ReserveAddress(ctx)
	if err != nil {
		return nil, err
	}
	args := []string{"serve", "--listen", addr, "--admin.listen", admin, "--data", filepath.Join(dir, "data")}
	process, err := launch(ctx, cpu, addr, dir, supervise.Spec{
		Path: binary,
		Args: append(args, flags...),
		// Unlike NIP-11, the NIP-05 route fails until the default community exists.
		ReadyURL: "http://" + addr + "/.well-known/nostr.json?name=_",
		// Autogroup scheduling divides CPU time between sessions; see sched(7). A new session keeps
		// the clients' CPU use from counting against the server.
		Session: true,
	})
	if err != nil {
		return nil, err
	}
	return &Server{Process: process, Admin: admin, binary: binary}, nil
}

// URL returns the WebSocket URL.
func (s *Server) URL() string { return "ws://" + s.Addr }

// Command runs an operator command, such as "community create", against the server.
func (s *Server) Command(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, s.binary, append(args, "--data", s.DataDir())...) //nolint:gosec // not user input
	return run(cmd)
}

// run runs an operator command, and includes its output in an error.
func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("apiary %s: %w: %s", strings.Join(cmd.Args[1:], " "), err, out)
	}
	return nil
}

// Stop is like Process.Stop, but also fails unless the server exits cleanly. It removes the data.
func (s *Server) Stop(ctx context.Context) error {
	err := errors.Join(s.Shutdown(ctx), s.supervisor.ExitError(s.spec.Name))
	return errors.Join(err, s.release()) //nolint:contextcheck // the process has exited
}

// Database connects to the server's private Postgres as the superuser.
func (s *Server) Database(ctx context.Context) (*pgx.Conn, error) {
	data, err := os.ReadFile(filepath.Join(s.DataDir(), "postgres", "data", "postmaster.pid"))
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(data), "\n")
	return pgx.Connect(ctx, fmt.Sprintf("port=%s host='%s' user=postgres dbname=apiary", lines[3], lines[4]))
}
