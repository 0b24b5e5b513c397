// Package pgpair runs a Postgres primary with a synchronous standby, and performs failovers and
// restores on them. As on a managed service, the database's owner cannot create roles. Each service
// has its own login.
package pgpair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
)

// Owner is the user that owns the database.
const Owner = "apiary"

const (
	waitTimeout  = time.Minute
	pollInterval = 50 * time.Millisecond
	// maxDirLength leaves room for the socket names within the limit of a Unix socket path.
	maxDirLength = 70
)

// Pair is a primary and its standby. It is not safe for concurrent use.
type Pair struct {
	cfg     local.Config
	servers [2]*local.Cluster
	primary int // index into servers
}

// Start starts both servers in subdirectories of cfg.DataDir. It keeps the primary's data from an
// earlier run and clones a new standby.
func Start(ctx context.Context, cfg local.Config) (*Pair, error) {
	if len(cfg.DataDir) > maxDirLength {
		return nil, fmt.Errorf("data directory %s is too long for Unix sockets; use at most %d bytes",
			cfg.DataDir, maxDirLength)
	}
	p := &Pair{cfg: cfg}
	if target, _ := os.Readlink(p.primaryLink()); target == p.socketDir(1) {
		p.primary = 1
	}
	err := p.startPrimary(ctx)
	if err == nil {
		err = p.serve(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, p.Stop(ctx))
	}
	return p, nil
}

func (p *Pair) dir(i int) string { return filepath.Join(p.cfg.DataDir, "postgres-"+strconv.Itoa(i+1)) }

func (p *Pair) socketDir(i int) string { return filepath.Join(p.dir(i), "run") }

// primaryLink is a symlink to the primary's socket directory. It stands in for a virtual IP.
func (p *Pair) primaryLink() string { return filepath.Join(p.cfg.DataDir, "postgres-primary") }

// URL returns a multi-host URL that selects the primary.
func (p *Pair) URL(user string) string { return socketURL(user, p.socketDir(0)+","+p.socketDir(1)) }

func socketURL(user, hosts string) string {
	return "postgres://" + user + "@/apiary?port=5432&target_session_attrs=read-write&host=" +
		strings.ReplaceAll(url.QueryEscape(hosts), "+", "%20")
}

func (p *Pair) start(ctx context.Context, i int, primaryURL string) (err error) {
	cfg := p.cfg
	cfg.DataDir = p.dir(i)
	cfg.PrimaryURL = primaryURL
	p.servers[i], err = local.Start(ctx, cfg)
	return err
}

// startPrimary starts the primary and creates the roles.
func (p *Pair) startPrimary(ctx context.Context) error {
	if err := p.start(ctx, p.primary, ""); err != nil {
		return err
	}
	defaults := config.MustDefault(postgres.Config{})
	return p.exec(ctx, p.primary,
		`DO $$ BEGIN CREATE USER `+Owner+`; EXCEPTION WHEN duplicate_object THEN NULL; END $$`,
		`ALTER DATABASE apiary OWNER TO `+Owner, defaults.RoleScript(Owner))
}

// serve lets the services connect to the primary and gives it a new synchronous standby.
func (p *Pair) serve(ctx context.Context) error {
	if err := p.set(ctx, p.primary, "synchronous_standby_names", "*"); err != nil {
		return err
	}
	for _, role := range postgres.Roles() {
		if err := p.exec(ctx, p.primary, `ALTER ROLE `+role+` LOGIN`); err != nil {
			return err
		}
	}
	err := errors.Join(os.RemoveAll(p.primaryLink()), os.Symlink(p.socketDir(p.primary), p.primaryLink()),
		os.RemoveAll(p.dir(1-p.primary)))
	if err != nil {
		return err
	}
	if err := p.start(ctx, 1-p.primary, p.servers[p.primary].URL()); err != nil {
		return err
	}
	return p.await(ctx, `EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`)
}

// CutReplication disconnects the standby. Commits then block until Failover.
func (p *Pair) CutReplication(ctx context.Context) error {
	if err := p.set(ctx, 1-p.primary, "primary_conninfo", ""); err != nil {
		return err
	}
	return p.await(ctx, `NOT EXISTS (SELECT FROM pg_stat_replication)`)
}

// SignalPrimary sends sig to every process of the primary. It works only on Linux.
func (p *Pair) SignalPrimary(sig syscall.Signal) error { return p.signal(p.primary, sig) }

