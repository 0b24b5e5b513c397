// Package boot assembles services and runs them as processes. It handles configuration, telemetry,
// the admin server, signals and exit codes.
//
// Each service exports a Descriptor that lists its dependencies. NewInstance connects them as a
// Host specifies, so the service runs unchanged in every topology. Main runs one service:
//
//	func main() { boot.Main(fanout.Describe(&fanout.Config{}), nil) }
//
// The first SIGTERM, SIGINT or SIGHUP starts a graceful shutdown: readiness and gRPC health checks
// start failing, the drain delay passes, components drain and then stop in reverse start order, and
// telemetry is flushed. A second SIGTERM or SIGINT exits immediately. The exit code is 0 after a
// clean shutdown, 1 after a failure and 2 for an invalid configuration.
//
// Unless GOMEMLIMIT is set, the Go memory limit is 90% of the cgroup limit, if there is one.
package boot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"go.opentelemetry.io/otel"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/buildinfo"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

// Config holds the settings that every process has.
type Config struct {
	telemetry.Config `embed:"" group:"Observability"`
	Admin            admin.Config  `embed:"" prefix:"admin." group:"Observability"`
	Drain            DrainConfig   `embed:"" prefix:"drain." group:"Startup and shutdown"`
	StartTimeout     time.Duration `help:"Maximum time for the process to start its components." default:"1m" group:"Startup and shutdown" advanced:""`
	// QuietFailure makes Serve return a fatal error without logging it, so that an interactive program
	// can print it as plain text.
	QuietFailure bool `kong:"-"`
	// GCPercent, if not 0, replaces Go's default for the variable GOGC.
	GCPercent int `kong:"-"`
}

// Validate reports values that are out of range.
func (c *Config) Validate() error { return config.CheckRanges(c) }

// DrainConfig times a graceful shutdown. In Kubernetes, the sum of both durations must be less than
// the pod's termination grace period.
type DrainConfig struct {
	Delay   time.Duration `help:"Time to keep serving after a shutdown signal, so that load balancers can remove this process." default:"0s" min:"0" advanced:""`
	Timeout time.Duration `help:"Maximum time to finish in-flight work during shutdown." default:"20s" advanced:""`
}

// DataConfig locates the data directory.
type DataConfig struct {
	Data     string `help:"Data directory. Defaults to /var/lib/apiary for root and ~/.local/share/apiary for other users." placeholder:"DIR"`
	DataHome string `help:"Base directory for user data." env:"XDG_DATA_HOME" hidden:""`
}

// Dir returns the absolute path of the data directory, without creating it.
func (c DataConfig) Dir() (string, error) {
	if c.Data == "" {
		return datadir.Default("apiary", c.DataHome)
	}
	return filepath.Abs(c.Data)
}

// Process holds the facilities that all services in a process share.
type Process struct {
	Name      string
	Log       *slog.Logger
	Health    *admin.Health
	Telemetry *telemetry.Telemetry
	// Utilization measures the process as a whole, also if it runs several services.
	Utilization *clusterstatus.Utilization
	// AdminAddr returns the address of the admin server, or nil if it is disabled or not yet
	// listening.
	AdminAddr func() net.Addr
	// SecretFlags names the secret settings that were given on the command line.
	SecretFlags []string
}

// RPC returns the dependencies of gRPC servers and clients, without an in-memory transport.
func (p *Process) RPC() rpc.Deps {
	return rpc.Deps{Log: p.Log, MeterProvider: p.Telemetry.MeterProvider, TracerProvider: p.Telemetry.TracerProvider}
}

// Build constructs the service that a process runs. Serve treats an error as ErrConfig.
type Build func(*Process) (lifecycle.Service, error)

// ErrConfig matches errors that cause exit code 2.
var ErrConfig = errors.New("invalid configuration")

const (
	flushTimeout = 5 * time.Second
	// otelLogInterval rate-limits OpenTelemetry errors, such as an unreachable collector.
	otelLogInterval = time.Minute
)

