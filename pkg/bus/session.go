package bus

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// session reads from one server-side consumer.
type session struct {
	*ordered
	consumer string
	// received counts messages. It must match the server's consumer sequence.
	received uint64
	// candidate is the position at candidateAt. It becomes verified if a later stream state shows no
	// gap.
	candidate   uint64
	candidateAt time.Time
}

// consume processes messages and heartbeats until an error occurs.
func (s *session) consume(ctx context.Context) error {
	beat := s.heartbeatInterval
	if s.until != 0 {
		beat = min(beat, replayHeartbeat)
	}
	p, err := s.bus.newPuller(s.stream, s.consumer, beat)
	if err != nil {
		return err
	}
	defer p.close()
	for {
		msg, beat, err := p.next(ctx)
		if err != nil {
			return err
		}
		if msg == nil {
			err = s.handleHeartbeat(ctx, beat)
		} else {
			err = s.handleMessage(ctx, msg)
		}
		if err != nil {
			return err
		}
	}
}

func (s *session) handleMessage(ctx context.Context, msg *nats.Msg) error {
	meta, err := msg.Metadata()
	if err != nil {
		return fmt.Errorf("read message position: %w", err)
	}
	seq := meta.Sequence.Stream
	if meta.Sequence.Consumer != s.received+1 || seq < s.next {
		return errRestart // a message was lost in transit
	}
	s.received++
	if err := s.checkGap(ctx); err != nil {
		return err
	}
	if s.until != 0 && seq > s.until {
		s.next = s.until + 1
		return s.checkReplayDone(ctx)
	}
	err = s.deliver(headerCarrier(msg.Header), Msg{
		Subject: msg.Subject, Data: msg.Data, Epoch: s.epoch, Sequence: seq, Published: meta.Timestamp,
		Pending: meta.NumPending,
	})
	if err != nil {
		return wrapHandlerError(err)
	}
	s.bus.metrics.consumed.Add(ctx, 1, s.attr)
	s.next = seq + 1
	return s.checkReplayDone(ctx)
}

// handleHeartbeat checks that all sent messages arrived and advances past other subjects' messages.
func (s *session) handleHeartbeat(ctx context.Context, h heartbeat) error {
	if h.sent != s.received {
		return errRestart // a message was lost in transit
	}
	s.next = max(s.next, h.scanned+1)
	if err := s.checkGap(ctx); err != nil {
		return err
	}
	if err := s.checkReplayDone(ctx); err != nil {
		return err
	}
	if s.onProgress == nil || s.verified == 0 {
		return nil
	}
	return wrapHandlerError(s.reportProgress(s.epoch, s.verified))
}

// checkGap periodically verifies that skipped sequences belonged to other subjects and were not
// discarded. A stream discards only its oldest messages, so there is no gap if it still holds the
// first unverified sequence.
func (s *session) checkGap(ctx context.Context) error {
	if time.Since(s.candidateAt) < s.gapCheckInterval {
		return nil
	}
	state, err := s.bus.stateSince(ctx, s.stream, s.candidateAt)
	if err != nil {
		return err
	}
	if state.Epoch != s.epoch || state.FirstSeq > s.verified+1 {
		return errRestart // the next session reports the gap
	}
	s.verified = s.candidate
	s.candidate = s.next - 1
	s.candidateAt = time.Now()
	return nil
}

// checkReplayDone returns ErrStop if a replay has reached its end without a gap.
func (s *session) checkReplayDone(ctx context.Context) error {
	if s.until == 0 || s.next <= s.until {
		return nil
	}
	state, err := s.bus.StreamState(ctx, s.stream)
	if err != nil {
		return err
	}
	if state.Epoch != s.epoch || state.FirstSeq > s.verified+1 {
		return errRestart
	}
	return ErrStop
}
