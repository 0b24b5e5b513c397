// Package monitor reads the metrics and profiles of the servers under test.
package monitor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

// Process reads the metrics and profiles of an Apiary process.
type Process struct {
	name  string
	admin string // host:port of the admin listener
}

// Server returns the process of an all-in-one server.
func Server(s *local.Server) *Process { return &Process{name: "apiary", admin: s.Admin} }

// Replicas returns the processes of one of a cluster's services.
func Replicas(c *local.Cluster, service string) []*Process {
	var all []*Process
	for _, p := range c.State().Processes {
		if p.Service == service {
			all = append(all, &Process{name: p.Name, admin: p.Admin})
		}
	}
	return all
}

// Name returns the name of the replica, such as "gateway-1".
func (p *Process) Name() string { return p.name }

// Scrape returns the metrics of the process.
func (p *Process) Scrape(ctx context.Context) (usage.Families, error) {
	return usage.Scrape(ctx, "http://"+p.admin+"/metrics")
}

// Profile saves a CPU profile of the given length in dir, which it creates if necessary.
func (p *Process) Profile(ctx context.Context, dir string, seconds int) error {
	profile, err := usage.Get(ctx, fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", p.admin, seconds))
	if err := errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, p.name+".profile.pprof"), profile, 0o600)
}
