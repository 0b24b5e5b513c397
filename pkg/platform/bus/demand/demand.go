// Package demand tells every replica whether people are using the database, so that bulk work can run at full speed
// while nobody is. A replica cannot tell by itself: for example, search rebuilds an index in the database to which
// ingest writes people's messages. All communities count, because they share the database's CPU and disks.
//
// It also tells them whether ingest commits anything, so that pollers can back off while it does not.
package demand

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	// interval is the least time between two announcements of a replica.
	interval = 500 * time.Millisecond
	// hold is how long an announcement counts. It must exceed interval, or steady traffic would have gaps.
	hold = 2 * interval
	// commitInterval and commitHold are the same for commits. The hold must outlast the interval of each poller that
	// backs off, and any delay of its work, such as the three seconds of a member list.
	commitInterval = 2 * time.Second
	commitHold     = 6 * time.Second
	// commitPayload announces a commit. An empty message announces a request.
	commitPayload = "commit"
)

// Bus is the part of bus.Bus that a Signal needs.
type Bus interface {
	bus.Broadcaster
	Connected() bool
}

// Signal is one replica's view of the demand. It is safe for concurrent use.
type Signal struct {
	bus               Bus
	requests, commits activity
}

// activity is one kind of announcement.
type activity struct {
	noted lifecycle.Trigger
	heard atomic.Pointer[time.Time] // nil until the subscription is active
}

// NewSignal returns a Signal that is not idle before Run has listened for a while.
func NewSignal(b Bus) *Signal {
	return &Signal{
		bus: b, requests: activity{noted: lifecycle.NewTrigger()}, commits: activity{noted: lifecycle.NewTrigger()},
	}
}

// Note records that this replica is serving a client's request. It does not block, and does nothing if s is nil.
func (s *Signal) Note() {
	if s != nil {
		s.requests.noted.Fire()
	}
}

// NoteCommit is like Note for a transaction that has appended to a log.
func (s *Signal) NoteCommit() {
	if s != nil {
		s.commits.hear()
		s.commits.noted.Fire()
	}
}

// Idle reports whether no replica has announced a request in the last second. Without NATS, it is false.
func (s *Signal) Idle() bool { return s.requests.silentFor(hold) && s.bus.Connected() }

// Quiet reports whether no replica has announced a commit in the last six seconds. Without NATS, it is false.
func (s *Signal) Quiet() bool { return s.commits.silentFor(commitHold) && s.bus.Connected() }

// Run exchanges announcements until ctx is done. It implements lifecycle.Service.
func (s *Signal) Run(ctx context.Context, ready func()) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { _ = s.bus.Listen(ctx, subject.Demand, s.receive, s.resync) }) // the subject is valid
	running.Go(func() { s.announce(ctx, &s.requests, nil, interval) })
	running.Go(func() { s.announce(ctx, &s.commits, []byte(commitPayload), commitInterval) })
	ready()
	return nil
}

func (s *Signal) announce(ctx context.Context, a *activity, payload []byte, pause time.Duration) {
	for {
		select {
		case <-a.noted.Fired():
			_ = s.bus.Notify(ctx, subject.Demand, payload) // the NATS health check reports an outage
			lifecycle.Sleep(ctx, pause)
		case <-ctx.Done():
			return
		}
	}
}

func (s *Signal) receive(_ context.Context, m bus.Msg) {
	if string(m.Data) == commitPayload {
		s.commits.hear()
	} else {
		s.requests.hear()
	}
}

// resync takes lost messages for announcements.
func (s *Signal) resync(context.Context) {
	s.requests.hear()
	s.commits.hear()
}

func (a *activity) hear() { a.heard.Store(new(time.Now())) }

func (a *activity) silentFor(d time.Duration) bool {
	heard := a.heard.Load()
	return heard != nil && time.Since(*heard) >= d
}
