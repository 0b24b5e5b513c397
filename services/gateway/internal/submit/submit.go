package submit

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// Config configures a Submitter.
type Config struct {
	// Gateway identifies this process.
	Gateway string
	// Deadline is how long a submission may wait for its verdict, including the retry.
	Deadline time.Duration
	// ConnectTimeout is how long a submission may wait for a replica to become reachable.
	ConnectTimeout time.Duration
	// BatchEvents and BatchBytes limit the size of one gRPC message.
	BatchEvents, BatchBytes int
	// Window is the maximum number of submissions in flight per replica.
	Window int
	// CommunityWindow is the part of Window that one community may use.
	CommunityWindow int
	// ObserveWait receives how long each submission waited for ingest to verify it. It must not block.
	ObserveWait rpc.WaitObserver
}

// Submission is an event to send to ingest.
type Submission struct {
	// Affinity keeps a community's submissions with the same value in order.
	Affinity uint64
	// Batched lets the submission wait for up to sweepInterval, so that it shares its wakeups with others.
	// The next submission with the same Affinity ends the wait.
	Batched bool
	// Event must not be modified until Done is called. The Submitter sets its Ref and Batched.
	Event *ingestv1.Submission
	// Done is called exactly once, possibly before Submit returns. It must not block.
	Done func(Verdict)
}

// Verdict is the result of a submission.
type Verdict struct {
	// Reason is fault.Accepted when the event was accepted.
	Reason fault.Reason
	// Message is the text for the client, without the NIP-01 prefix.
	Message string
	// Code refines the Reason of a rejection. It may be empty.
	Code errcode.Code
	// RetryAfter is how long the sender of a rejected event should wait. Zero means unspecified.
	RetryAfter time.Duration
}

// Rejection returns the verdict that reports err.
func Rejection(err error) Verdict {
	e := fault.From(err)
	return Verdict{Reason: e.Reason, Message: e.Message, Code: e.Code, RetryAfter: e.RetryAfter}
}

// Err returns nil if the verdict is a success, and the rejection otherwise.
//
// An unsupported event is reported as invalid, with the code errcode.Unsupported. After the prefix
// "unsupported:" or a status of 5xx, Buzz's apps assume that the event may have been applied.
func (v Verdict) Err() error {
	if fault.Succeeded(v.Reason) {
		return nil
	}
	if v.Reason == fault.Unsupported {
		v.Reason = fault.Invalid
		v.Code = cmp.Or(v.Code, errcode.Unsupported)
	}
	return &fault.Error{Reason: v.Reason, Message: v.Message, Code: v.Code, RetryAfter: v.RetryAfter}
}

// Text returns the message of the verdict's OK frame.
func (v Verdict) Text() string {
	if fault.Succeeded(v.Reason) {
		return fault.FrameText(v.Reason, v.Message)
	}
	return fault.Frame(v.Err())
}

const maxAttempts = 2

// job is an unfinished submission. It is in exactly one of Submitter.held, Submitter.waiting,
// stream.queue and stream.pending. The goroutine that removes it must complete or requeue it.
type job struct {
	Submission
	attempts        int
	sent            time.Time // of the latest attempt
	deadline        time.Time
	connectDeadline time.Time
}

// bytesPerSlot makes large events use more of a community's window, which therefore also limits the
// community's share of ingest's memory.
const bytesPerSlot = 8 << 10

func (j *job) slots() int { return 1 + len(j.Event.GetRaw())/bytesPerSlot }

func (j *job) fail(r fault.Reason) { j.Done(Verdict{Reason: r}) }

// Submitter distributes submissions over the ingest replicas. It is safe for concurrent use.
type Submitter struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics.Metrics
	peers   *rpc.Peers
	sweeps  *lifecycle.Ticker

	mu      sync.Mutex
	stopped bool
	streams []*stream       // usable
	leaving []*stream       // no longer usable, still waiting for verdicts
	waiting []*job          // submitted while no stream was usable
	held    map[uint64]*job // batched, by affinity
}

// New returns a Submitter. Submissions are queued until Run is called.
func New(cfg Config, peers *rpc.Peers, log *slog.Logger, m *metrics.Metrics) *Submitter {
	return &Submitter{
		cfg: cfg, peers: peers, log: log, metrics: m, sweeps: lifecycle.NewTicker(sweepInterval), held: map[uint64]*job{},
	}
}

// Submit queues sub without blocking. The caller must limit the number of unfinished submissions.
func (s *Submitter) Submit(sub Submission) {
	now := time.Now()
	j := &job{Submission: sub, deadline: now.Add(s.cfg.Deadline), connectDeadline: now.Add(s.cfg.ConnectTimeout)}
	s.mu.Lock()
	queued := s.submitLocked(j)
	s.mu.Unlock()
	s.sweeps.Hurry()
	if !queued {
		j.fail(fault.Overloaded)
	}
}

