package clusterstatus

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
)

// The parts of an installation that are not services. A process measures these two, and its own service.
const (
	// PartNode is the share of the machine's CPU time that all of its processes use.
	PartNode = "node"
	// PartPostgres is the share of the time in which statements hold most of a pool's connections.
	PartPostgres = "postgres"
)

const (
	// Saturated is the utilization at which a part must be scaled. The overview dashboard has the same threshold.
	Saturated = 0.8
	// UtilizationPrefix starts the keys of Replica.Stats that hold the utilization of a part.
	UtilizationPrefix = "utilization."
	// windowSeconds is the period over which utilization is averaged.
	windowSeconds = 10
)

// Utilization measures how full the parts are that one process can observe. It is safe for concurrent use.
type Utilization struct {
	service string
	readCPU func() cpuSample

	mu     sync.Mutex
	pools  []func() bool
	latest map[string]float64 // by part; replaced, never modified
}

// NewUtilization returns a Utilization for a process of the named service, and exports it as a gauge. The
// service's utilization is the CPU use of the process, divided by the limit of its control group or by the
// machine's cores, whichever is less. A CPU request does not count, because a process can exceed it.
func NewUtilization(service string, meter metric.Meter) (*Utilization, error) {
	u := &Utilization{service: service, readCPU: readCPU}
	_, err := meter.Float64ObservableGauge("apiary_utilization_ratio",
		metric.WithDescription("How full a part was in the last ten seconds: this service, its node or Postgres."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			for part, value := range u.Latest() {
				o.Observe(value, metric.WithAttributes(attribute.String("part", part)))
			}
			return nil
		}))
	return u, err
}

// AddPool includes a pool of Postgres connections. isCrowded reports whether most of them are in use.
func (u *Utilization) AddPool(isCrowded func() bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.pools = append(u.pools, isCrowded)
}

// Latest returns the utilization of each part in the last window, and nothing during the first. The caller
// must not modify the map.
func (u *Utilization) Latest() map[string]float64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.latest
}

// Run measures until ctx is done. It implements lifecycle.Service.
func (u *Utilization) Run(ctx context.Context, ready func()) error {
	ready()
	before := u.readCPU()
	for {
		crowded := 0
		for range windowSeconds {
			if !lifecycle.Sleep(ctx, lifecycle.UntilTick(time.Second)) {
				return nil
			}
			if u.isCrowded() {
				crowded++
			}
		}
		after := u.readCPU()
		u.record(before, after, float64(crowded)/windowSeconds)
		before = after
	}
}

func (u *Utilization) isCrowded() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.ContainsFunc(u.pools, func(isCrowded func() bool) bool { return isCrowded() })
}

func (u *Utilization) record(before, after cpuSample, crowded float64) {
	cores := (after.process - before.process).Seconds() / after.time.Sub(before.time).Seconds()
	parts := map[string]float64{u.service: cores / after.limit}
	if total := after.nodeTotal - before.nodeTotal; total > 0 {
		parts[PartNode] = (after.nodeBusy - before.nodeBusy) / total
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	// A process that gets no more CPU time holds its connections longer, however fast Postgres is.
	if len(u.pools) > 0 && parts[u.service] < Saturated {
		parts[PartPostgres] = crowded
	}
	u.latest = parts
}

// Bottleneck is a saturated part, as measured by the replica that sees it fullest.
type Bottleneck struct {
	Part        string
	Utilization float64
	Replica     *statusv1.Replica
}

// Bottlenecks returns the saturated parts in the order in which to scale them: the node, Postgres, and then
// the services by name. More replicas relieve neither of the first two.
func Bottlenecks(replicas []*statusv1.Replica) []Bottleneck {
	byPart := map[string]Bottleneck{}
	for _, replica := range replicas {
		for key, value := range replica.GetStats() {
			part, ok := strings.CutPrefix(key, UtilizationPrefix)
			if ok && value >= max(Saturated, byPart[part].Utilization) {
				byPart[part] = Bottleneck{part, value, replica}
			}
		}
	}
	rank := map[string]int{PartNode: -2, PartPostgres: -1}
	return slices.SortedFunc(maps.Values(byPart), func(a, b Bottleneck) int {
		return cmp.Or(cmp.Compare(rank[a.Part], rank[b.Part]), cmp.Compare(a.Part, b.Part))
	})
}
