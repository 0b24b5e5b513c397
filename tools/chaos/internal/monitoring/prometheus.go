package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// speedup divides every duration in the rules. The promtool tests cover the real ones.
const speedup = 10

// prometheus is a running Prometheus server.
type prometheus struct {
	cmd     *exec.Cmd
	address string
}

// startPrometheus scrapes the services of plan and evaluates rules. It keeps its files in dir.
func startPrometheus(ctx context.Context, dir, rules string, plan *topology.Plan) (*prometheus, error) {
	rules = regexp.MustCompile(`\b\d+[mh]\b`).ReplaceAllStringFunc(rules, func(text string) string {
		d, _ := time.ParseDuration(text) // the pattern matches only durations
		return (d / speedup).String()
	})
	var targets []string
	for _, p := range slices.Concat(plan.Inner, plan.Gateways) {
		targets = append(targets, fmt.Sprintf("{targets: [%q], labels: {relay: test, job: %s}}", p.Admin, p.Service))
	}
	config := "global: {scrape_interval: 2s, evaluation_interval: 2s}\nrule_files: [rules.yaml]\n" +
		"scrape_configs: [{job_name: apiary, static_configs: [" + strings.Join(targets, ", ") + "]}]\n"
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0") // finds a free port
	if err != nil {
		return nil, err
	}
	if err := errors.Join(listener.Close(),
		os.WriteFile(filepath.Join(dir, "rules.yaml"), []byte(rules), 0o600), //nolint:gosec // a temporary directory
		os.WriteFile(filepath.Join(dir, "prometheus.yaml"), []byte(config), 0o600),
	); err != nil {
		return nil, err
	}
	p := &prometheus{address: listener.Addr().String()}
	//nolint:gosec // the arguments are not user input
	p.cmd = exec.CommandContext(ctx, "prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=tsdb",
		"--log.level=error", "--web.listen-address="+p.address)
	p.cmd.Dir = dir
	p.cmd.Stderr = os.Stderr
	return p, p.cmd.Start()
}

func (p *prometheus) stop() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// query returns the labels of each series in the result of expr, except those whose value is NaN.
func (p *prometheus) query(ctx context.Context, expr string) ([]map[string]string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"http://"+p.address+"/api/v1/query?query="+url.QueryEscape(expr), http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := new(http.Client).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var body struct {
		Error string
		Data  struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil {
		return nil, err
	}
	if body.Error != "" {
		return nil, errors.New(body.Error)
	}
	var series []map[string]string
	for _, r := range body.Data.Result {
		if r.Value[1] != "NaN" {
			series = append(series, r.Metric)
		}
	}
	return series, nil
}

// firing returns the firing alerts as NAME or NAME:SUBJECT. It omits SLO alerts, which depend on
// the speed of the machine.
func (p *prometheus) firing(ctx context.Context) ([]string, error) {
	series, err := p.query(ctx, `ALERTS{alertstate="firing", slo=""}`)
	names := make([]string, len(series))
	for i, l := range series {
		names[i] = strings.TrimSuffix(l["alertname"]+":"+l["job"]+l["consumer"]+l["dependency"], ":")
	}
	slices.Sort(names)
	return names, err
}

// dashboardQueries returns the queries of all dashboards in dir, with their variables expanded.
func dashboardQueries(dir string) (queries []string, _ error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	expand := strings.NewReplacer("$relay", "test", "$__rate_interval", "5m")
	for _, file := range files {
		var dashboard struct {
			Panels []struct{ Targets []struct{ Expr string } }
		}
		data, err := os.ReadFile(filepath.Clean(filepath.Join(dir, file.Name())))
		if err := errors.Join(err, json.Unmarshal(data, &dashboard)); err != nil {
			return nil, err
		}
		for _, panel := range dashboard.Panels {
			for _, target := range panel.Targets {
				queries = append(queries, expand.Replace(target.Expr))
			}
		}
	}
	return queries, nil
}