// submitLocked holds or dispatches a new job. It returns false after Run has stopped.
func (s *Submitter) submitLocked(j *job) bool {
	if earlier := s.held[j.Affinity]; earlier != nil {
		delete(s.held, j.Affinity)
		s.dispatchLocked(earlier) // nothing is held after Run has stopped
	} else if j.Batched && !s.stopped {
		s.held[j.Affinity] = j
		return true
	}
	return s.dispatchLocked(j)
}

// releaseHeldLocked dispatches the batched jobs. It must be called before stopped is set.
func (s *Submitter) releaseHeldLocked() {
	batches := map[*stream][]*job{}
	for _, j := range s.held {
		j.Event.Batched = true // not when a message ends the wait, because the message would overtake it
		if st := s.streamForLocked(j); st != nil {
			batches[st] = append(batches[st], j)
		} else {
			s.waiting = append(s.waiting, j)
		}
	}
	for st, jobs := range batches {
		st.enqueue(jobs...)
	}
	clear(s.held)
}

// dispatchLocked queues j on a stream, or in waiting if there is none. It returns false after Run
// has stopped.
func (s *Submitter) dispatchLocked(j *job) bool {
	if st := s.streamForLocked(j); st != nil {
		st.enqueue(j)
		return true
	}
	if s.stopped {
		return false
	}
	s.waiting = append(s.waiting, j)
	return true
}

// streamForLocked returns the stream to the ingest replica for j's community, or nil if no stream is usable.
func (s *Submitter) streamForLocked(j *job) *stream {
	if len(s.streams) == 0 {
		return nil
	}
	community := tenant.ID(j.Event.GetCommunity())
	return slices.MinFunc(s.streams, func(a, b *stream) int { return replicas.Compare(community, a.name, b.name) })
}

// markLeaving makes a stream unusable for new submissions.
func (s *Submitter) markLeaving(st *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.streams, st); i >= 0 {
		s.streams = slices.Delete(s.streams, i, i+1)
		s.leaving = append(s.leaving, st)
	}
}

// add makes st usable and dispatches the waiting jobs.
func (s *Submitter) add(st *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams = append(s.streams, st)
	waiting := s.waiting
	s.waiting = nil
	for _, j := range waiting {
		s.dispatchLocked(j) // cannot fail with a usable stream
	}
}

// requeue removes an ended stream and requeues its jobs ahead of newer ones. Jobs that have used
// all attempts fail.
func (s *Submitter) requeue(ctx context.Context, st *stream) {
	connectDeadline := time.Now().Add(s.cfg.ConnectTimeout)
	var failed []*job
	s.mu.Lock()
	isThis := func(other *stream) bool { return other == st }
	s.streams = slices.DeleteFunc(s.streams, isThis)
	s.leaving = slices.DeleteFunc(s.leaving, isThis)
	sent, unsent := st.end()
	sent = slices.DeleteFunc(sent, func(j *job) bool {
		if j.attempts < maxAttempts {
			j.connectDeadline = connectDeadline
			return false
		}
		failed = append(failed, j)
		return true
	})
	later := s.waiting // submitted while st was leaving
	s.waiting = nil
	for _, j := range slices.Concat(sent, unsent, later) {
		if !s.dispatchLocked(j) {
			failed = append(failed, j)
		}
	}
	s.mu.Unlock()
	for _, j := range failed {
		j.fail(fault.Overloaded)
	}
	if len(sent) > 0 {
		s.metrics.Retried(ctx, int64(len(sent)))
	}
}

// Run keeps a stream open to every replica until ctx is done. It then fails the remaining
// submissions.
func (s *Submitter) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { s.sweepLoop(ctx) })
	s.peers.Each(ctx, s.serve)
	wg.Wait()
	s.mu.Lock()
	s.releaseHeldLocked()
	s.stopped = true
	waiting := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	for _, j := range waiting {
		j.fail(fault.Overloaded)
	}
}

// sweepInterval is the resolution of deadlines, and the longest wait of a batched submission.
const sweepInterval = 500 * time.Millisecond

// sweepLoop periodically sends the batched jobs, and fails those that have timed out. All gateways do so
// at the same time, which lets ingest and fanout handle their events together.
func (s *Submitter) sweepLoop(ctx context.Context) {
	for {
		select {
		case <-s.sweeps.C():
			s.sweeps.Rest()
			s.sweep(time.Now())
		case <-ctx.Done():
			return
		}
	}
}

func (s *Submitter) sweep(now time.Time) {
	s.mu.Lock()
	s.releaseHeldLocked()
	streams := slices.Concat(s.streams, s.leaving)
	var timedOut []*job
	s.waiting = slices.DeleteFunc(s.waiting, func(j *job) bool {
		if now.Before(j.connectDeadline) && now.Before(j.deadline) {
			return false
		}
		timedOut = append(timedOut, j)
		return true
	})
	if len(s.waiting) > 0 || slices.ContainsFunc(streams, func(st *stream) bool { return !st.idle() }) {
		s.sweeps.Hurry()
	}
	s.mu.Unlock()
	for _, j := range timedOut {
		j.fail(fault.Overloaded)
	}
	for _, st := range streams {
		for _, j := range st.expired(now) {
			j.fail(fault.Timeout)
		}
	}
}
