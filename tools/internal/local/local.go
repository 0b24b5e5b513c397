package local

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/tools/internal/pgpair"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

const (
	// readyTimeout is generous because the machine may be busy compiling.
	readyTimeout = time.Minute
	// The stop timeouts add up to less than ten seconds.
	gatewayStopTimeout  = 4 * time.Second
	serviceStopTimeout  = 3500 * time.Millisecond
	natsStopTimeout     = time.Second
	postgresStopTimeout = time.Second
	// postgresConns lets the pools of every replica connect.
	postgresConns = 500
)

// Config describes the cluster to run.
type Config struct {
	// Bin is the directory of the service binaries. NATSServer is the path of nats-server.
	Bin, NATSServer string
	// Data is the directory for data, logs and cluster.json. One cluster runs in it at a time.
	Data string
	// Replicas and SpareFanouts size the cluster; see topology.Config.
	Replicas     map[string]int
	SpareFanouts int
	// DrainTimeout is the --drain.timeout of every service. The default is 3 seconds, so that a cluster
	// stops quickly.
	DrainTimeout time.Duration
	// Port is the port of the load balancer, which the caller runs.
	Port int
	// DatabaseURL is the Postgres to use; when it is empty, a private one runs in Data.
	DatabaseURL string
	// HA runs three NATS nodes, a Postgres primary and standby, and PgBouncer.
	HA bool
	// Environment is added to the environment of every process.
	Environment []string
	// Declare is topology.Config.Declare.
	Declare bool
	// Restart enables automatic restarts of processes that exit.
	Restart bool
	// Via, when set, is topology.Config.Via.
	Via func(from, to, address string) (string, error)
	// Log is required and records exits and restarts. PostgresLog is optional, and noisy during restarts.
	Log, PostgresLog *slog.Logger
}

// AddFlags declares the flags --bin and --nats-server, which set Bin and NATSServer.
func (cfg *Config) AddFlags(flags *flag.FlagSet) {
	flags.StringVar(&cfg.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cfg.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
}

// Cluster is a running cluster.
type Cluster struct {
	// Plan lists the processes. It is read-only.
	Plan *topology.Plan
	// Pair is the replicated database, or nil without Config.HA.
	Pair *pgpair.Pair

	cfg        Config
	dir        *datadir.Dir
	temporary  string         // the directory that Close removes, if any
	postgres   *local.Cluster // nil with an external database
	supervisor *supervise.Supervisor
}

// Start starts NATS, migrates the database, starts the internal services, creates the localhost
// community and starts the gateways. It returns when all are ready. On error it stops the processes
// that it started.
func Start(ctx context.Context, cfg Config) (_ *Cluster, err error) {
	c := &Cluster{cfg: cfg}
	if c.dir, err = datadir.Open(cfg.Data); err != nil {
		return nil, fmt.Errorf("%w; choose another directory (make cluster DATA=dir, bin/cluster --data dir)", err)
	}
	if err := c.prepare(ctx); err != nil {
		return nil, errors.Join(err, c.Close(ctx))
	}
	c.supervisor = supervise.Open(supervise.Config{Restart: cfg.Restart, Log: cfg.Log, Changed: c.writeState})
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.Close(ctx))
	}
	return c, nil
}

// prepare resets the logs, starts Postgres if necessary and builds the plan.
func (c *Cluster) prepare(ctx context.Context) (err error) {
	if err := c.resetLogs(); err != nil {
		return err
	}
	database := c.cfg.DatabaseURL
	server := local.Config{
		DataDir: c.dir.Path("postgres"), MaxConns: postgresConns, Restart: true,
		Log: cmp.Or(c.cfg.PostgresLog, slog.New(slog.DiscardHandler)),
	}
	if c.cfg.HA {
		if database, err = c.startPair(ctx, server); err != nil {
			return err
		}
	} else if database == "" {
		if c.postgres, err = local.Start(ctx, server); err != nil {
			return err
		}
		database = c.postgres.URL()
	}
	plan, err := topology.New(ctx, topology.Config{
		Bin: c.cfg.Bin, NATSServer: c.cfg.NATSServer, Data: c.dir.Path(),
		Replicas: c.cfg.Replicas, SpareFanouts: c.cfg.SpareFanouts,
		Port: c.cfg.Port, DatabaseURL: database, PrivateDatabase: c.cfg.DatabaseURL == "", NATSCluster: c.cfg.HA,
		Environment: c.environment(), Via: c.cfg.Via, Declare: c.cfg.Declare, DrainTimeout: c.drainTimeout(),
	})
	c.Plan = plan
	if err == nil && c.cfg.HA {
		err = c.planPooler()
	}
	return err
}

