package local

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
)

// StartTemporary is like Start, but uses a data directory that Close removes. It logs exits to
// standard error, and ignores the Data, Log and PostgresLog fields of cfg.
func StartTemporary(ctx context.Context, cfg Config) (*Cluster, error) {
	dir, err := TempDir()
	if err != nil {
		return nil, err
	}
	cfg.Data = filepath.Join(dir, "data")
	cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	cfg.PostgresLog = slog.New(slog.DiscardHandler)
	c, err := Start(ctx, cfg)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	c.temporary = dir
	return c, nil
}

// DataDir returns the directory that holds the services' data.
func (c *Cluster) DataDir() string { return c.dir.Path() }

// GatewayHosts returns localhost:port for each gateway. Clients that use them reach the localhost
// community without a load balancer.
func (c *Cluster) GatewayHosts() []string {
	var hosts []string
	for _, address := range c.Plan.Backends {
		hosts = append(hosts, "localhost"+address[strings.LastIndexByte(address, ':'):])
	}
	return hosts
}