// Serve builds the service and runs it until ctx is done or a component fails. It logs to w and
// shows the changed settings of loaded in /statusz.
func Serve(ctx context.Context, name string, cfg Config, loaded *config.Loaded, w io.Writer, build Build) (err error) {
	// With "apiary serve | tee log", Ctrl-C closes the pipe first. That must not abort the shutdown.
	signal.Ignore(syscall.SIGPIPE)
	version := buildinfo.Read().Version
	tel, err := telemetry.New(ctx, cfg.Config, name, version, w)
	if err != nil {
		return configError{err}
	}
	defer func() {
		flush, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout) // ctx is done
		defer cancel()
		err = errors.Join(err, tel.Shutdown(flush))
	}()
	sampled := telemetry.Sampled(tel.Log, otelLogInterval)
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		sampled.LogAttrs(ctx, slog.LevelWarn, "telemetry error", slog.Any("error", err))
	}))
	if _, err := memlimit.Set(memlimit.WithLogger(slog.New(slog.DiscardHandler))); err != nil {
		tel.Log.LogAttrs(ctx, slog.LevelWarn, "failed to set memory limit", slog.Any("error", err))
	}
	if cfg.GCPercent != 0 && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(cfg.GCPercent)
	}

	proc, server, err := newProcess(name, cfg, tel, loaded)
	if err != nil {
		return err
	}
	service, err := build(proc)
	if err != nil {
		return configError{err}
	}
	for _, text := range loaded.Warnings() {
		tel.Log.LogAttrs(ctx, slog.LevelWarn, "suspicious configuration", slog.String("setting", text))
	}
	tel.Log.LogAttrs(ctx, slog.LevelInfo, "starting", slog.String("build", buildinfo.Read().String()))
	var first error
	err = processGroup(ctx, cfg, proc, server, service, func(failure error) {
		first = failure
		if !cfg.QuietFailure {
			tel.Log.LogAttrs(ctx, slog.LevelError, "stopping after a failure", slog.Any("error", failure))
		}
	}).Run(ctx, nil)
	switch {
	case err == nil:
		tel.Log.LogAttrs(ctx, slog.LevelInfo, "stopped", slog.Bool("clean", true))
		return nil
	case cfg.QuietFailure:
		return err
	case first != nil && first.Error() == err.Error():
		tel.Log.LogAttrs(ctx, slog.LevelInfo, "stopped", slog.Bool("clean", false))
	default: // the shutdown added errors
		tel.Log.LogAttrs(ctx, slog.LevelError, "stopped", slog.Bool("clean", false), slog.Any("error", err))
	}
	return loggedError{err}
}

// ConfigError returns an error with the message of err that also matches ErrConfig.
func ConfigError(err error) error { return configError{err} }

// configError marks an error as ErrConfig without changing its message.
type configError struct{ error }

func (e configError) Unwrap() error { return e.error }

// Is reports whether target is ErrConfig.
func (configError) Is(target error) bool { return target == ErrConfig }

// loggedError marks an error that is already in the log and must not be printed again.
type loggedError struct{ error }

func (e loggedError) Unwrap() error { return e.error }

func newProcess(
	name string, cfg Config, tel *telemetry.Telemetry, loaded *config.Loaded,
) (*Process, *admin.Server, error) {
	health, err := admin.NewHealth(tel.Log, tel.Meter(name))
	if err != nil {
		return nil, nil, fmt.Errorf("create health checker: %w", err)
	}
	utilization, err := clusterstatus.NewUtilization(name, tel.Meter(name))
	if err != nil {
		return nil, nil, fmt.Errorf("measure utilization: %w", err)
	}
	changed := changedSettings(loaded) // now, so that the parser's model of all commands can be freed
	server := admin.NewServer(cfg.Admin, admin.Deps{
		Log: tel.Log, Health: health, Metrics: tel.Handler(), Status: func() any { return changed },
	})
	return &Process{
		Name: name, Log: health.Logger(), Health: health, Telemetry: tel, AdminAddr: server.Addr,
		SecretFlags: secretFlags(loaded), Utilization: utilization,
	}, server, nil
}

// processGroup starts the admin server first and stops it last, so that probes always get a
// response.
func processGroup(
	ctx context.Context, cfg Config, proc *Process, server *admin.Server, service lifecycle.Service, onFailure func(error),
) *lifecycle.Group {
	g := lifecycle.NewGroup(lifecycle.Config{
		StartTimeout: cfg.StartTimeout,
		DrainDelay:   cfg.Drain.Delay,
		DrainTimeout: cfg.Drain.Timeout,
		Log:          proc.Log,
		OnReady: func() {
			proc.Health.SetStarted()
			if proc.Health.Ready() { // otherwise Health logs this when the dependencies have responded
				proc.Log.LogAttrs(ctx, slog.LevelInfo, "ready")
			}
		},
		OnDraining: func() {
			proc.Health.SetDraining()
			proc.Log.LogAttrs(ctx, slog.LevelInfo, "draining", slog.Duration("delay", cfg.Drain.Delay))
		},
		OnFailure: onFailure,
	})
	g.Add("admin", server)
	g.Add("checks", proc.Health, "admin")
	g.Add("utilization", proc.Utilization, "admin")
	g.Add(proc.Name, service, "admin")
	return g
}

// changedSettings lists the settings that differ from their defaults, secrets redacted.
func changedSettings(loaded *config.Loaded) map[string]string {
	settings := map[string]string{}
	for _, s := range loaded.Settings() {
		if s.Changed {
			settings[s.Name] = s.Value
		}
	}
	return settings
}
