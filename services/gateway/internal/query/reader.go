package query

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// ErrACLChanged means that access rules changed between the reads that make up one response. The
// caller must discard the partial response and may retry.
var ErrACLChanged = errors.New("access rules changed during the query")

// Auxiliary events change how another event is displayed. Deletions can also undo other auxiliary
// events.
var (
	auxKinds      = []nostr.Kind{nostr.KindDeletion, nostr.KindReaction, nostr.KindDeleteEvent, nostr.KindMessageEdit}
	deletionKinds = []nostr.Kind{nostr.KindDeletion, nostr.KindDeleteEvent}
)

// maxAuxPages limits the pages, of Config.MaxLimit events each, in one auxiliary lookup.
const maxAuxPages = 4

// cursor is an event's position in the stored order, for keyset pagination.
type cursor struct {
	id        nostr.ID
	createdAt int64
}

// pageReader assembles one response from several reads and removes duplicates.
type pageReader struct {
	exec    *Executor
	caller  Caller
	channel string // empty for all channels
	emit    EmitFunc
	seen    map[nostr.ID]bool // events already emitted
}

func (e *Executor) newPageReader(c Caller, emit EmitFunc) *pageReader {
	return &pageReader{exec: e, caller: c, emit: emit, seen: make(map[nostr.ID]bool)}
}

// accessState is the result of a channel access check and the ACL versions it was based on.
type accessState struct {
	readable                         bool
	communityVersion, channelVersion uint64
}

func (r *pageReader) checkAccess(ctx context.Context) (accessState, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.exec.cfg.RPCTimeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	resp, err := r.exec.Search.CheckAccess(ctx, &searchv1.CheckAccessRequest{
		Community: int64(r.caller.Community), Channel: r.channel, Pubkeys: r.caller.Principal.GetPubkeys(),
	})
	if err != nil {
		return accessState{}, rpcError(ctx, err)
	}
	return accessState{
		slices.Contains(resp.GetAllowed(), true), resp.GetCommunityAclVersion(), resp.GetChannelAclVersion(),
	}, nil
}

// recheckAccess returns ErrACLChanged if the access state differs from before. Each read checks
// access separately, so this must pass before the relay signs bounds that cover all of them. noun
// names the resource in the error message.
func (r *pageReader) recheckAccess(ctx context.Context, before accessState, noun string) error {
	now, err := r.checkAccess(ctx)
	if err == nil && now != before {
		err = fault.Wrap(fault.Overloaded, noun+" authorization changed; retry query", ErrACLChanged)
	}
	return err
}

// withSlot runs a unary search RPC while holding a query slot.
func (r *pageReader) withSlot(ctx context.Context, call func(context.Context) error) error {
	slot, err := r.exec.slots.Acquire(ctx, r.caller.Payer(), 1)
	if err != nil {
		return err
	}
	defer slot.Release()
	ctx, cancel := context.WithTimeoutCause(ctx, r.exec.cfg.RPCTimeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	if err := call(ctx); err != nil {
		return rpcError(ctx, err)
	}
	return nil
}

// emitOverlays has ingest sign overlays and emits them. An overlay is a relay-generated event that
// describes one response and is not stored.
func (r *pageReader) emitOverlays(ctx context.Context, overlays []*ingestv1.Overlay) error {
	ctx, cancel := context.WithTimeoutCause(ctx, r.exec.cfg.RPCTimeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	signed, err := r.exec.Overlays.SignOverlays(ctx, &ingestv1.SignOverlaysRequest{Overlays: overlays})
	if err != nil {
		return rpcError(ctx, err)
	}
	for _, raw := range signed.GetEvents() {
		if err := r.emit(raw); err != nil {
			return err
		}
	}
	return nil
}

// paginationFields returns the has_more and next_cursor JSON fields of a bounds event.
func paginationFields(rows []cursor, more bool) string {
	next := "null"
	if more {
		last := rows[len(rows)-1]
		next = fmt.Sprintf(`{"created_at":%d,"id":"%s"}`, last.createdAt, last.id)
	}
	return fmt.Sprintf(`"has_more":%t,"next_cursor":%s`, more, next)
}

// emitOnce emits an event unless it is a duplicate, and returns its cursor.
func (r *pageReader) emitOnce(raw []byte) (cursor, error) {
	ev, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil {
		return cursor{}, fault.Internal(err)
	}
	pos := cursor{ev.ID, ev.CreatedAt}
	if r.seen[ev.ID] {
		return pos, nil
	}
	r.seen[ev.ID] = true
	return pos, r.emit(raw)
}

// emitAux emits the auxiliary events of rows, followed by the deletions of those events.
func (r *pageReader) emitAux(ctx context.Context, rows []cursor) error {
	found, err := r.emitReferences(ctx, auxKinds, rows)
	if err != nil {
		return err
	}
	_, err = r.emitReferences(ctx, deletionKinds, found)
	return err
}

// emitReferences emits the newest events of the given kinds whose e tag refers to one of targets.
func (r *pageReader) emitReferences(
	ctx context.Context, kinds []nostr.Kind, targets []cursor,
) (found []cursor, err error) {
	if len(targets) == 0 {
		return nil, nil
	}
	ids := make([]string, len(targets))
	for i := range targets {
		ids[i] = targets[i].id.String()
	}
	limit := r.exec.cfg.MaxLimit
	f := nostr.Filter{Kinds: kinds, Limit: &limit, Tags: []nostr.TagCondition{{Name: 'e', Values: ids}}}
	if r.channel != "" {
		f.Tags = append(f.Tags, nostr.TagCondition{Name: 'h', Values: []string{r.channel}})
	}
	paging := &searchv1.Paging{}
	for range maxAuxPages {
		before := len(found)
		truncated, err := r.exec.StoredPage(ctx, r.caller, f, paging, func(raw []byte) error {
			pos, err := r.emitOnce(raw)
			found = append(found, pos)
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(found)-before < limit && !truncated {
			break
		}
		last := found[len(found)-1]
		f.Until = &last.createdAt
		paging = &searchv1.Paging{AfterId: last.id[:]}
	}
	return found, nil
}
