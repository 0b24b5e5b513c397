package target

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/local"
)

// Cluster is a multi-process Apiary with a temporary data directory.
type Cluster struct {
	*local.Cluster
	dir string
}

// StartCluster starts cfg.Fanouts fan-out nodes and one replica of every other service.
func StartCluster(ctx context.Context, cfg local.Config) (*Cluster, error) {
	dir, err := tempDir()
	if err != nil {
		return nil, err
	}
	cfg.Data = filepath.Join(dir, "data")
	cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	cfg.PostgresLog = slog.New(slog.DiscardHandler)
	cluster, err := local.Start(ctx, cfg)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &Cluster{cluster, dir}, nil
}

// Stop stops the cluster and removes its data.
func (c *Cluster) Stop(ctx context.Context) error {
	return errors.Join(c.Close(ctx), os.RemoveAll(c.dir))
}

// Addr returns the gateway's host:port. It bypasses the load balancer, which would use up ephemeral
// ports.
func (c *Cluster) Addr() string {
	gateway := c.Plan.Backends[0]
	return "localhost" + gateway[strings.LastIndexByte(gateway, ':'):]
}

// DataDir returns the directory that holds the services' data.
func (c *Cluster) DataDir() string { return filepath.Join(c.dir, "data") }

// Monitors returns a Monitor for each replica of a service.
func (c *Cluster) Monitors(service string) (all []Monitor) {
	for _, p := range c.State().Processes {
		if p.Service == service {
			all = append(all, Monitor{p.Name, p.PID, p.Admin})
		}
	}
	return all
}
