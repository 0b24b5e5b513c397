// Package usage enforces community quotas across gateways without a round trip per request.
//
// Each gateway checks the full quota against its own counters. Once per second it broadcasts what
// it allowed, and the others add that to theirs. The cluster can exceed a quota by what is
// allowed between reports. While NATS is down, each gateway allows the full quota.
//
// Services that publish events for their users take part as followers; see [NewFollower].
package usage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

const (
	// burstSeconds is the burst size of a rate quota, in seconds of that rate.
	burstSeconds = 10
	// followerBurstSeconds leaves the other half of a burst to the gateways' clients.
	followerBurstSeconds = burstSeconds / 2
	// idleTTL is how long a community without connections is kept after its last lookup.
	idleTTL = 10 * time.Minute
)

// Tracker counts usage by community and quota name. It is safe for concurrent use, and its errors
// are client-facing.
type Tracker struct {
	id       string
	follower bool

	mu          sync.Mutex
	defaults    map[string]int64
	communities map[tenant.ID]*community
	peers       map[string]report // the latest report of each other gateway
}

type community struct {
	host        string
	updated     time.Time
	connections int64
	quotas      map[string]*counter // only those that are limited
}

// counter is the state of one quota. For quota.Connections, only limit and rejected are used.
type counter struct {
	limit             int64
	bucket            *limit.Bucket
	allowed, rejected int64
	reported          int64 // allowed as of the last report
}

// New returns a Tracker for the gateway with the given ID. defaults must have an entry for each
// quota to enforce.
func New(id string, defaults map[string]int64) *Tracker {
	return &Tracker{id: id, defaults: defaults, communities: map[tenant.ID]*community{}, peers: map[string]report{}}
}

// NewFollower returns a Tracker of the named rate quota for a process that is not a gateway. It
// learns the default from the gateways' reports, and has none until the first. It stops allowing when
// half of a burst is left, so that background work cannot lock clients out.
func NewFollower(id, name string) *Tracker {
	t := New(id, map[string]int64{name: 0})
	t.follower = true
	return t
}

// Configure sets a community's overrides. host labels its metrics. Lowering a quota closes no
// connections.
func (t *Tracker) Configure(id tenant.ID, host string, overrides map[string]int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.community(id)
	c.host = host
	c.updated = time.Now()
	burst := burstSeconds
	if t.follower {
		burst = followerBurstSeconds
	}
	for name, n := range t.defaults {
		if override, ok := overrides[name]; ok {
			n = override
		}
		q := c.quotas[name]
		if n == 0 {
			delete(c.quotas, name)
		} else if q == nil || q.limit != n {
			c.quotas[name] = &counter{limit: n, bucket: limit.NewBucket(float64(n), int(n)*burst)}
		}
	}
}

func (t *Tracker) community(id tenant.ID) *community {
	if t.communities[id] == nil {
		t.communities[id] = &community{quotas: map[string]*counter{}}
	}
	return t.communities[id]
}

// Charge counts one operation against a rate quota, or returns an error if the quota is exhausted.
func (t *Tracker) Charge(id tenant.ID, name string, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.community(id).quotas[name]
	if q == nil {
		return nil
	}
	if wait, ok := q.bucket.Allow(1, now); !ok {
		return q.reject(name, wait)
	}
	q.allowed++
	return nil
}

// AllowSpare counts one operation against a rate quota if half of a burst is left, and reports whether it did.
func (t *Tracker) AllowSpare(id tenant.ID, name string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.community(id).quotas[name]
	if q == nil {
		return true
	}
	if q.bucket.RefillTime(now) >= followerBurstSeconds*time.Second {
		return false
	}
	q.bucket.Spend(1, now)
	q.allowed++
	return true
}

// Spend counts n operations that have already happened against a rate quota.
func (t *Tracker) Spend(id tenant.ID, name string, n int, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if q := t.community(id).quotas[name]; q != nil {
		q.bucket.Spend(n, now)
		q.allowed += int64(n)
	}
}

// Connect counts a connection until Disconnect is called, or returns an error if there are too
// many.
func (t *Tracker) Connect(id tenant.ID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.community(id)
	if q := c.quotas[quota.Connections]; q != nil {
		total := c.connections
		for _, peer := range t.peers {
			total += peer.Usage[id][quota.Connections]
		}
		if total >= q.limit {
			return q.reject(quota.Connections, peerTTL)
		}
	}
	c.connections++
	return nil
}

// Disconnect undoes a successful Connect.
func (t *Tracker) Disconnect(id tenant.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.communities[id].connections--
}

func (q *counter) reject(name string, wait time.Duration) error {
	q.rejected++
	wait = (wait + time.Second - 1).Truncate(time.Second)
	message := fmt.Sprintf("community quota exceeded; retry in %ds (%s=%d)", wait/time.Second, name, q.limit)
	return fault.New(fault.RateLimited, message).After(wait)
}

// RegisterMetrics exports usage by host and quota. Unlimited quotas have no series.
func (t *Tracker) RegisterMetrics(m metric.Meter) error {
	limits, errLimits := m.Int64ObservableGauge("apiary_gateway_quota_limit",
		metric.WithDescription("A community's quota for the whole cluster."))
	open, errOpen := m.Int64ObservableGauge("apiary_gateway_quota_connections",
		metric.WithDescription("Connections on this gateway that count against a community's quota."))
	allowed, errAllowed := m.Int64ObservableCounter("apiary_gateway_quota_allowed_total",
		metric.WithDescription("Operations counted against a community's rate quota."))
	rejected, errRejected := m.Int64ObservableCounter("apiary_gateway_quota_rejections_total",
		metric.WithDescription("Operations rejected by a community's quota."))
	_, err := m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, c := range t.communities {
			for name, q := range c.quotas {
				labels := metric.WithAttributes(attribute.String("host", c.host), attribute.String("quota", name))
				o.ObserveInt64(limits, q.limit, labels)
				o.ObserveInt64(rejected, q.rejected, labels)
				if name == quota.Connections {
					o.ObserveInt64(open, c.connections, labels)
				} else {
					o.ObserveInt64(allowed, q.allowed, labels)
				}
			}
		}
		return nil
	}, limits, open, allowed, rejected)
	return errors.Join(errLimits, errOpen, errAllowed, errRejected, err)
}
