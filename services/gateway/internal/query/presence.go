package query

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// maxPresenceKeys is the maximum number of keys in a GetPresence request.
const maxPresenceKeys = 500

// isPresenceFilter reports whether f selects only the presence of specific authors. Presence events
// are not stored, so ingest serves such filters from its current state.
func isPresenceFilter(f *nostr.Filter) bool {
	return len(f.Kinds) > 0 && len(f.Authors) > 0 && len(f.IDs) == 0 && len(f.Tags) == 0 && f.Search == "" &&
		!slices.ContainsFunc(f.Kinds, func(k nostr.Kind) bool {
			return k != nostr.KindPresence && k != nostr.KindPresenceSnapshot
		})
}

func (p *Plan) addPresenceFilter(f *nostr.Filter, limit uint32) error {
	now := time.Now().Unix()
	if limit == 0 || (f.Since != nil && *f.Since > now) || (f.Until != nil && *f.Until < now) {
		return nil // presence events are dated now, so none can match
	}
	filter := presenceFilter{limit: int(limit), authors: make(map[nostr.PubKey]bool, len(f.Authors))}
	for _, a := range f.Authors {
		if filter.authors[a] {
			continue
		}
		filter.authors[a] = true
		if !slices.ContainsFunc(p.presenceFilters, func(prev presenceFilter) bool { return prev.authors[a] }) {
			p.presenceKeys = append(p.presenceKeys, a[:])
		}
	}
	if len(p.presenceKeys) > maxPresenceKeys {
		return fault.New(fault.Invalid, fmt.Sprintf("presence of more than %d keys in one request", maxPresenceKeys))
	}
	p.presenceFilters = append(p.presenceFilters, filter)
	return nil
}

// presenceFilter is a parsed filter for which isPresenceFilter is true.
type presenceFilter struct {
	authors map[nostr.PubKey]bool
	limit   int
}

// emitPresence emits a presence event for each requested key that is online.
func (e *Executor) emitPresence(ctx context.Context, c Caller, p *Plan, emit EmitFunc) error {
	if len(p.presenceFilters) == 0 {
		return nil
	}
	metrics.SkipRead(ctx) // presence is best effort, and fails without NATS
	ctx, cancel := context.WithTimeout(ctx, e.cfg.QueryTimeout)
	defer cancel()
	statuses, err := e.fetchPresence(ctx, c, p.presenceKeys)
	if err != nil {
		return err
	}
	return p.emitStatuses(statuses, emit)
}

// emitStatuses emits the statuses that the plan's filters ask for.
func (p *Plan) emitStatuses(statuses []*ingestv1.PresenceStatus, emit EmitFunc) error {
	emitted := make([]int, len(p.presenceFilters))
	for _, s := range statuses {
		key := nostr.PubKey(s.GetPubkey())
		wanted := false
		for i, filter := range p.presenceFilters {
			if filter.authors[key] && emitted[i] < filter.limit {
				emitted[i]++
				wanted = true
			}
		}
		if wanted {
			if err := emit(s.GetEvent()); err != nil {
				return err
			}
		}
	}
	return nil
}

// fetchPresence returns the status of keys. It omits those that the caller cannot see.
func (e *Executor) fetchPresence(ctx context.Context, c Caller, keys [][]byte) ([]*ingestv1.PresenceStatus, error) {
	slot, err := e.slots.Acquire(ctx, c.QuotaOwner(), 1)
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	ctx, cancel := context.WithTimeoutCause(ctx, e.cfg.RPCTimeout, fault.New(fault.Timeout, ""))
	defer cancel()
	checked, err := e.Search.CheckAccess(ctx,
		&searchv1.CheckAccessRequest{Community: int64(c.Community), Pubkeys: c.Principal.GetPubkeys(), Peers: keys})
	if err != nil {
		return nil, rpcError(ctx, err)
	}
	c.noteAccess(ctx, slices.Contains(checked.GetAllowed(), true))
	keys = slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool {
		return !seesPresence(c.Principal.GetPubkeys(), checked, key)
	})
	return e.getPresence(ctx, c.Community, keys)
}

// getPresence returns the status of those keys that are online. It checks no access.
func (e *Executor) getPresence(
	ctx context.Context, community tenant.ID, keys [][]byte,
) ([]*ingestv1.PresenceStatus, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	resp, err := e.Presence.GetPresence(ctx, &ingestv1.GetPresenceRequest{Community: int64(community), Pubkeys: keys})
	if err != nil {
		return nil, rpcError(ctx, err)
	}
	for _, s := range resp.GetStatuses() {
		if len(s.GetPubkey()) != len(nostr.PubKey{}) {
			return nil, fault.Internal(fmt.Errorf("get presence: invalid public key length %d", len(s.GetPubkey())))
		}
	}
	return resp.GetStatuses(), nil
}

// seesPresence reports whether one of readers can see the presence of key, according to their access
// check.
func seesPresence(readers [][]byte, checked *searchv1.CheckAccessResponse, key []byte) bool {
	isKey := func(other []byte) bool { return bytes.Equal(other, key) }
	guests := checked.GetGuests()
	for i, allowed := range checked.GetAllowed() {
		if !allowed || i >= len(readers) {
			continue
		}
		n := slices.IndexFunc(guests, func(g *searchv1.Guest) bool { return bytes.Equal(g.GetPubkey(), readers[i]) })
		if n < 0 {
			return true
		}
		if access.GuestReads(nostr.KindPresence, isKey(readers[i]), slices.ContainsFunc(guests[n].GetPeers(), isKey)) {
			return true
		}
	}
	return false
}
