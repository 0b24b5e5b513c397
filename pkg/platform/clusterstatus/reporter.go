// Package clusterstatus collects the state of all replicas for "apiary status", "apiary doctor" and
// the operator API.
//
// A collector broadcasts a request on core NATS. Each replica acknowledges it immediately and then
// sends its report. The acknowledgments tell the collector which reports to wait for, so there is
// no membership list.
package clusterstatus

import (
	"context"
	"crypto/rand"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/buildinfo"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

const (
	// probeTimeout limits each probe and dependency check.
	probeTimeout = 5 * time.Second
	// maxReports limits concurrent reports. Further requests are only acknowledged.
	maxReports = 8
	// unresponsive is the state in an acknowledgment. The report replaces it.
	unresponsive = "unresponsive"
)

// EmailCheck is the check name of the findings about a test email.
const EmailCheck = "email"

// Keys of Replica.Stats. Processed is a counter and the others are gauges.
const (
	Processed     = "processed"
	Connections   = "connections"
	Subscriptions = "subscriptions"
	Backlog       = "backlog"
)

// Stats maps keys of Replica.Stats to Prometheus metric names. A stat is the sum of the metric's
// series, or of their sample counts for a histogram.
type Stats map[string]string

// Probe looks for problems on behalf of "apiary doctor". It must honor ctx and be safe for
// concurrent use. An error means that the probe could not finish.
type Probe func(ctx context.Context) ([]*Finding, error)

// Reporter reports the state of one replica and queries the other replicas. Its fields must not
// change after Run is called.
type Reporter struct {
	// AllInOne selects the advice for a process that embeds its dependencies.
	AllInOne bool
	// Health, if set, supplies the state and the cached results of Checks.
	Health *admin.Health
	// Metrics, if set, supplies the values for Stats.
	Metrics prometheus.Gatherer
	Stats   Stats
	// Utilization, if set, adds the stats that start with UtilizationPrefix.
	Utilization *Utilization
	// Checks holds the replica's dependency checks, by name.
	Checks map[string]admin.Check
	// Probes holds the replica's diagnostics, by check name.
	Probes map[string]Probe
	// SendEmail, if set, sends a test message to an address. from names the replica.
	SendEmail func(ctx context.Context, to, from string) error
	// Settings holds values that must be equal on all replicas that have them. Do not add secrets.
	Settings map[string]string
	// Consumers, if set, returns the progress of the commit log consumers.
	Consumers func() []*statusv1.Consumer

	fixed             []*Finding // from Add
	bus               *bus.Bus
	id, service, host string
	started           time.Time
	now               func() time.Time
}

// NewReporter returns a Reporter for a replica of the named service.
func NewReporter(service string, b *bus.Bus) *Reporter {
	host, _ := os.Hostname() // only displayed
	return &Reporter{
		Checks: map[string]admin.Check{}, Probes: map[string]Probe{}, Settings: map[string]string{},
		bus: b, id: rand.Text()[:8], service: service, host: host, started: time.Now(), now: time.Now,
	}
}

// Add reports f in every diagnosis, under a check name. It is for problems of the configuration, and
// must not be called after Run.
func (r *Reporter) Add(check string, f *Finding) { r.fixed = append(r.fixed, label(check, f)...) }

// Run responds to requests until ctx is done. It implements lifecycle.Service.
func (r *Reporter) Run(ctx context.Context, ready func()) error {
	ready()
	var reports errgroup.Group
	reports.SetLimit(maxReports)
	err := r.bus.Listen(ctx, subject.AllStatusRequests, func(ctx context.Context, m bus.Msg) {
		var req statusv1.GetStatusRequest
		if proto.Unmarshal(m.Data, &req) != nil {
			return
		}
		to := subject.StatusReply(m.Subject)
		if r.send(ctx, to, &statusv1.Report{Replica: r.identify(unresponsive)}) == nil {
			reports.TryGo(func() error { return r.send(ctx, to, r.report(ctx, &req)) })
		}
	}, func(context.Context) {})
	_ = reports.Wait() // the collector shows a lost report as unresponsive
	if ctx.Err() == nil {
		return err
	}
	return nil
}

func (r *Reporter) send(ctx context.Context, to string, m proto.Message) error {
	data, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return r.bus.Notify(ctx, to, data)
}

func (r *Reporter) identify(state string) *statusv1.Replica {
	return &statusv1.Replica{
		Id: r.id, Service: r.service, Host: r.host, Version: buildinfo.Read().Version, State: state,
		StartTime: timestamppb.New(r.started), Time: timestamppb.New(r.now()),
	}
}

func (r *Reporter) report(ctx context.Context, req *statusv1.GetStatusRequest) *statusv1.Report {
	replica := r.identify("ready")
	replica.Stats = r.readStats()
	if r.Health != nil {
		replica.State = r.Health.State()
		for _, d := range r.Health.Dependencies() {
			if r.Checks[d.Name] != nil { // the all-in-one shares Health among its services
				replica.Dependencies = append(replica.Dependencies, &statusv1.Dependency{Name: d.Name, Error: valid(d.Error)})
			}
		}
	}
	report := &statusv1.Report{Replica: replica}
	if r.Consumers != nil {
		report.Consumers = r.Consumers()
	}
	if !req.GetDiagnose() {
		return report
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var sending sync.WaitGroup
	var sendErr error
	if req.GetEmail() != "" && r.SendEmail != nil {
		sending.Go(func() {
			sendErr = r.SendEmail(ctx, req.GetEmail(), Name(replica))
			report.EmailSent = sendErr == nil
		})
	}
	report.Findings = r.diagnose(ctx)
	report.Settings = r.Settings
	sending.Wait()
	if sendErr != nil {
		report.Findings = append(report.Findings, label(EmailCheck, Error("the test email was not sent: "+sendErr.Error(),
			"Check the address, --workflow.smtp-url and --workflow.smtp-from, and that the server relays for this host."))...)
	}
	return report
}

// ProbeProxies is the Probe of the services that send requests through package safehttp.
func ProbeProxies(ctx context.Context) (findings []*Finding, _ error) {
	if err := safehttp.CheckProxies(ctx); err != nil {
		findings = append(findings, Error(err.Error(), "Check the variable, and that the service may connect to the proxy."))
	}
	return findings, nil
}

func (r *Reporter) readStats() map[string]float64 {
	stats := map[string]float64{}
	if r.Utilization != nil {
		for part, value := range r.Utilization.Latest() {
			stats[UtilizationPrefix+part] = value
		}
	}
	if r.Metrics == nil {
		return stats
	}
	families, _ := r.Metrics.Gather() // the result is usable even if one collector failed
	sums := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			sums[family.GetName()] += m.GetCounter().GetValue() + m.GetGauge().GetValue() +
				float64(m.GetHistogram().GetSampleCount())
		}
	}
	for key, name := range r.Stats {
		stats[key] = sums[name]
	}
	return stats
}

// diagnose runs all probes and dependency checks concurrently.
func (r *Reporter) diagnose(ctx context.Context) []*Finding {
	checks := slices.Collect(maps.Keys(r.Checks))
	probes := slices.Collect(maps.Keys(r.Probes))
	down := make([][]*Finding, len(checks))
	found := make([][]*Finding, len(probes))
	errs := make([]error, len(probes))
	var wg sync.WaitGroup
	for i, name := range checks {
		wg.Go(func() {
			if err := r.Checks[name](ctx); err != nil {
				down[i] = label(name, Error(err.Error(), dependencyRemedy(name, r.AllInOne)))
			}
		})
	}
	for i, name := range probes {
		wg.Go(func() { found[i], errs[i] = r.Probes[name](ctx) })
	}
	wg.Wait()
	findings := slices.Concat(down...)
	outage := len(findings) > 0 // explains the probes that could not finish
	for i, name := range probes {
		if errs[i] != nil && !outage {
			found[i] = append(found[i], Warning("the check did not finish: "+errs[i].Error(), "Run the command again."))
		}
		findings = append(findings, label(name, found[i]...)...)
	}
	for _, f := range r.fixed {
		findings = append(findings, proto.CloneOf(f)) // merge changes its input
	}
	return findings
}
