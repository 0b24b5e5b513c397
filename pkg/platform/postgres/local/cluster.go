package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
)

const (
	superuser           = "postgres"
	port                = "5432"
	defaultDatabase     = "apiary"
	defaultMaxConns     = 100
	defaultStartTimeout = 2 * time.Minute
	// maxSocketPath is a portable limit for Unix socket paths. macOS allows 104 bytes.
	maxSocketPath = 99
	socketPrefix  = "apiary-pg-"
)

// Config configures a local cluster.
type Config struct {
	// DataDir is a directory dedicated to the cluster. It is created if necessary.
	DataDir string
	// Database is created if necessary. The default is "apiary".
	Database string
	// MaxConns sets max_connections. The default is 100.
	MaxConns int
	// PrimaryURL, if set, initializes a new cluster as a streaming standby of that server.
	PrimaryURL string
	// Throwaway trades durability for speed. An OS crash can then lose data.
	Throwaway bool
	// Restart restarts Postgres at the same URL after a crash, but not after a clean shutdown. If a
	// restart fails or Postgres keeps crashing, the cluster gives up and closes Done.
	Restart bool
	// StartTimeout limits each start, including crash recovery. The default is 2 minutes.
	StartTimeout time.Duration
	// Log receives the Postgres log. PANIC maps to Error, FATAL and WARNING to Warn, and everything
	// else to Debug.
	Log *slog.Logger
}

// Cluster is a running Postgres.
type Cluster struct {
	url        string
	major      int
	dir        *datadir.Dir
	cleanup    func() error
	supervisor *supervisor
}

// Start initializes the cluster if necessary, starts it, and waits until it accepts connections. It
// downloads Postgres if no suitable version is installed, and reports the progress on stderr. It
// returns a *datadir.LockedError if another process is using the directory.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.Database = cmp.Or(cfg.Database, defaultDatabase)
	cfg.MaxConns = cmp.Or(cfg.MaxConns, defaultMaxConns)
	cfg.StartTimeout = cmp.Or(cfg.StartTimeout, defaultStartTimeout)
	dir, err := datadir.Open(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	c, err := start(ctx, cfg, dir)
	if err != nil {
		return nil, errors.Join(err, dir.Discard())
	}
	return c, nil
}

func (c *Config) withStartTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, c.StartTimeout, fmt.Errorf("start postgres: not ready after %s", c.StartTimeout))
}

func start(ctx context.Context, cfg Config, dir *datadir.Dir) (*Cluster, error) {
	pgdata := dir.Path("data")
	dataMajor, err := readMajor(pgdata)
	if err != nil {
		return nil, err
	}
	bin, err := findOrDownload(ctx, dataMajor, pgdata)
	if err != nil {
		return nil, err
	}
	ctx, cancel := cfg.withStartTimeout(ctx) // a download does not count
	defer cancel()
	acct, err := chooseAccount(pgdata)
	if err != nil {
		return nil, err
	}
	if err := acct.checkTraversable(dir.Path()); err != nil {
		return nil, err
	}
	if dataMajor == 0 {
		if err := initData(ctx, cfg, bin, acct, dir); err != nil {
			return nil, err
		}
	} else if err := clearOrphan(ctx, pgdata, cfg.Log); err != nil {
		return nil, err
	}
	socketDir, cleanup, err := createSocketDir(dir, acct)
	if err != nil {
		return nil, err
	}
	server, err := launch(ctx, cfg, bin, acct, pgdata, socketDir)
	if err != nil {
		return nil, errors.Join(err, cleanup())
	}
	if err := ensureDatabase(ctx, socketURL(socketDir, "postgres"), cfg.Database); err != nil {
		server.stop(ctx)
		return nil, errors.Join(err, cleanup())
	}
	restart := func(ctx context.Context) (*process, error) {
		ctx, cancel := cfg.withStartTimeout(ctx)
		defer cancel()
		if err := clearOrphan(ctx, pgdata, cfg.Log); err != nil {
			return nil, err
		}
		return launch(ctx, cfg, bin, acct, pgdata, socketDir)
	}
	if !cfg.Restart {
		restart = nil
	}
	return &Cluster{
		url: socketURL(socketDir, cfg.Database), major: bin.Major, dir: dir, cleanup: cleanup,
		supervisor: supervise(ctx, server, pgdata, restart, cfg.Log),
	}, nil
}

// readMajor returns the major version that created pgdata, or 0 if it is not initialized.
func readMajor(pgdata string) (int, error) {
	content, err := os.ReadFile(filepath.Join(pgdata, "PG_VERSION")) //nolint:gosec // the path is trusted
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read data version: %w", err)
	}
	major, err := strconv.Atoi(strings.TrimSpace(string(content)))
	if err != nil {
		return 0, fmt.Errorf("read data version of %s: %w", pgdata, err)
	}
	return major, nil
}

