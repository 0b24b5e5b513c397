package submit

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// stream is one Publish stream.
//
//	usable ──replica leaves──▶ leaving (no new submissions) ──nothing pending──▶ ended
//	   └──────────────────────────breaks──────────────────────────────────────────▲
type stream struct {
	name string
	rpc  grpc.BidiStreamingClient[ingestv1.PublishRequest, ingestv1.PublishResponse]

	mu      sync.Mutex
	lastRef uint64
	queue   queue           // unsent
	pending map[uint64]*job // sent, by ref
	wake    chan struct{}   // wakes the sender
}

var errDrained = errors.New("replica drained")

// enqueue appends j. The stream must not have ended.
func (st *stream) enqueue(j *job) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.queue.push(j)
	st.notify()
}

func (st *stream) notify() {
	select {
	case st.wake <- struct{}{}:
	default:
	}
}

// nextBatch moves the next batch from queue to pending. It returns nil if the queue is empty or the
// window is full.
func (st *stream) nextBatch(cfg Config) *ingestv1.PublishRequest {
	st.mu.Lock()
	defer st.mu.Unlock()
	var batch []*job
	limit := min(cfg.BatchEvents, cfg.Window-len(st.pending))
	bytes := 0
	for len(batch) < limit {
		next := st.queue.peek(cfg.CommunityWindow)
		if next == nil {
			break
		}
		bytes += proto.Size(next.Event)
		if len(batch) > 0 && bytes > cfg.BatchBytes {
			break
		}
		batch = append(batch, st.queue.pop())
	}
	n := len(batch)
	if n == 0 {
		return nil
	}
	req := &ingestv1.PublishRequest{Gateway: cfg.Gateway, Submissions: make([]*ingestv1.Submission, n)}
	for i, j := range batch {
		st.lastRef++
		j.Event.Ref = st.lastRef
		j.attempts++
		st.pending[st.lastRef] = j
		req.Submissions[i] = j.Event
	}
	return req
}

// complete removes and returns the pending job with the given ref.
func (st *stream) complete(ref uint64) (*job, bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	j, ok := st.pending[ref]
	if ok {
		st.queue.release(j)
	}
	delete(st.pending, ref)
	if len(st.pending) == 0 {
		st.notify()
	}
	return j, ok
}

// refill wakes the sender after verdicts have freed space in the window.
func (st *stream) refill() {
	st.mu.Lock()
	defer st.mu.Unlock()
	if !st.queue.empty() {
		st.notify()
	}
}

// expired removes and returns the jobs that are past their deadline. Late verdicts are ignored.
func (st *stream) expired(now time.Time) []*job {
	st.mu.Lock()
	defer st.mu.Unlock()
	var late []*job
	for ref, j := range st.pending {
		if now.After(j.deadline) {
			late = append(late, j)
			st.queue.release(j)
			delete(st.pending, ref)
		}
	}
	late = append(late, st.queue.remove(func(j *job) bool { return now.After(j.deadline) })...)
	if len(late) > 0 {
		st.notify() // a leaving stream may now be idle
	}
	return late
}

// end removes and returns all jobs. Sent jobs are in the order in which they were sent.
func (st *stream) end() (sent, unsent []*job) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, ref := range slices.Sorted(maps.Keys(st.pending)) {
		sent = append(sent, st.pending[ref])
	}
	unsent = st.queue.remove(func(*job) bool { return true })
	st.pending = nil
	return sent, unsent
}

func (st *stream) idle() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return len(st.pending) == 0 && st.queue.empty()
}

// serve keeps a stream to n open until n leaves or ctx is done.
func (s *Submitter) serve(ctx context.Context, n rpc.Peer, left <-chan struct{}) {
	rpc.Reconnect(ctx, left, func() (bool, error) {
		err := s.runStream(ctx, n, left)
		return errors.Is(err, errDrained), err
	}, func(err error) {
		s.log.LogAttrs(ctx, slog.LevelWarn, "ingest stream failed, reconnecting",
			slog.String(telemetry.KeyPeer, n.Name), slog.Any(telemetry.KeyError, err))
	})
}

// runStream opens a stream, runs it until it ends, and requeues its unfinished jobs.
func (s *Submitter) runStream(ctx context.Context, n rpc.Peer, left <-chan struct{}) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	rpcStream, err := ingestv1.NewIngestServiceClient(n.Conn).Publish(ctx)
	if err != nil {
		return err
	}
	st := &stream{name: n.Name, rpc: rpcStream, pending: make(map[uint64]*job), wake: make(chan struct{}, 1)}
	var wg sync.WaitGroup
	wg.Go(func() { cancel(s.send(ctx, st, left)) })
	s.add(st)
	err = s.receive(st)
	cancel(err)
	wg.Wait()

	s.requeue(ctx, st)
	return context.Cause(ctx)
}

// send sends batches until the stream fails, or until the replica has left and the stream is idle.
func (s *Submitter) send(ctx context.Context, st *stream, left <-chan struct{}) error {
	leaving := false
	for {
		for req := st.nextBatch(s.cfg); req != nil; req = st.nextBatch(s.cfg) {
			if err := st.rpc.Send(req); err != nil {
				// Recv reports the actual error.
				<-ctx.Done()
				return context.Cause(ctx)
			}
		}
		if leaving && st.idle() {
			return errDrained
		}
		select {
		case <-st.wake:
		case <-left:
			s.markLeaving(st)
			leaving = true
			left = nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// receive completes jobs with their verdicts until the stream fails.
func (s *Submitter) receive(st *stream) error {
	for {
		resp, err := st.rpc.Recv()
		if err != nil {
			return err
		}
		for _, v := range resp.GetVerdicts() {
			if j, ok := st.complete(v.GetRef()); ok {
				j.Done(Verdict{Reason: v.GetReason(), Message: v.GetMessage()})
			}
		}
		st.refill()
	}
}
