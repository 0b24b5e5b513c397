// Package monitor measures the resource usage of the servers under test. It requires Linux.
package monitor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/local"
)

// Process reads the metrics and profiles of an Apiary process.
type Process struct {
	PID   int
	name  string
	admin string // host:port of the admin listener
}

// Server returns the process of an all-in-one server.
func Server(s *local.Server) *Process { return &Process{PID: s.PID, name: "apiary", admin: s.Admin} }

// Replicas returns the processes of one of a cluster's services.
func Replicas(c *local.Cluster, service string) []*Process {
	var all []*Process
	for _, p := range c.State().Processes {
		if p.Service == service {
			all = append(all, &Process{PID: p.PID, name: p.Name, admin: p.Admin})
		}
	}
	return all
}

// Name returns the name of the replica, such as "gateway-1".
func (p *Process) Name() string { return p.name }

// Series holds the values of metrics, by name and labels, as in the Prometheus text format.
type Series map[string]float64

// Sum adds up the series of a metric, and reports whether there is one.
func (s Series) Sum(metric string) (sum float64, found bool) {
	for series, value := range s {
		if name, _, _ := strings.Cut(series, "{"); name == metric {
			sum += value
			found = true
		}
	}
	return sum, found
}

// Scrape returns all series of the process.
func (p *Process) Scrape(ctx context.Context) (Series, error) {
	var text strings.Builder
	if err := httpGet(ctx, p.admin, "/metrics", &text); err != nil {
		return nil, err
	}
	all := Series{}
	for line := range strings.Lines(text.String()) {
		space := strings.LastIndexByte(line, ' ') // labels may contain spaces too
		if space < 0 || line[0] == '#' {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(line[space:]), 64)
		if err != nil {
			return nil, fmt.Errorf("metric %s of %s: %w", line[:space], p.name, err)
		}
		all[line[:space]] = value
	}
	return all, nil
}

// Metrics scrapes the process and stores the sum of each named metric's series in wanted. A missing
// metric is an error.
func (p *Process) Metrics(ctx context.Context, wanted map[string]*float64) error {
	all, err := p.Scrape(ctx)
	if err != nil {
		return err
	}
	for name, dst := range wanted {
		sum, found := all.Sum(name)
		if !found {
			return fmt.Errorf("%s has no metric %s", p.name, name)
		}
		*dst = sum
	}
	return nil
}

// Profile saves the named net/http/pprof profile in dir.
func (p *Process) Profile(ctx context.Context, dir, name, query string) (err error) {
	file, err := os.Create(filepath.Join(dir, p.name+"."+name+".pprof")) //nolint:gosec // the user chooses dir
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return httpGet(ctx, p.admin, "/debug/pprof/"+name+query, file)
}

// httpGet copies the body of a successful response to dst.
func httpGet(ctx context.Context, addr, path string, dst io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", req.URL, resp.Status)
	}
	_, err = io.Copy(dst, resp.Body)
	return err
}
