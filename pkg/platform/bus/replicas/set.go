// Package replicas tells the replicas of a service about each other, and divides work among them.
//
// The division only saves effort. Replicas can disagree for a few seconds, and without NATS each
// replica considers itself alone, so work must stay correct if several replicas do it.
package replicas

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	reportInterval = time.Second
	// reportTTL is how long a replica counts after its last report.
	reportTTL = 3 * reportInterval
	// yieldAfter is how long another replica must keep reporting a better condition, which takes four reports.
	// Replicas notice the start and the end of a shared outage at different times.
	yieldAfter = 2500 * time.Millisecond
	// maxReplicas bounds the memory for reports.
	maxReplicas = 1024
)

// Load is the load that a gateway reports. Other services report the zero value.
type Load struct {
	// Connections is the number of open WebSockets.
	Connections int `json:"connections,omitempty"`
	// Busy is set while connecting apps have to wait, or cannot log in.
	Busy bool `json:"busy,omitempty"`
}

// report is the payload of subject.Replicas.
type report struct {
	Load
	ID        string              `json:"id"`
	Condition lifecycle.Condition `json:"condition,omitempty"`

	received time.Time
	// betterSince is when the replica began to report a better condition than this replica's, or else zero.
	betterSince time.Time
}

// Set is one replica's view of its service. It is safe for concurrent use. A nil Set has no other replicas.
type Set struct {
	// Load, if set before Run, is called for each report.
	Load func() Load
	// Condition, if set before Run, returns the condition of this replica.
	Condition func() lifecycle.Condition

	id      string
	subject string
	bus     bus.Broadcaster
	log     *slog.Logger
	leaving <-chan struct{}

	mu     sync.Mutex
	others map[string]report
}

// NewSet returns the Set of a new replica. The replica stops reporting when the channel leaving is
// closed. leaving may be nil.
func NewSet(service string, b bus.Broadcaster, leaving <-chan struct{}, log *slog.Logger) *Set {
	return &Set{
		Load:      func() Load { return Load{} },
		Condition: func() lifecycle.Condition { return lifecycle.Healthy },
		id:        rand.Text(), subject: subject.Replicas(service), bus: b, log: log, leaving: leaving,
		others: map[string]report{},
	}
}

// Run exchanges reports until ctx is done. It implements lifecycle.Service.
func (s *Set) Run(ctx context.Context, ready func()) error {
	var listener sync.WaitGroup
	defer listener.Wait()
	listener.Go(func() {
		err := s.bus.Listen(ctx, s.subject, s.receive, s.send)
		if ctx.Err() == nil {
			s.log.LogAttrs(ctx, slog.LevelWarn, "reports of other replicas unavailable", slog.Any("error", err))
		}
	})
	ready()
	for lifecycle.Sleep(ctx, lifecycle.UntilTick(reportInterval)) {
		s.send(ctx)
		s.mu.Lock()
		maps.DeleteFunc(s.others, func(_ string, r report) bool { return time.Since(r.received) > reportTTL })
		s.mu.Unlock()
	}
	return nil
}

func (s *Set) send(ctx context.Context) {
	select {
	case <-s.leaving:
	default:
		own := report{Load: s.Load(), ID: s.id, Condition: s.Condition()}
		payload, _ := json.Marshal(own)           // these types always marshal
		_ = s.bus.Notify(ctx, s.subject, payload) // the NATS health check reports an outage
	}
}

func (s *Set) receive(ctx context.Context, m bus.Msg) {
	r := report{received: time.Now()}
	if json.Unmarshal(m.Data, &r) == nil && r.ID != s.id && s.record(r) {
		s.send(ctx) // otherwise, the new replica would consider itself alone for a second
	}
}

// record stores r, and reports whether it is the first from its replica.
func (s *Set) record(r report) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous, known := s.others[r.ID]
	if !known && len(s.others) >= maxReplicas {
		return false
	}
	r.Condition = max(r.Condition, lifecycle.Healthy) // a forged report must not make a healthy replica yield
	if r.Condition < s.Condition() {
		r.betterSince = cmp.Or(previous.betterSince, r.received)
	}
	s.others[r.ID] = r
	return !known
}

// Yields reports whether this replica should leave its work to another, which has just reported a better
// condition several times in a row. Without NATS, it is false.
func (s *Set) Yields() bool {
	if s == nil {
		return false
	}
	own := s.Condition()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.others {
		isCurrent := r.Condition < own && time.Since(r.received) <= reportTTL
		if isCurrent && !r.betterSince.IsZero() && r.received.Sub(r.betterSince) >= yieldAfter {
			return true
		}
	}
	return false
}

// Others returns the latest load of each other replica, by an ID that lasts as long as its process. It omits
// those whose condition is worse than this replica's.
func (s *Set) Others() map[string]Load {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	loads := make(map[string]Load, len(s.others))
	own := s.Condition()
	for id, r := range s.others {
		if r.Condition <= own {
			loads[id] = r.Load
		}
	}
	return loads
}

// Rank returns the number of replicas, and this one's index among them, from 0 to count-1.
func (s *Set) Rank() (index, count int) {
	others := s.Others()
	for other := range others {
		if other < s.id {
			index++
		}
	}
	return index, len(others) + 1
}

// Owns reports whether this replica is the preferred one for a community, among those in the best condition.
func (s *Set) Owns(community tenant.ID) bool {
	if s == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.Condition()
	for other, r := range s.others {
		if cmp.Or(cmp.Compare(r.Condition, own), Compare(community, other, s.id)) < 0 {
			return false
		}
	}
	return true
}

// Divide gives each job that is not Local to one replica, by setting its Standby function. It returns jobs.
func (s *Set) Divide(jobs ...lifecycle.Job) []lifecycle.Job {
	for i, job := range jobs {
		if !job.Local {
			key := tenant.ID(xxhash.Sum64String(job.Name))
			jobs[i].Standby = func() bool { return !s.Owns(key) }
		}
	}
	return jobs
}
