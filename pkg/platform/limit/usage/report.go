package usage

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	reportInterval = time.Second
	// peerTTL is how long a gateway's connections count after its last report.
	peerTTL = 3 * reportInterval
)

// report is the payload of subject.Usage.
type report struct {
	Gateway string `json:"gateway"`
	// Usage holds open connections, and operations since the last report, by community and quota.
	Usage map[tenant.ID]map[string]int64 `json:"usage"`
	// Defaults holds a gateway's default quotas. A follower sends none.
	Defaults map[string]int64 `json:"defaults,omitempty"`

	received time.Time
}

// Run exchanges reports over b, unless it is nil, and evicts idle state until ctx is done.
func (t *Tracker) Run(ctx context.Context, b bus.Broadcaster, log *slog.Logger) {
	warn := func(err error) {
		if err != nil && ctx.Err() == nil {
			log.LogAttrs(ctx, slog.LevelWarn, "failed to share quota usage", slog.Any("error", err))
		}
	}
	var listener sync.WaitGroup
	defer listener.Wait()
	if b != nil {
		handle := func(_ context.Context, m bus.Msg) { warn(t.receive(m.Data)) }
		listener.Go(func() { warn(b.Listen(ctx, subject.Usage, handle, func(context.Context) {})) })
	}
	for lifecycle.Sleep(ctx, lifecycle.UntilTick(reportInterval)) {
		t.evict()
		if payload := t.nextReport(); payload != nil && b != nil {
			warn(b.Notify(ctx, subject.Usage, payload))
		}
	}
}

func (t *Tracker) evict() {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.peers, func(_ string, r report) bool { return time.Since(r.received) > peerTTL })
	maps.DeleteFunc(t.communities, func(_ tenant.ID, c *community) bool {
		return c.connections == 0 && time.Since(c.updated) > idleTTL
	})
}

// nextReport returns an encoded report, or nil if there is no usage.
func (t *Tracker) nextReport() []byte {
	r := report{Gateway: t.id, Usage: map[tenant.ID]map[string]int64{}}
	t.mu.Lock()
	if !t.follower {
		r.Defaults = t.defaults
	}
	for id, c := range t.communities {
		for name, q := range c.quotas {
			n := q.allowed - q.reported
			q.reported = q.allowed
			if name == quota.Connections {
				n = c.connections
			}
			if n == 0 {
				continue
			}
			if r.Usage[id] == nil {
				r.Usage[id] = map[string]int64{}
			}
			r.Usage[id][name] = n
		}
	}
	t.mu.Unlock()
	if len(r.Usage) == 0 {
		return nil
	}
	payload, _ := json.Marshal(r) // strings and integers always marshal
	return payload
}

func (t *Tracker) receive(payload []byte) error {
	r := report{received: time.Now()}
	if err := json.Unmarshal(payload, &r); err != nil || r.Gateway == t.id {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.peers[r.Gateway] = r
	if t.follower && r.Defaults != nil {
		for name := range t.defaults {
			t.defaults[name] = r.Defaults[name]
		}
	}
	for id, used := range r.Usage {
		for name, q := range t.community(id).quotas {
			q.bucket.Spend(int(used[name]), r.received)
		}
	}
	return nil
}