// initData runs initdb or pg_basebackup in a staging directory and renames it on success, so that a
// crash cannot leave a partially initialized cluster.
func initData(ctx context.Context, cfg Config, bin Binaries, acct account, dir *datadir.Dir) error {
	staging := dir.Path("data.new")
	var output string
	// Prefer a locale with Unicode case folding.
	for _, ctype := range []string{"C.UTF-8", "en_US.UTF-8", "C"} {
		if err := os.RemoveAll(staging); err != nil { // left over from an interrupted initdb
			return fmt.Errorf("initialize postgres data: %w", err)
		}
		if err := os.Mkdir(staging, 0o700); err != nil {
			return fmt.Errorf("initialize postgres data: %w", err)
		}
		if err := acct.chown(staging); err != nil {
			return err
		}
		args := []string{
			"-D", staging, "-U", superuser, "-E", "UTF8", "--locale=C", "--lc-ctype=" + ctype,
			"--auth-local=trust", "--auth-host=reject", "--no-instructions",
		}
		if cfg.Throwaway {
			args = append(args, "--no-sync")
		} else {
			args = append(args, "--data-checksums")
		}
		program := "initdb"
		if cfg.PrimaryURL != "" {
			program = "pg_basebackup"
			if _, err := os.Stat(bin.Command(program)); err != nil {
				return fmt.Errorf("a standby needs a full installation of PostgreSQL: %w\n%s", err, installHelp)
			}
			args = []string{"-D", staging, "-d", cfg.PrimaryURL, "--write-recovery-conf", "--checkpoint=fast"}
		}
		cmd := exec.CommandContext(ctx, bin.Command(program), args...) //nolint:gosec // trusted arguments
		cmd.Dir = staging
		cmd.Env = bin.environment()
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: acct.credential(), Setpgid: true}
		out, err := cmd.CombinedOutput()
		if err == nil {
			if err := os.Rename(staging, dir.Path("data")); err != nil {
				return fmt.Errorf("initialize postgres data: %w", err)
			}
			return datadir.SyncParents(dir.Path("data"))
		}
		output = strings.TrimSpace(string(out))
		if strings.Contains(output, "could not look up effective user ID") {
			return fmt.Errorf("initialize postgres data: initdb needs a user name, and %s has none; add the ID to "+
				"/etc/passwd, run as a user that is in it, or pass --postgres.url", acct.name)
		}
		if !strings.Contains(output, "invalid locale") {
			return fmt.Errorf("initialize postgres data as %s: %w\n%s", acct.name, err, output)
		}
	}
	return fmt.Errorf("initialize postgres data: %s", output)
}

// createSocketDir creates the socket directory and returns a function that removes it.
func createSocketDir(dir *datadir.Dir, acct account) (path string, remove func() error, err error) {
	socketDir := dir.Path("run")
	remove = func() error { return removeSocketDir(socketDir) }
	if err := removeSocketDir(socketDir); err != nil {
		return "", nil, err
	}
	// Postgres and its clients read the directory as an item of a list, and only Postgres accepts quotes.
	isListItem := !strings.Contains(socketDir, ",")
	if isListItem && len(socketDir)+len("/.s.PGSQL.")+len(port) <= maxSocketPath {
		if err := os.Mkdir(socketDir, 0o700); err != nil {
			return "", nil, fmt.Errorf("create socket directory: %w", err)
		}
		return socketDir, remove, acct.chown(socketDir)
	}
	short, err := os.MkdirTemp("/tmp", socketPrefix)
	if err != nil {
		return "", nil, fmt.Errorf("create socket directory: %w", err)
	}
	// The symlink lets the next start clean up the temporary directory after a crash.
	if err := os.Symlink(short, socketDir); err != nil {
		return "", nil, fmt.Errorf("create socket directory: %w", err)
	}
	return short, remove, acct.chown(short)
}

// removeSocketDir removes the socket directory, including its target if it is a symlink.
func removeSocketDir(socketDir string) error {
	if target, err := os.Readlink(socketDir); err == nil &&
		strings.HasPrefix(target, filepath.Join("/tmp", socketPrefix)) {
		if err := os.RemoveAll(target); err != nil {
			return fmt.Errorf("remove socket directory: %w", err)
		}
	}
	if err := os.RemoveAll(socketDir); err != nil {
		return fmt.Errorf("remove socket directory: %w", err)
	}
	return nil
}

