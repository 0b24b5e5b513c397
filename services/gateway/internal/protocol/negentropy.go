package protocol

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/negentropy"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

const (
	// maxSyncBytes limits the frames that a connection's open NIP-77 subscriptions retain, and separately those
	// of its pending rounds. A frame counts as at least minSyncBytes, which allows 1,024 of each.
	maxSyncBytes = 4 << 20
	minSyncBytes = 4 << 10
	// negMessageBytes keeps a hex-encoded response below 512 KiB.
	negMessageBytes = 250_000
	// negCacheItems limits the IDs that all connections cache, at 40 bytes each.
	negCacheItems = 1_500_000
	negCacheTTL   = 30 * time.Second
)

// reconciliation is an open NIP-77 subscription. Its ID set is only a cache: without one, each
// message repeats the query. Idle clients therefore cannot lock others out.
type reconciliation struct {
	id     string
	filter nostr.Filter
	size   int // counted in Socket.syncBytes

	// Guarded by Socket.mu.
	pending int // counted in Socket.roundBytes; 0 unless a response is pending
	set     negentropy.Set
	expiry  *time.Timer // nil unless set is cached
}

// handleNegentropy serves NEG-OPEN and NEG-MSG. size is that of the frame, in bytes.
func (s *Socket) handleNegentropy(f *wire.Frame, size int, now time.Time) {
	if err := s.checkRequestRate(now); err != nil {
		s.recordRateLimit(err)
		s.rejectNegentropy(f.SubID, fault.Frame(err))
		return
	}
	p := s.requestPrincipal()
	if p == nil {
		s.rejectNegentropy(f.SubID, fault.Frame(s.unauthorizedError()))
		return
	}
	r, rejection := s.beginRound(f, max(size, minSyncBytes))
	if r == nil {
		s.rejectNegentropy(f.SubID, rejection)
		return
	}
	msg := f.Negentropy
	s.enqueue(func() {
		ctx, span := s.startTrace("gateway.negentropy", now)
		response, err := s.reconcile(ctx, r, p, msg)
		s.endTrace(span, err)
		s.endRound(r, response, err)
	})
}

// beginRound opens or looks up f's subscription and starts a round. On failure it returns the text
// for NEG-ERR.
func (s *Socket) beginRound(f *wire.Frame, size int) (*reconciliation, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.Label == wire.LabelNegOpen {
		s.closeReconciliationLocked(f.SubID)
		if s.reconciliations == nil {
			s.reconciliations = map[string]*reconciliation{}
		}
		s.reconciliations[f.SubID] = &reconciliation{id: f.SubID, filter: f.Filters[0], size: size}
		s.syncBytes += size
	}
	r := s.reconciliations[f.SubID]
	switch {
	case r == nil, s.closing:
		return nil, "closed: unknown subscription"
	case r.pending > 0:
		return nil, fault.FrameText(fault.Invalid, "wait for the response to the previous message")
	// Rounds are counted separately, because they outlive a subscription that the client closes.
	case s.syncBytes > maxSyncBytes, s.roundBytes+max(size, r.size) > maxSyncBytes:
		err := fault.New(fault.RateLimited, "too many concurrent syncs")
		s.recordRateLimit(err)
		return nil, fault.Frame(err)
	}
	r.pending = max(size, r.size)
	s.roundBytes += r.pending
	return r, ""
}

// reconcile computes the response to msg.
func (s *Socket) reconcile(ctx context.Context, r *reconciliation, p *commonv1.Principal, msg []byte) ([]byte, error) {
	if err := s.conn.WaitWritable(ctx); err != nil {
		return nil, err
	}
	s.mu.Lock()
	set := r.set
	cached := r.expiry != nil
	s.mu.Unlock()
	if !cached {
		if err := s.withQuerySlot(ctx, func() (err error) {
			set, err = s.srv.Queries.IDs(ctx, s.caller(p), r.filter)
			return err
		}); err != nil {
			return nil, err
		}
		s.cacheSet(r, set)
	}
	response, err := set.Respond(msg, negMessageBytes)
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	return response, nil
}

// endRound sends the response or the error, unless the subscription was closed or replaced.
func (s *Socket) endRound(r *reconciliation, response []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roundBytes -= r.pending
	r.pending = 0
	switch {
	case s.reconciliations[r.id] != r:
	case err != nil:
		s.closeReconciliationLocked(r.id)
		s.sendNegErr(r.id, fault.Frame(err))
	default:
		s.conn.SendHistory(wsframe.Build(len(r.id)+2*len(response)+24, func(b []byte) []byte {
			return wire.AppendNegMsg(b, r.id, response)
		}))
	}
}

func (s *Socket) cacheSet(r *reconciliation, set negentropy.Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reconciliations[r.id] != r || !s.srv.negCache.TryAcquire(int64(len(set))) {
		return
	}
	r.expiry = time.AfterFunc(negCacheTTL, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.evictSetLocked(r)
	})
	r.set = set
}

func (s *Socket) evictSetLocked(r *reconciliation) {
	if r.expiry != nil {
		r.expiry.Stop()
		s.srv.negCache.Release(int64(len(r.set)))
		r.set = nil
		r.expiry = nil
	}
}

func (s *Socket) closeReconciliation(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeReconciliationLocked(id)
}

func (s *Socket) closeReconciliationLocked(id string) {
	if r := s.reconciliations[id]; r != nil {
		s.evictSetLocked(r)
		s.syncBytes -= r.size
		delete(s.reconciliations, id)
	}
}

// rejectNegentropy sends NEG-ERR, which closes the subscription.
func (s *Socket) rejectNegentropy(id, text string) {
	s.closeReconciliation(id)
	s.sendNegErr(id, text)
}

func (s *Socket) sendNegErr(id, text string) {
	s.conn.SendControl(wsframe.Build(len(id)+len(text)+24, func(b []byte) []byte {
		return wire.AppendNegErr(b, id, text)
	}))
}
