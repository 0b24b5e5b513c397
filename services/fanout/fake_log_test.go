package fanout

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// pageEntries is the page size of the fake log.
const pageEntries = 8

// fakeLog is the log of one community. fakeSearch.mu guards it.
type fakeLog struct {
	entries []*commonv1.Envelope // by seq - 1; nil if deleted
	epoch   int64                // of the last append
	next    int64                // of the next append
	ended   map[int64]int64      // last seq of each earlier epoch
}

func (l *fakeLog) head() *commonv1.Position {
	return &commonv1.Position{Epoch: l.epoch, Seq: int64(len(l.entries))}
}

// withLog calls f with a community's log locked.
func (s *fakeSearch) withLog(community tenant.ID, f func(*fakeLog)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logs[community] == nil {
		s.logs[community] = &fakeLog{epoch: 1, next: 1, ended: map[int64]int64{}}
	}
	f(s.logs[community])
}

func (s *fakeSearch) head(community tenant.ID) (p *commonv1.Position) {
	s.withLog(community, func(l *fakeLog) { p = l.head() })
	return p
}

// commit appends events of one community and returns the batch that ingest would publish.
func (s *fakeSearch) commit(events ...*event) *busv1.LogBatch {
	batch := &busv1.LogBatch{}
	s.withLog(tenant.ID(events[0].envelope.GetHeader().GetCommunity()), func(l *fakeLog) {
		batch.After = l.head()
		if l.epoch != l.next {
			l.ended[l.epoch] = int64(len(l.entries))
			l.epoch = l.next
		}
		for _, e := range events {
			l.entries = append(l.entries, e.envelope)
			e.envelope.Header.Seq = int64(len(l.entries))
			batch.Envelopes = append(batch.Envelopes, e.envelope)
		}
		batch.Upto = l.head()
	})
	return batch
}

func (s *fakeSearch) delete(e *event) {
	s.withLog(community, func(l *fakeLog) { l.entries[e.envelope.GetHeader().GetSeq()-1] = nil })
}

// failOver starts a new epoch and loses the last n entries.
func (s *fakeSearch) failOver(n int) {
	s.withLog(community, func(l *fakeLog) {
		l.entries = l.entries[:len(l.entries)-n]
		l.next++
	})
}

func (s *fakeSearch) failLog(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logErr = err
}

// readPositions returns the seq at which each ReadLog call started.
func (s *fakeSearch) readPositions() []int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.reads)
}

func (s *fakeSearch) ReadHeads(
	_ context.Context, in *searchv1.ReadHeadsRequest, _ ...grpc.CallOption,
) (*searchv1.ReadHeadsResponse, error) {
	out := &searchv1.ReadHeadsResponse{Heads: map[int64]*commonv1.Position{}}
	for _, community := range in.GetCommunities() {
		out.Heads[community] = s.head(tenant.ID(community))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logErr != nil {
		return nil, s.logErr
	}
	return out, nil
}

func (s *fakeSearch) ReadLog(
	ctx context.Context, in *searchv1.ReadLogRequest, _ ...grpc.CallOption,
) (out *searchv1.ReadLogResponse, err error) {
	var gate chan struct{}
	s.withLog(tenant.ID(in.GetCommunity()), func(l *fakeLog) {
		gate = s.logGate
		after := in.GetAfter()
		s.reads = append(s.reads, after.GetSeq())
		head := int64(len(l.entries))
		last, known := l.ended[after.GetEpoch()]
		if after.GetEpoch() == l.epoch {
			last = head
			known = true
		}
		start := after.GetSeq()
		switch {
		case s.logErr != nil:
			err = s.logErr
			return
		case !known || start > last:
			err = fault.New(fault.NotFound, "")
			return
		}
		upto := min(start+pageEntries, head)
		out = &searchv1.ReadLogResponse{More: upto < head, Batch: &busv1.LogBatch{
			After: &commonv1.Position{Epoch: after.GetEpoch(), Seq: start},
			Upto:  &commonv1.Position{Epoch: l.epoch, Seq: upto},
		}}
		for _, e := range l.entries[start:upto] {
			if e == nil {
				continue
			}
			e = proto.CloneOf(e)
			if channel := e.GetHeader().GetChannel(); channel != "" {
				e.Header.ChannelAclVersion = max(e.GetHeader().GetChannelAclVersion(), s.versions[channel])
			}
			out.Batch.Envelopes = append(out.Batch.Envelopes, e)
		}
	})
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
		}
	}
	return out, err
}

// holdReads delays the responses to log reads until the returned function is called.
func (s *fakeSearch) holdReads() (release func()) {
	gate := make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logGate = gate
	return func() { close(gate) }
}
