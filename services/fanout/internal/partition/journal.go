package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// Journal reads committed events that are no longer in the stream (ADR 0023).
// searchv1.JournalServiceClient implements it.
type Journal interface {
	ReadJournal(ctx context.Context, in *searchv1.ReadJournalRequest,
		opts ...grpc.CallOption) (*searchv1.ReadJournalResponse, error)
}

// errUnrecoverable indicates that committed events are missing from both the stream and the
// journal.
var errUnrecoverable = errors.New("messages were lost from the stream and cannot be recovered")

// readJournal calls handle for each of the partition's messages in (from, upto]. It retries failed
// reads until ReplayTimeout. It returns errUnrecoverable if that expires or the journal no longer
// has the messages. It blocks, so Run must not call it.
func (p *Partition) readJournal(
	ctx context.Context, from, upto position.Position, handle func(context.Context, bus.Msg) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.ReplayTimeout)
	defer cancel()
	retry := newSearchBackoff()
	for next := from.Proto(); next != nil; {
		callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		page, err := p.deps.Journal.ReadJournal(callCtx,
			&searchv1.ReadJournalRequest{Partition: p.number, After: next, Upto: upto.Proto()})
		cancel()
		if err != nil {
			if fault.ReasonOf(err) == fault.NotFound || !lifecycle.Sleep(ctx, retry.NextBackOff()) {
				return fmt.Errorf("%w: %w", errUnrecoverable, err)
			}
			continue
		}
		for _, m := range page.GetMessages() {
			if err := handle(ctx, bus.Msg{Epoch: m.GetEpoch(), Sequence: m.GetSequence(), Data: m.GetBatch()}); err != nil {
				return err
			}
		}
		p.deps.Metrics.recovered.Add(ctx, int64(len(page.GetMessages())))
		next = page.GetNext()
	}
	return nil
}

// sequenceHistory is the minimum number of sequences that a reader tracks. The bus can report a gap
// up to two seconds late, and this exceeds a partition's traffic in that time.
const sequenceHistory = 4096

// lateGapTimeout limits the journal lookup for a gap that was reported late. It is short because a
// subscription that moves to another node during the lookup would never learn of a skipped message.
const lateGapTimeout = time.Second

// reader forwards the messages of one consumer or replay and fills gaps from the journal. It is not
// safe for concurrent use.
type reader struct {
	p         *Partition
	send      func(context.Context, *message) error
	forwarded []uint64 // recently forwarded sequences, ascending
}

// handle decodes and forwards a message.
func (r *reader) handle(ctx context.Context, m bus.Msg) error {
	if len(r.forwarded) == 2*sequenceHistory {
		r.forwarded = slices.Delete(r.forwarded, 0, sequenceHistory)
	}
	r.forwarded = append(r.forwarded, m.Sequence)
	return r.send(ctx, r.p.decode(ctx, m))
}

// fillGap forwards the messages in gap g from the journal. If the gap is reported after later
// messages were forwarded, any earlier missing message is unrecoverable, because gateways require
// increasing positions.
func (r *reader) fillGap(ctx context.Context, g bus.Gap) error {
	if g.From > g.To {
		return nil
	}
	if n := len(r.forwarded); n > 0 && r.forwarded[n-1] > g.From {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lateGapTimeout)
		defer cancel()
	}
	return r.p.readJournal(ctx, position.After(g.Epoch, g.From-1), position.After(g.Epoch, g.To),
		func(ctx context.Context, m bus.Msg) error {
			switch i, found := slices.BinarySearch(r.forwarded, m.Sequence); {
			case found:
				return nil
			case i < len(r.forwarded):
				return fmt.Errorf("%w: message %d was skipped", errUnrecoverable, m.Sequence)
			}
			return r.handle(ctx, m)
		})
}
