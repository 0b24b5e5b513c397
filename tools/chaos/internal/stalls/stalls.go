// Package stalls checks that clients get responses while a dependency is frozen or the disk is full,
// and that service returns afterward without a restart.
//
// Clients connect, publish, query, upload, download, push and fetch throughout each scenario.
//
//   - A request is hung if it gets no response, not even an error, within the documented 30 seconds.
//   - A write is missed if it was acknowledged but cannot be read at the end. So is a message that a
//     subscription neither received nor was closed for.
//   - An operation has not recovered if it does not succeed within a minute after the fault.
package stalls

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/chaos/internal/bystander"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	// pause is the time between two requests of an operation. It keeps the user within the rate limits.
	pause = time.Second
	// faultTime exceeds the deadline, so that the end of a fault cannot rescue a hung request.
	faultTime    = bystander.Deadline + 10*time.Second
	recoveryTime = time.Minute
)

// names lists the scenarios. All but the last need a cluster.
var names = []string{"postgres", "standby", "nats", "object-store", "disk"}

// Config configures Run.
type Config struct {
	// Cluster needs the binaries, the data directory and the logs.
	Cluster local.Config
	// S3Server is the path of versitygw.
	S3Server string
	// Only lists the scenarios to run, separated by commas. If it is empty, all are run.
	Only string
}

type scenario struct {
	name         string
	inject, heal func() error
}

type result struct {
	Scenarios    int `json:"scenarios"`
	Hung         int `json:"hung"`
	Missed       int `json:"missed"`
	NotRecovered int `json:"not_recovered"`
}

type suite struct {
	Config
	table *summary.Table
	total result
}

// Run runs the scenarios and prints a table and the totals. It must run as root, to mount a small
// file system.
func Run(ctx context.Context, cfg Config, out io.Writer) error {
	s := &suite{Config: cfg, table: summary.NewTable(
		"SCENARIO", "OPERATION", "REQUESTS", "FAILED", "HUNG", "SLOWEST", "RECOVERED AFTER", "LAST ERROR")}
	err := errors.Join(s.freezeDependencies(ctx), s.fillDisk(ctx))
	err = errors.Join(err, summary.Print(out, s.total, s.table))
	switch {
	case err != nil:
		return err
	case s.total.Scenarios == 0:
		return fmt.Errorf("unknown scenario %q; available: %s", s.Only, strings.Join(names, ", "))
	case s.total != result{Scenarios: s.total.Scenarios}:
		return errors.New("requests hung, were missed or did not recover")
	}
	return nil
}

func (s *suite) selected(name string) bool {
	return s.Only == "" || slices.Contains(strings.Split(s.Only, ","), name)
}

// freezeDependencies runs the scenarios that need a replicated cluster with an S3 server.
func (s *suite) freezeDependencies(ctx context.Context) (err error) {
	if !slices.ContainsFunc(names[:len(names)-1], s.selected) {
		return nil
	}
	store, err := local.StartProcess(ctx, local.AnyCPU, s.S3Server, s.configureObjectStore)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Stop(ctx)) }()
	s.Cluster.HA = true
	cluster, err := local.Start(ctx, s.Cluster)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close(ctx)) }()
	freeze := func(name string, signal func(syscall.Signal) error) scenario {
		return scenario{
			name:   name,
			inject: func() error { return signal(syscall.SIGSTOP) },
			heal:   func() error { return signal(syscall.SIGCONT) },
		}
	}
	eachNode := func(do func(string) error) func() error {
		return func() error { return errors.Join(do("nats-1"), do("nats-2"), do("nats-3")) }
	}
	return s.run(ctx, cluster.Plan.Gateways[0].Address,
		freeze("postgres", cluster.Pair.SignalPrimary),
		freeze("standby", cluster.Pair.SignalStandby),
		scenario{"nats", eachNode(cluster.Pause), eachNode(cluster.Resume)},
		freeze("object-store", func(sig syscall.Signal) error { return syscall.Kill(store.PID, sig) }))
}

// configureObjectStore returns the arguments of the S3 server, and configures the cluster to use it.
func (s *suite) configureObjectStore(address, root string) ([]string, error) {
	s.Cluster.Environment = []string{
		"APIARY_MEDIA_S3_BUCKET=media", "APIARY_MEDIA_S3_ENDPOINT=http://" + address,
		"APIARY_MEDIA_S3_ACCESS_KEY=access", "APIARY_MEDIA_S3_SECRET_KEY=secret",
	}
	args := []string{"--quiet", "--port", address, "--access", "access", "--secret", "secret", "posix", root}
	return args, os.Mkdir(filepath.Join(root, "media"), 0o700)
}

// run runs the selected scenarios against the relay at address.
func (s *suite) run(ctx context.Context, address string, scenarios ...scenario) error {
	for _, sc := range scenarios {
		if !s.selected(sc.name) {
			continue
		}
		s.Cluster.Log.LogAttrs(ctx, slog.LevelInfo, "running scenario", slog.String("name", sc.name))
		if err := s.execute(ctx, address, sc); err != nil {
			return fmt.Errorf("%s: %w", sc.name, err)
		}
	}
	return nil
}

func (s *suite) execute(ctx context.Context, address string, sc scenario) error {
	u, err := newUser(ctx, address, filepath.Join(s.Cluster.Data, "git-"+sc.name))
	if err != nil {
		return fmt.Errorf("prepare the client: %w", err)
	}
	defer u.Close()
	b := bystander.Start(ctx, bystander.Config{Pause: pause, Timeout: bystander.Deadline}, u.operations()...)
	defer b.Stop()
	if err := b.AwaitSuccess(ctx, recoveryTime); err != nil {
		return fmt.Errorf("requests failed before the fault: %w", err)
	}
	if err := sc.inject(); err != nil {
		return errors.Join(err, sc.heal())
	}
	lifecycle.Sleep(ctx, faultTime)
	if err := sc.heal(); err != nil {
		return err
	}
	_ = b.AwaitSuccess(ctx, recoveryTime) // the results show what has not recovered
	for _, op := range b.Stop() {
		recovered := op.RecoveredAfter.Round(100 * time.Millisecond).String()
		if !op.Recovered {
			recovered = "never"
			s.total.NotRecovered++
		}
		s.total.Hung += op.Hung
		s.table.Add(sc.name, op.Name, len(op.Latencies), op.Failed, op.Hung,
			slices.Max(op.Latencies).Round(100*time.Millisecond), recovered, lastLine(op.LastError))
	}
	missed, err := u.countMissed(ctx)
	s.total.Missed += missed
	s.total.Scenarios++
	return err
}

// lastLine returns the end of an error's text, where its cause is.
func lastLine(err error) string {
	const width = 70
	if err == nil {
		return ""
	}
	text := strings.Join(strings.Fields(err.Error()), " ")
	return text[max(len(text)-width, 0):]
}
