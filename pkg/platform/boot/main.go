package boot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/buildinfo"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
)

// Exit codes.
const (
	exitClean   = 0
	exitFailure = 1
	exitConfig  = 2
)

// Streams are the standard streams of a command.
type Streams struct{ Out, Err io.Writer }

// Run executes a command. It must return when ctx is done.
type Run func(ctx context.Context, loaded *config.Loaded, std Streams) error

// serviceFlags are the flags of every single-service program.
type serviceFlags struct {
	Config         `embed:""`
	Version        bool `help:"Print the version and exit." env:"-"`
	PrintConfig    bool `help:"Print the effective settings and their sources, and exit." env:"-"`
	PrintChanged   bool `help:"Print the settings that differ from their defaults, and exit." env:"-"`
	PrintReference bool `help:"Describe all settings in JSON, and exit." env:"-" advanced:""`
	Healthcheck    bool `help:"Exit with status 0 if the process at --admin.listen is ready, and 1 otherwise." env:"-"`
}

// grpcPorts holds the default gRPC port of each internal service.
var grpcPorts = map[string]int{
	"ingest": 7401, "fanout": 7402, "search": 7403, "audit": 7404, "workflow": 7405, "media": 7406,
}

// Main runs one service and exits. The flags of the program are derived from d. If the service uses
// Postgres, db must point to a configuration struct; otherwise it is nil.
func Main(d Descriptor, db Connector) {
	RelaxTimers()
	var data DataConfig
	host := Host{Postgres: db, Peers: map[string]*rpc.PeersConfig{}}
	sections := []config.Section{
		{Config: d.Config, Prefix: d.Name + ".", Group: strings.ToUpper(d.Name[:1]) + d.Name[1:]},
		{Config: &host.Shared, Group: "Cluster-wide settings"},
		{Config: &host.NATS, Prefix: "nats.", Group: "NATS"},
	}
	if db != nil {
		sections = append(sections, config.Section{Config: db, Prefix: "postgres.", Group: "Postgres"})
	}
	if d.UsesDataDir {
		sections = append(sections, config.Section{Config: &data})
	}
	const network = "Internal network"
	sections = append(sections, config.Section{Config: &host.Auth, Prefix: "auth.", Group: network})
	if !d.Public {
		host.GRPC.Listen = config.Loopback(grpcPorts[d.Name])
		sections = append(sections, config.Section{Config: &host.GRPC, Prefix: "grpc.", Group: network})
	}
	for _, peer := range d.Peers {
		host.Peers[peer] = &rpc.PeersConfig{Targets: []string{config.Loopback(grpcPorts[peer])}}
		sections = append(sections, config.Section{Config: host.Peers[peer], Prefix: peer + ".", Group: network})
	}
	build := func(p *Process) (_ lifecycle.Service, err error) {
		host.RPC = p.RPC()
		host.Health = p.Health
		host.SecretFlags = p.SecretFlags
		host.Metrics = p.Telemetry.Registry
		host.Utilization = p.Utilization
		if d.UsesDataDir {
			if host.DataDir, err = data.Dir(); err != nil {
				return nil, err
			}
		}
		return standalone(context.Background(), d, host)
	}
	flags := &serviceFlags{}
	opts := config.Options{Description: d.Summary, Sections: append(sections, config.Section{Config: flags})}
	os.Exit(run(d.Name, &struct{}{}, opts, os.Args[1:], stdStreams(), serviceCommand(d.Name, flags, build)))
}

// standalone builds an instance that closes its connections when it stops.
func standalone(ctx context.Context, d Descriptor, host Host) (lifecycle.Service, error) {
	inst, err := NewInstance(ctx, d, host)
	if err != nil {
		return nil, err
	}
	group := lifecycle.NewGroup(lifecycle.Config{})
	group.Add("connections", lifecycle.OnStop(func() error {
		inst.Close()
		return nil
	}))
	group.Add(d.Name, inst)
	return group, nil
}

// Reporter is implemented by a grammar that has its own exit codes or error format.
type Reporter interface {
	// Report returns the exit code for err and reports whether it has printed the error.
	Report(err error, stderr io.Writer) (exitCode int, printed bool)
}

// Command runs a program with subcommands and exits. cli points to its kong grammar.
func Command(name, description string, cli any, work Run) {
	os.Exit(run(name, cli, config.Options{Description: description}, os.Args[1:], stdStreams(), work))
}

func stdStreams() Streams { return Streams{Out: os.Stdout, Err: os.Stderr} }

func serviceCommand(name string, flags *serviceFlags, build Build) Run {
	return func(ctx context.Context, loaded *config.Loaded, std Streams) error {
		switch {
		case flags.Version:
			_, err := fmt.Fprintln(std.Out, name, buildinfo.Read())
			return err
		case flags.PrintConfig, flags.PrintChanged:
			return loaded.Print(std.Out, flags.PrintChanged)
		case flags.PrintReference:
			return loaded.Reference(std.Out)
		case flags.Healthcheck:
			return admin.Probe(ctx, flags.Admin.Listen, "/readyz")
		default:
			return Serve(ctx, name, flags.Config, loaded, std.Err, build)
		}
	}
}

// run parses args, calls work and returns the exit code.
func run(name string, cfg any, opts config.Options, args []string, std Streams, work Run) int {
	opts.Stdout = std.Out
	opts.OtherVariables = allVariables()
	loaded, err := config.Parse(name, cfg, args, opts)
	if errors.Is(err, config.ErrHelp) {
		return exitClean
	}
	if err != nil {
		return report(name, cfg, configError{err}, std)
	}
	ctx, stop := withSignals(context.Background(), func() { os.Exit(exitFailure) })
	defer stop()
	return report(name, cfg, work(ctx, loaded, std), std)
}

// report writes the error of a command and returns its exit code.
func report(name string, cfg any, err error, std Streams) int {
	if err == nil {
		return exitClean
	}
	code := exitFailure
	if errors.Is(err, ErrConfig) {
		code = exitConfig
	}
	if reporter, ok := cfg.(Reporter); ok {
		var printed bool
		if code, printed = reporter.Report(err, std.Err); printed {
			return code
		}
	}
	if !errors.As(err, new(loggedError)) {
		// Trim the prefix that lifecycle adds, which would repeat the program name.
		_, _ = fmt.Fprintf(std.Err, "%s: %s\n", name, strings.TrimPrefix(err.Error(), "run "+name+": "))
	}
	if usage, ok := errors.AsType[*config.UsageError](err); ok {
		_, _ = fmt.Fprintf(std.Err, "Run \"%s --help\" for usage.\n", usage.Command)
	}
	return code
}

// withSignals returns a context that the first SIGTERM, SIGINT or SIGHUP cancels. A later SIGTERM
// or SIGINT calls forceExit. A later SIGHUP does not, because closing a terminal sends two: one
// from the shell and one from the kernel. stop removes the signal handlers.
func withSignals(ctx context.Context, forceExit func()) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	if !signal.Ignored(syscall.SIGHUP) { // respect nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	quit := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for first := true; ; first = false {
			select {
			case s := <-signals:
				switch {
				case first:
					cancel()
				case s != syscall.SIGHUP:
					forceExit()
					return
				}
			case <-quit:
				return
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(quit)
		<-done
		cancel()
	}
}
