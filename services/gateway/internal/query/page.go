package query

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// withSlot runs a unary search RPC while holding a query slot.
func (e *Executor) withSlot(ctx context.Context, c Caller, call func(context.Context) error) error {
	slot, err := e.slots.Acquire(ctx, c.QuotaOwner(), 1)
	if err != nil {
		return err
	}
	defer slot.Release()
	ctx, cancel := context.WithTimeoutCause(ctx, e.cfg.RPCTimeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	if err := call(ctx); err != nil {
		return rpcError(ctx, err)
	}
	return nil
}

// readPage reads a page with one call to search. It sets the community and principal of req from c.
func (e *Executor) readPage(
	ctx context.Context, c Caller, req *searchv1.ReadPageRequest,
) (page *searchv1.ReadPageResponse, err error) {
	req.Community = int64(c.Community)
	req.Principal = c.Principal
	err = e.withSlot(ctx, c, func(ctx context.Context) error {
		page, err = e.Search.ReadPage(ctx, req)
		return err
	})
	c.noteAccess(ctx, page.GetAdmitted())
	return page, err
}

// emitPage emits the rows, the related events and then the signed overlays.
func (e *Executor) emitPage(
	ctx context.Context, page *searchv1.ReadPageResponse, overlays []*ingestv1.Overlay, emit EmitFunc,
) error {
	if err := emit.all(slices.Concat(page.GetRows(), page.GetRelated())); err != nil {
		return err
	}
	return e.emitOverlays(ctx, emit, overlays)
}

// emitOverlays has ingest sign overlays and emits them. An overlay is a relay-generated event that
// describes one response and is not stored.
func (e *Executor) emitOverlays(ctx context.Context, emit EmitFunc, overlays []*ingestv1.Overlay) error {
	if len(overlays) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, e.cfg.RPCTimeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	signed, err := e.Overlays.SignOverlays(ctx, &ingestv1.SignOverlaysRequest{Overlays: overlays})
	if err != nil {
		return rpcError(ctx, err)
	}
	return emit.all(signed.GetEvents())
}

func (emit EmitFunc) all(events [][]byte) error {
	for _, raw := range events {
		if err := emit(raw); err != nil {
			return err
		}
	}
	return nil
}

// paginationFields returns the has_more and next_cursor JSON fields of a bounds event.
func paginationFields(page *searchv1.ReadPageResponse) (string, error) {
	rows := page.GetRows()
	if !page.GetMore() || len(rows) == 0 {
		return `"has_more":false,"next_cursor":null`, nil
	}
	last, err := wire.DecodeEvent(rows[len(rows)-1], wire.Limits{})
	if err != nil {
		return "", fault.Internal(err)
	}
	return fmt.Sprintf(`"has_more":true,"next_cursor":{"created_at":%d,"id":"%s"}`, last.CreatedAt, last.ID), nil
}
