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

// Journal has from Postgres what the stream of committed events no longer holds (ADR 0023);
// search's generated client does.
type Journal interface {
	ReadJournal(ctx context.Context, in *searchv1.ReadJournalRequest,
		opts ...grpc.CallOption) (*searchv1.ReadJournalResponse, error)
}

// errGone says that committed events can be had neither from the stream nor from the journal.
var errGone = errors.New("messages were lost from the stream and cannot be recovered")

// readJournal hands over the partition's messages after one and up to another. While the journal
// cannot answer yet it is asked again, for as long as a replay may take; then the error is errGone,
// as when it never can. Called by helpers.
func (p *Partition) readJournal(
	ctx context.Context, from, upto position.Position, handle func(context.Context, bus.Msg) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.ReplayTimeout)
	defer cancel()
	for next, pause := from.Proto(), askBackoff; next != nil; {
		asking, cancel := context.WithTimeout(ctx, stateTimeout)
		page, err := p.deps.Journal.ReadJournal(asking,
			&searchv1.ReadJournalRequest{Partition: p.number, After: next, Upto: upto.Proto()})
		cancel()
		if err != nil {
			if fault.ReasonOf(err) == fault.NotFound || !lifecycle.Sleep(ctx, pause) {
				return fmt.Errorf("%w: %w", errGone, err)
			}
			pause = min(2*pause, maxAskBackoff)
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

// rememberedMessages is more than a partition has in the two seconds by which the bus may tell a
// gap late.
const rememberedMessages = 4096

// doubtTimeout is how long it may stay open whether a message was passed over: who goes to another
// node meanwhile would never hear of it.
const doubtTimeout = time.Second

// reader passes on the messages of one consumption of a stream, and fills its gaps. It belongs to
// one helper.
type reader struct {
	p    *Partition
	send func(context.Context, *message) error
	had  []uint64 // the last sequences that were passed on, ascending
}

// handle passes a message on.
func (r *reader) handle(ctx context.Context, m bus.Msg) error {
	if len(r.had) == 2*rememberedMessages {
		r.had = slices.Delete(r.had, 0, rememberedMessages)
	}
	r.had = append(r.had, m.Sequence)
	return r.send(ctx, r.p.decode(ctx, m))
}

// fill passes on from the journal what was missed of a gap in the committed events. A gap may be
// told when later messages have been passed on already: if one before those is missing it cannot be
// delivered any more, since gateways go by positions.
func (r *reader) fill(ctx context.Context, g bus.Gap) error {
	if g.From > g.To {
		return nil
	}
	if n := len(r.had); n > 0 && r.had[n-1] > g.From {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, doubtTimeout)
		defer cancel()
	}
	return r.p.readJournal(ctx, position.After(g.Epoch, g.From-1), position.After(g.Epoch, g.To),
		func(ctx context.Context, m bus.Msg) error {
			switch i, had := slices.BinarySearch(r.had, m.Sequence); {
			case had:
				return nil
			case i < len(r.had):
				return fmt.Errorf("%w: message %d was passed over", errGone, m.Sequence)
			}
			return r.handle(ctx, m)
		})
}
