package protocol

import (
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

var (
	errSeveralReaders = fault.New(fault.Invalid, "READ requires a connection that has authenticated only one key")
	errReadPending    = fault.New(fault.RateLimited, "wait for the response to the previous READ")
	errReadTooLarge   = fault.New(fault.Invalid,
		fmt.Sprintf("the marks are too large (maximum %d bytes)", api.MarkRead.Route.MaxBody))
)

// handleRead applies read marks. Unlike an HTTP request, it checks no credential: only a signature or a session
// opens a socket, the socket closes when its session ends, and ingest checks the key's access as it writes.
func (s *Socket) handleRead(f *wire.Frame, start time.Time) {
	id := f.SubID
	req, err := s.parseRead(f.RawUpdate)
	if err == nil && !s.marking.CompareAndSwap(false, true) { // so marks apply in the order that they were sent
		err = errReadPending
	}
	if err != nil {
		s.sendClosed(id, err)
		return
	}
	s.enqueue(func() {
		ctx, span := s.startTrace("gateway.read", start)
		err := s.markRead(ctx, req)
		s.endTrace(span, err)
		s.marking.Store(false)
		if err != nil {
			s.sendClosed(id, err)
			return
		}
		s.conn.SendControl(wsframe.Build(len(id)+16, func(b []byte) []byte { return wire.AppendRead(b, id) }))
	})
}

func (s *Socket) parseRead(raw []byte) (*ingestv1.MarkReadRequest, error) {
	keys := s.Principal().GetPubkeys()
	switch {
	case len(keys) == 0:
		return nil, s.unauthorizedError()
	case len(keys) > 1:
		return nil, errSeveralReaders
	case len(raw) > api.MarkRead.Route.MaxBody:
		return nil, errReadTooLarge
	}
	var update api.ReadUpdate
	if err := httpapi.DecodeBody(raw, &update); err != nil {
		return nil, err
	}
	return submit.MarksRequest(s.community.ID, nostr.PubKey(keys[0]), update), nil
}

// markRead outlasts the connection, so that the last mark of a tab that closes still counts.
func (s *Socket) markRead(ctx context.Context, req *ingestv1.MarkReadRequest) error {
	s.mu.Lock()
	revoked := s.revoked
	s.mu.Unlock()
	if revoked != nil {
		return revoked
	}
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), s.srv.cfg.RPCTimeout, fault.New(fault.Timeout, ""))
	defer cancel()
	_, err := s.srv.Reads.MarkRead(ctx, req)
	return err
}
