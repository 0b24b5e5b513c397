package clientapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// hasEnvelope reports whether the filter's result is an object instead of an array. A client then knows that
// the relay has not ignored the extension.
func (e *extension) hasEnvelope() bool {
	return e != nil && (e.ReadStateSnapshot != nil || e.EffectiveEdit != nil)
}

// envelope answers a request in which a filter has an envelope.
func (a *API) envelope(ctx context.Context, req request, filters []nostr.Filter, exts []*extension) ([]byte, error) {
	if len(filters) != 1 || len(exts[0].names) != 1 {
		return nil, fault.New(fault.Invalid,
			"read_state_snapshot and effective_edit cannot be combined with another filter or extension")
	}
	if *cmp.Or(exts[0].ReadStateSnapshot, exts[0].EffectiveEdit) != 1 {
		return nil, fault.New(fault.Invalid, exts[0].names[0]+" must be 1")
	}
	if exts[0].EffectiveEdit != nil {
		return a.effectiveEdit(ctx, req, &filters[0])
	}
	return a.readStateSnapshot(ctx, req, &filters[0])
}

// narrowsResults reports whether f has a condition that neither an envelope nor resolve_thread_roots supports.
func narrowsResults(f *nostr.Filter) bool {
	return f.Since != nil || f.Until != nil || f.Search != "" || f.Graph != nil || f.MatchesNothing
}

// readStateSnapshot returns all of the caller's application data (NIP-RS). Buzz's apps publish no read
// positions until they have it, because a partial state would overwrite those of another device.
func (a *API) readStateSnapshot(ctx context.Context, req request, f *nostr.Filter) ([]byte, error) {
	if req.Grant.IsScoped() {
		return nil, fault.New(fault.Restricted, "an API token cannot read a snapshot of read state")
	}
	if !slices.Equal(f.Kinds, []nostr.Kind{nostr.KindReadState}) || !slices.Equal(f.Authors, []nostr.PubKey{req.PubKey}) ||
		len(f.IDs) > 0 || len(f.Tags) > 0 || f.Limit != nil || narrowsResults(f) {
		return nil, fault.New(fault.Invalid, "read_state_snapshot requires only kind 30078 and your own key in authors")
	}
	community, err := uuid.Parse(req.community.UUID)
	if err != nil {
		return nil, fault.Internal(fmt.Errorf("parse the community's ID: %w", err))
	}
	events, err := a.Queries.ReadStateSnapshot(ctx, req.queryCaller(), req.PubKey)
	if err != nil {
		return nil, err
	}
	content := slices.Concat([]byte("buzz-read-state-snapshot-v1\x00"), community[:], req.PubKey[:])
	for _, raw := range events {
		ev, err := wire.DecodeEvent(raw, wire.Limits{})
		if err != nil {
			return nil, fault.Internal(err)
		}
		content = append(content, ev.ID[:]...)
	}
	return fmt.Appendf(nil,
		`{"read_state_snapshot":1,"complete":true,"community_id":"%s","pubkey":"%s","snapshot_id":"%x","events":[%s]}`,
		community, req.PubKey, sha256.Sum256(content), bytes.Join(events, []byte(","))), nil
}

// newestEdits is how many of a message's edits effectiveEdit compares. More than one is needed because Buzz
// breaks a tie of created_at by the highest ID, and queries by the lowest.
const newestEdits = 8

// effectiveEdit returns a message and its current edit, from which Buzz's CLI copies the attachments.
func (a *API) effectiveEdit(ctx context.Context, req request, f *nostr.Filter) ([]byte, error) {
	channels, _ := f.Tag('h')
	if len(f.IDs) != 1 || len(channels) != 1 || len(f.Tags) != 1 || len(f.Authors) > 0 || narrowsResults(f) {
		return nil, fault.New(fault.Invalid, "effective_edit requires only kinds, one ID and one #h channel")
	}
	target := f.IDs[0]
	filters := []nostr.Filter{{IDs: f.IDs, Kinds: f.Kinds, Tags: f.Tags}, {
		Kinds: []nostr.Kind{nostr.KindMessageEdit}, Limit: new(newestEdits),
		Tags: []nostr.TagCondition{f.Tags[0], {Name: 'e', Values: []string{target.String()}}},
	}}
	var original, edit []byte
	var newest *nostr.Event
	err := a.Queries.Stored(ctx, req.queryCaller(), filters, func(raw []byte) error {
		ev, err := wire.DecodeEvent(raw, wire.Limits{})
		if err != nil {
			return fault.Internal(err)
		}
		edited, _ := ev.Tags.First("e")
		switch {
		case req.hides(raw):
		case ev.ID == target && kind.IsMessage(ev.Kind):
			original = raw
		case edited == target.String() && (newest == nil || newest.CreatedAt == ev.CreatedAt):
			edit = raw
			newest = ev
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case original == nil:
		return nil, fault.New(fault.NotFound, "message not found")
	case edit == nil:
		edit = []byte("null")
	}
	return fmt.Appendf(nil, `{"effective_edit":1,"original":%s,"edit":%s}`, original, edit), nil
}