// SignalStandby is like SignalPrimary for the standby.
func (p *Pair) SignalStandby(sig syscall.Signal) error { return p.signal(1-p.primary, sig) }

// signal starts with the postmaster, so that no new child escapes a SIGSTOP.
func (p *Pair) signal(i int, sig syscall.Signal) error {
	lockFile, err := os.ReadFile(filepath.Join(p.dir(i), "data", "postmaster.pid"))
	if err != nil {
		return err
	}
	postmaster, _, _ := strings.Cut(string(lockFile), "\n")
	if err := kill(postmaster, sig); err != nil {
		return err
	}
	children, err := os.ReadFile(fmt.Sprintf("/proc/%s/task/%[1]s/children", postmaster)) //nolint:gosec // kill parsed it
	if err != nil {
		return err
	}
	for child := range strings.FieldsSeq(string(children)) {
		if err := kill(child, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return nil
}

func kill(pid string, sig syscall.Signal) error {
	n, err := strconv.Atoi(pid)
	if err != nil {
		return err
	}
	return syscall.Kill(n, sig)
}

// MakeAsynchronous lets the primary commit without its standby until Failover.
func (p *Pair) MakeAsynchronous(ctx context.Context) error {
	return p.set(ctx, p.primary, "synchronous_standby_names", "")
}

// Crash shuts the primary down immediately. Call Failover or Restore next.
func (p *Pair) Crash(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return p.stop(ctx, p.primary)
}

// Failover promotes the standby and replaces the crashed primary with a new standby.
func (p *Pair) Failover(ctx context.Context) error {
	p.primary = 1 - p.primary
	if err := p.exec(ctx, p.primary, `SELECT pg_promote()`); err != nil {
		return err
	}
	return p.serve(ctx)
}

// Dump returns a logical backup of the database.
func (p *Pair) Dump(ctx context.Context) ([]byte, error) {
	return p.runClient(ctx, nil, "pg_dump", "--format=custom")
}

// Restore replaces both servers with a new cluster that contains dump.
func (p *Pair) Restore(ctx context.Context, dump []byte) error {
	if err := errors.Join(p.Stop(ctx), os.RemoveAll(p.dir(p.primary))); err != nil {
		return err
	}
	if err := p.startPrimary(ctx); err != nil {
		return err
	}
	if _, err := p.runClient(ctx, dump, "pg_restore", "--single-transaction"); err != nil {
		return err
	}
	return p.serve(ctx)
}

// Stop stops both servers. See local.Cluster.Stop.
func (p *Pair) Stop(ctx context.Context) error {
	return errors.Join(p.stop(ctx, 1-p.primary), p.stop(ctx, p.primary))
}

func (p *Pair) stop(ctx context.Context, i int) error {
	server := p.servers[i]
	if server == nil {
		return nil
	}
	p.servers[i] = nil
	return server.Stop(ctx)
}

// runClient runs a Postgres client program as Owner and returns its output.
func (p *Pair) runClient(ctx context.Context, stdin []byte, program, flag string) ([]byte, error) {
	installed, err := local.Find(ctx)
	if err != nil {
		return nil, err
	}
	var stderr bytes.Buffer
	//nolint:gosec // trusted arguments
	cmd := exec.CommandContext(ctx, installed[0].Command(program), flag, "--dbname="+p.URL(Owner))
	cmd.Stdin = bytes.NewReader(stdin)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("run %s: %w\n%s", program, err, &stderr)
	}
	return out, nil
}

func (p *Pair) set(ctx context.Context, i int, name, value string) error {
	return p.exec(ctx, i, `ALTER SYSTEM SET `+name+` = '`+value+`'`, `SELECT pg_reload_conf()`)
}

// exec runs statements on server i as the superuser, without waiting for a standby.
func (p *Pair) exec(ctx context.Context, i int, statements ...string) error {
	conn, err := pgx.Connect(ctx, p.servers[i].URL()+"&synchronous_commit=local")
	if err != nil {
		return err
	}
	defer conn.Close(ctx) //nolint:errcheck // all work is already committed
	for _, sql := range statements {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("run %.80q: %w", sql, err)
		}
	}
	return nil
}

// await polls the primary until a SQL condition is true.
func (p *Pair) await(ctx context.Context, condition string) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		err := p.exec(ctx, p.primary, `DO $$ BEGIN ASSERT `+condition+`; END $$`)
		if err == nil || !lifecycle.Sleep(ctx, pollInterval) {
			return err
		}
	}
}