// launch starts the server and waits until it is ready.
func launch(ctx context.Context, cfg Config, bin Binaries, acct account, pgdata, socketDir string) (*process, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		server, err := startProcess(ctx, bin, acct, pgdata, arguments(cfg, pgdata, socketDir), cfg.Log)
		if err != nil {
			return nil, fmt.Errorf("start postgres as %s: %w", acct.name, err)
		}
		for running := true; running; {
			if f, err := readPIDFile(pgdata); err == nil && f.pid == server.process.Pid && f.state == "ready" {
				return server, nil
			}
			select {
			case <-tick.C:
			case <-server.done:
				running = false
			case <-ctx.Done():
				server.stop(ctx)
				return nil, fmt.Errorf("%w\n%s", context.Cause(ctx), server.stderr.tail())
			}
		}
		// The children of a killed server briefly keep its shared memory attached. Retry in that case.
		if !strings.Contains(server.stderr.tail(), "pre-existing shared memory block") {
			return nil, fmt.Errorf("start postgres: %w\n%s", server.err, server.stderr.tail())
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w\n%s", context.Cause(ctx), server.stderr.tail())
		}
	}
}

func arguments(cfg Config, pgdata, socketDir string) []string {
	settings := []string{
		"listen_addresses=", "port=" + port, "unix_socket_directories=" + socketDir, "unix_socket_permissions=0700",
		"max_connections=" + strconv.Itoa(cfg.MaxConns),
		"log_destination=stderr", "logging_collector=off", "log_line_prefix=",
		// Statements can contain user content, so keep them out of the log.
		"log_min_error_statement=panic",
	}
	if cfg.Throwaway {
		settings = append(settings, "fsync=off", "synchronous_commit=off", "full_page_writes=off",
			"wal_level=minimal", "max_wal_senders=0", "max_wal_size=4GB", "checkpoint_timeout=1h")
	}
	args := []string{"-D", pgdata}
	for _, s := range settings {
		args = append(args, "-c", s)
	}
	return args
}

func ensureDatabase(ctx context.Context, adminURL, name string) error {
	conn, err := pgx.Connect(ctx, adminURL)
	if err != nil {
		return fmt.Errorf("connect to local postgres: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // close errors are irrelevant
	var exists bool
	if err := conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)`,
		name).Scan(&exists); err != nil {
		return fmt.Errorf("look up database %s: %w", name, err)
	}
	if exists {
		return nil
	}
	if _, err := conn.Exec(ctx, "CREATE DATABASE "+pgx.Identifier{name}.Sanitize()+" TEMPLATE template0"); err != nil {
		return fmt.Errorf("create database %s: %w", name, err)
	}
	// Best effort, because Postgres may be built without lz4. As a server flag, that would be fatal.
	_, _ = conn.Exec(ctx, "ALTER DATABASE "+pgx.Identifier{name}.Sanitize()+" SET wal_compression = lz4")
	return nil
}

func socketURL(socketDir, database string) string {
	u := url.URL{
		Scheme: "postgres", User: url.User(superuser), Path: "/" + database,
		// libpq does not decode "+" as a space.
		RawQuery: strings.ReplaceAll(url.Values{"host": {socketDir}, "port": {port}}.Encode(), "+", "%20"),
	}
	return u.String()
}

// RunningURL returns the URL of the default database of a server that another process has started
// in dataDir.
func RunningURL(dataDir string) (string, error) {
	socketDir, err := filepath.EvalSymlinks(filepath.Join(dataDir, "run"))
	if err != nil {
		return "", fmt.Errorf("find the Postgres socket: %w", err)
	}
	return socketURL(socketDir, defaultDatabase), nil
}

// URL returns a superuser connection URL. Only the current OS user and root can use it.
func (c *Cluster) URL() string { return c.url }

// Major returns the server's major version.
func (c *Cluster) Major() int { return c.major }

// Done returns a channel that is closed once Postgres has exited and will not be restarted.
func (c *Cluster) Done() <-chan struct{} { return c.supervisor.done }

// Err returns the reason that Postgres exited, including its last log lines after a crash. It
// returns nil until Done is closed.
func (c *Cluster) Err() error {
	select {
	case <-c.supervisor.done:
		return c.supervisor.err
	default:
		return nil
	}
}

// Kill simulates a crash by sending SIGKILL to the server, and waits for it to exit. The server
// restarts if Config.Restart is set.
func (c *Cluster) Kill() error { return c.supervisor.kill() }

// Stop performs a fast shutdown, waits for Postgres to exit, and unlocks the directory. If ctx is
// done first, it switches to an immediate shutdown, which requires recovery at the next start. Stop
// must be called only once.
func (c *Cluster) Stop(ctx context.Context) error {
	c.supervisor.stop(ctx)
	return errors.Join(c.cleanup(), c.dir.Close())
}
