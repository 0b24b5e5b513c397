package local

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/tools/internal/pgpair"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// startPair starts the replicated database and returns the owner's URL.
func (c *Cluster) startPair(ctx context.Context, cfg local.Config) (_ string, err error) {
	if c.cfg.DatabaseURL != "" {
		return "", errors.New("a high-availability cluster runs its own Postgres; unset DATABASE_URL")
	}
	cfg.DataDir = c.dir.Path()
	if c.Pair, err = pgpair.Start(ctx, cfg); err != nil {
		return "", err
	}
	return c.Pair.URL(pgpair.Owner), nil
}

// planPooler adds PgBouncer to the plan and gives each service its own login. To cover both ways
// of following a failover, each service's first replica uses PgBouncer and the others use a
// multi-host URL.
func (c *Cluster) planPooler() error {
	spec, err := c.Pair.PgBouncer(filepath.Join(c.dir.Path("logs"), "pgbouncer.log"))
	if err != nil {
		return err
	}
	spec.Restart = true // PgBouncer 1.18, which Debian 12 has, crashes when a stalled query is canceled
	c.Plan.Infrastructure = append(c.Plan.Infrastructure, topology.Process{Spec: spec, Service: spec.Name})
	for i := range c.Plan.Inner {
		process := &c.Plan.Inner[i]
		url := c.Pair.URL
		if strings.HasSuffix(process.Spec.Name, "-1") {
			url = c.Pair.PooledURL
		}
		process.Spec.Env = append(slices.Clone(process.Spec.Env), "APIARY_POSTGRES_URL="+url("apiary_"+process.Service))
		if process.Service == "search" { // it selects the standby among the URL's hosts
			process.Spec.Env = append(process.Spec.Env, "APIARY_SEARCH_REPLICA_URL="+c.Pair.URL("apiary_search"))
		}
	}
	return nil
}

// Community returns a subcommand of "apiary community" that manages the cluster as its operator.
func (c *Cluster) Community(ctx context.Context, args ...string) *exec.Cmd {
	spec := c.Plan.Community
	connection := spec.Args[slices.Index(spec.Args, "--ingest"):]
	cmd := exec.CommandContext(ctx, spec.Path, slices.Concat([]string{"community"}, args, connection)...) //nolint:gosec // not user input
	cmd.Env = slices.Clone(spec.Env)
	return cmd
}

// CreateCommunity creates an open community, unless host already has one.
func (c *Cluster) CreateCommunity(ctx context.Context, host string) error {
	return run(c.Community(ctx, "create", host, "--name", host, "--access", "open"))
}

// AwaitPresence waits until the presence bucket of a high-availability cluster is current on all NATS
// nodes. It returns the names of the nodes, starting with the bucket's leader.
func (c *Cluster) AwaitPresence(ctx context.Context) ([]string, error) {
	conn, err := nats.Connect(c.Plan.NATSURL)
	if err != nil {
		return nil, fmt.Errorf("connect to NATS: %w", err)
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	return backoff.Retry(ctx, func() ([]string, error) {
		return currentNodes(ctx, js, "KV_"+subject.BucketPresence)
	}, backoff.WithBackOff(backoff.NewConstantBackOff(time.Second/4)), backoff.WithMaxElapsedTime(readyTimeout))
}

func currentNodes(ctx context.Context, js jetstream.JetStream, name string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	stream, err := js.Stream(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("look up stream %s: %w", name, err)
	}
	var nodes []string
	if group := stream.CachedInfo().Cluster; group != nil && group.Leader != "" {
		nodes = append(nodes, group.Leader)
		for _, peer := range group.Replicas {
			if peer.Current {
				nodes = append(nodes, peer.Name)
			}
		}
	}
	if len(nodes) < topology.NATSNodes {
		return nil, fmt.Errorf("stream %s is current only on %v", name, nodes)
	}
	return nodes, nil
}
