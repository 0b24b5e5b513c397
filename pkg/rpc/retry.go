package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

const (
	// maxCallAttempts limits the attempts of one RPC, including those that find no live replica.
	maxCallAttempts = 4
	// initialCallBackoff is the mean delay before the second attempt. It doubles after each attempt.
	initialCallBackoff = 80 * time.Millisecond
	// maxRetryBackoff caps the mean delay between attempts.
	maxRetryBackoff = 2 * time.Second
)

var _ grpc.ClientConnInterface = (*Peers)(nil)

// Invoke implements grpc.ClientConnInterface, so that any generated client can wrap Peers:
//
//	search := searchv1.NewSearchServiceClient(peers)
//
// Calls go to live replicas in round-robin order. After a retryable error (see fault.Retryable) the
// call backs off and tries another replica, for up to four attempts. It returns the last error, or
// fault.Overloaded if no replica was live. A failed attempt may still have taken effect, so the
// method must be safe to repeat.
func (p *Peers) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return p.retry(ctx, func(conn *grpc.ClientConn) error {
		return conn.Invoke(ctx, method, args, reply, opts...)
	})
}

// NewStream implements grpc.ClientConnInterface for server-streaming methods. The first receive
// opens the stream and retries like Invoke. Once a message has arrived, errors are final. Client
// streams cannot be replayed and are rejected; use Each for them.
func (p *Peers) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if desc.ClientStreams {
		return nil, fmt.Errorf("open %s: client streams cannot be retried; use the connection of a single peer", method)
	}
	open := func(conn *grpc.ClientConn) (grpc.ClientStream, error) {
		return conn.NewStream(ctx, desc, method, opts...)
	}
	return &retryStream{peers: p, ctx: ctx, open: open}, nil
}

func (p *Peers) retry(ctx context.Context, call func(*grpc.ClientConn) error) error {
	var tried []string
	var err error = fault.New(fault.Overloaded, "")
	delays := newBackoff(initialCallBackoff)
	for attempt := range maxCallAttempts {
		if attempt > 0 && !lifecycle.Sleep(ctx, delays.NextBackOff()) {
			break
		}
		peer, ok := p.Pick(tried...)
		if !ok {
			tried = nil // start over with the replicas that already failed
			if peer, ok = p.Pick(); !ok {
				continue
			}
		}
		err = call(peer.Conn)
		if err == nil || errors.Is(err, io.EOF) || !fault.Retryable(fault.ReasonOf(err)) {
			break
		}
		tried = append(tried, peer.Name)
	}
	return err
}

func newBackoff(initial time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: initial, MaxInterval: maxRetryBackoff, Multiplier: 2, RandomizationFactor: 0.5,
	}
}

// retryStream is a grpc.ClientStream that buffers its request and resends it until the first
// response arrives. It is not safe for concurrent use.
type retryStream struct {
	peers   *Peers
	ctx     context.Context
	open    func(*grpc.ClientConn) (grpc.ClientStream, error)
	request any
	stream  grpc.ClientStream // latest attempt; nil before the first RecvMsg
}

func (s *retryStream) SendMsg(m any) error {
	s.request = m
	return nil
}

func (s *retryStream) RecvMsg(m any) error {
	if s.stream != nil {
		return s.stream.RecvMsg(m)
	}
	return s.peers.retry(s.ctx, func(conn *grpc.ClientConn) (err error) {
		if s.stream, err = s.open(conn); err != nil {
			return err
		}
		// SendMsg returns io.EOF if the server ended the stream. RecvMsg then reports the status.
		if err := s.stream.SendMsg(s.request); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if err := s.stream.CloseSend(); err != nil {
			return err
		}
		return s.stream.RecvMsg(m)
	})
}

func (s *retryStream) CloseSend() error { return nil }

func (s *retryStream) Context() context.Context { return s.ctx }

func (s *retryStream) Header() (metadata.MD, error) {
	if s.stream == nil {
		return nil, errors.New("read stream header: not available before the first receive")
	}
	return s.stream.Header()
}

func (s *retryStream) Trailer() metadata.MD {
	if s.stream == nil {
		return nil
	}
	return s.stream.Trailer()
}