// environment returns the environment of every process.
func (c *Cluster) environment() []string {
	env := os.Environ()
	if c.cfg.Port == 0 { // without a load balancer, clients choose their gateways
		env = append(env, "APIARY_GATEWAY_REBALANCE_INTERVAL=0")
	}
	return append(env, c.cfg.Environment...)
}

// resetLogs creates the log directory and removes the logs of the previous run.
func (c *Cluster) resetLogs() error {
	logs := c.dir.Path("logs")
	if err := os.MkdirAll(logs, 0o700); err != nil {
		return fmt.Errorf("create log directory: %w", err)
	}
	old, err := filepath.Glob(filepath.Join(logs, "*.log"))
	if err != nil {
		return fmt.Errorf("list old logs: %w", err)
	}
	for _, path := range old {
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("remove old log: %w", err)
		}
	}
	return nil
}

func (c *Cluster) start(ctx context.Context) error {
	if err := c.startAll(ctx, c.Plan.Infrastructure); err != nil {
		return err
	}
	if _, err := c.supervisor.Run(ctx, c.Plan.Migrate); err != nil {
		return err
	}
	if err := c.startAll(ctx, c.Plan.Inner); err != nil {
		return err
	}
	if c.cfg.HA {
		if _, err := c.AwaitPresence(ctx); err != nil {
			return err
		}
	}
	if _, err := c.supervisor.Run(ctx, c.Plan.Community); err != nil {
		return err
	}
	return c.startAll(ctx, c.Plan.Gateways)
}

func (c *Cluster) startAll(ctx context.Context, processes []topology.Process) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	errs := make([]error, len(processes))
	var starting sync.WaitGroup
	for i, process := range processes {
		starting.Go(func() { errs[i] = c.supervisor.Start(ctx, process.Spec) })
	}
	starting.Wait()
	return errors.Join(errs...)
}

// Lost returns a channel that is closed if the local Postgres exits and cannot be restarted. It is
// nil with an external or replicated database.
func (c *Cluster) Lost() <-chan struct{} {
	if c.postgres == nil {
		return nil
	}
	return c.postgres.Done()
}

// StopGateways drains and stops the gateways. Call it before stopping the load balancer, so that
// clients receive their close frames.
func (c *Cluster) StopGateways(ctx context.Context) {
	c.stopAll(ctx, gatewayStopTimeout, c.Plan.Gateways)
}

// Close stops the gateways, the other services, NATS and Postgres, in that order. It takes at most
// ten seconds and ignores the cancellation of ctx. Call it once.
func (c *Cluster) Close(ctx context.Context) error {
	if c.supervisor != nil {
		c.StopGateways(ctx)
		c.stopAll(ctx, serviceStopTimeout, slices.Concat(c.Plan.Inner, c.Plan.Spares))
		c.stopAll(ctx, natsStopTimeout, c.Plan.Infrastructure)
		c.supervisor.Close() //nolint:contextcheck // all processes have stopped
	}
	var err error
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), postgresStopTimeout)
	defer cancel()
	if c.postgres != nil {
		err = c.postgres.Stop(stopCtx)
	} else if c.Pair != nil {
		err = c.Pair.Stop(stopCtx)
	}
	err = errors.Join(err, c.dir.Close())
	if c.temporary != "" {
		err = errors.Join(err, os.RemoveAll(c.temporary))
	}
	return err
}

// stopAll stops processes concurrently and kills any that exceed timeout.
func (c *Cluster) stopAll(ctx context.Context, timeout time.Duration, processes []topology.Process) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	names := make([]string, len(processes))
	for i, process := range processes {
		names[i] = process.Spec.Name
	}
	c.supervisor.Stop(ctx, names...)
}

// State returns the current state of all processes.
func (c *Cluster) State() topology.State { return c.Plan.State(c.supervisor.Statuses()) }

// Announce prints the startup banner.
func (c *Cluster) Announce(w io.Writer) error {
	state := c.State()
	_, err := fmt.Fprintf(w, "%s\nready   %s\nstate   %s\nlogs    %s\n\n",
		state.Table(), c.Plan.URL, c.dir.Path("cluster.json"), c.dir.Path("logs"))
	if err != nil {
		return err
	}
	if err := state.Hints(w, filepath.Join(c.cfg.Bin, "apiary")); err != nil {
		return err
	}
	if c.Pair != nil {
		fmt.Fprintf(w, "\nPostgres runs in %s and -2. To fail it over, see services/docs/how-to/failover.md.\n",
			c.dir.Path("postgres-1"))
	}
	_, err = fmt.Fprintln(w, "\nTo test failover, kill -9 any PID above. Press Ctrl-C to stop the cluster.")
	return err
}

// writeState writes cluster.json; the supervisor calls it after every change.
func (c *Cluster) writeState() {
	if err := c.State().Write(c.dir.Path("cluster.json")); err != nil {
		c.cfg.Log.Error("failed to write cluster state", slog.String("error", err.Error()))
	}
}
