package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/loadgen/internal/fixture"
	"github.com/apiary-relay/apiary/tools/loadgen/internal/fleet"
	"github.com/apiary-relay/apiary/tools/loadgen/internal/scenario"
	"github.com/apiary-relay/apiary/tools/loadgen/internal/usage"
)

const operatorHost = "operator.localhost"

type localCmd struct {
	scenarioFlags
	outputFlags
	Bin        string         `default:"bin" type:"path" help:"Directory of the service binaries."`
	NATSServer string         `default:".bin/nats-server" type:"path" help:"Path of the NATS server."`
	Replicas   map[string]int `placeholder:"SERVICE=N" help:"Number of replicas of a service. The default is 1."`
	Keep       bool           `help:"Keep the cluster's logs and data."`
}

func (c *localCmd) Run(ctx context.Context, std streams) (err error) {
	c.Set = append(c.Set, `target.community_host_template="{run}-{i}.localhost"`)
	s, err := c.parse()
	if err != nil {
		return err
	}
	operator, err := nostr.GenerateSecretKey()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "apiary-loadgen-")
	if err != nil {
		return err
	}
	if !c.Keep {
		defer os.RemoveAll(dir)
	}
	if err := os.Chmod(dir, 0o711); err != nil { //nolint:gosec // Postgres may run as another user
		return err
	}
	data := filepath.Join(dir, "data")
	fmt.Fprintln(std.log, "starting a cluster in", data)
	cluster, err := local.Start(ctx, local.Config{
		Bin: c.Bin, NATSServer: c.NATSServer, Data: data, Replicas: c.Replicas,
		Log: slog.New(slog.NewTextHandler(std.log, nil)), PostgresLog: slog.New(slog.DiscardHandler),
		Environment: []string{
			"APIARY_GATEWAY_OPERATOR_HOSTS=" + operatorHost, "APIARY_GATEWAY_OPERATOR_KEYS=" + operator.PubKey().String(),
		},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close(ctx)) }()
	s.Target = scenario.Target{
		WSURL: "ws://localhost", HTTPURL: "http://localhost", OperatorURL: "http://" + operatorHost,
		HostTemplate: s.Target.HostTemplate, ConnectTimeout: s.Target.ConnectTimeout, Dial: dialer(cluster.Plan.Backends),
	}
	processes, err := processesOf(cluster, data)
	if err != nil {
		return err
	}
	if err := fixture.Seed(ctx, s, operator, std.log); err != nil {
		return err
	}
	return c.runAndReport(ctx, s, fleet.Options{Processes: processes}, std)
}

// dialer spreads users across gateways. On Linux, where all of 127.0.0.0/8 is local, each user also
// gets a source address, so that the default per-IP limits apply as they would in production.
func dialer(gateways []string) func(context.Context, nostr.PubKey, string) (net.Conn, error) {
	return func(ctx context.Context, user nostr.PubKey, _ string) (net.Conn, error) {
		var d net.Dialer
		if runtime.GOOS == "linux" {
			d.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 1+user[0]%254, user[1], user[2])}
		}
		return d.DialContext(ctx, "tcp", gateways[int(user[3])%len(gateways)])
	}
}

func processesOf(cluster *local.Cluster, data string) (map[string]usage.Source, error) {
	processes := map[string]usage.Source{}
	for _, p := range cluster.State().Processes {
		if p.Service == "nats" {
			processes[p.Name] = usage.Process(p.PID)
		} else if p.Admin != "" {
			processes[p.Name] = usage.Metrics("http://" + p.Admin + "/metrics")
		}
	}
	//nolint:gosec // a temporary directory
	pidFile, err := os.ReadFile(filepath.Join(data, "postgres", "data", "postmaster.pid"))
	if err != nil {
		return nil, err
	}
	var pid int
	_, err = fmt.Sscan(string(pidFile), &pid)
	processes["postgres"] = usage.ProcessTree(pid)
	return processes, err
}
