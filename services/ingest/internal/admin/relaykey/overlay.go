package relaykey

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Request limits.
const (
	maxOverlays     = 256
	maxReaderKeys   = 16
	maxTags         = 8
	maxContent      = 16 << 10
	maxGraphContent = 128 << 10
)

// maxSignatures is the size of the cache of signatures, which then takes about 15 MiB.
const maxSignatures = 1 << 16

var errCannotSign = fault.New(fault.Restricted, "the relay has no signing key")

var allowedKinds = []uint32{
	uint32(nostr.KindThreadSummary), uint32(nostr.KindWindowBounds), uint32(nostr.KindThreadBounds),
}

// Overlays signs the events that a gateway synthesizes for a single query response: thread summaries,
// page bounds and graph results. It also signs a reader's own member lists, whose entries it reads itself.
// It signs no other kinds, and never stores or publishes an event.
type Overlays struct {
	ingestv1.UnimplementedOverlayServiceServer

	db         *events.Store
	key        *nostr.SecretKey
	keyCurrent func() error
	now        func() time.Time
	// signatures holds those of thread summaries. An ID covers the key and all that is signed, so no entry goes stale.
	signatures limit.Cache[nostr.ID, nostr.Sig]
}

// NewOverlays returns an Overlays. If key is nil, it signs nothing. While keyCurrent fails, it does
// not use the key.
func NewOverlays(db *events.Store, key *nostr.SecretKey, keyCurrent func() error, now func() time.Time) *Overlays {
	signatures, _ := lru.New[nostr.ID, nostr.Sig](maxSignatures) // fails only for an invalid size
	return &Overlays{db: db, key: key, keyCurrent: keyCurrent, now: now, signatures: signatures}
}

// GetRelayKey implements ingestv1.OverlayServiceServer.
func (s *Overlays) GetRelayKey(context.Context, *ingestv1.GetRelayKeyRequest) (*ingestv1.GetRelayKeyResponse, error) {
	if s.key == nil {
		return &ingestv1.GetRelayKeyResponse{}, nil
	}
	if err := s.keyCurrent(); err != nil {
		return nil, err
	}
	pubkey := s.key.PubKey()
	return &ingestv1.GetRelayKeyResponse{Pubkey: pubkey[:]}, nil
}

// GetCursorKey implements ingestv1.OverlayServiceServer.
func (s *Overlays) GetCursorKey(
	context.Context, *ingestv1.GetCursorKeyRequest,
) (*ingestv1.GetCursorKeyResponse, error) {
	if s.key == nil {
		return &ingestv1.GetCursorKeyResponse{}, nil
	}
	if err := s.keyCurrent(); err != nil {
		return nil, err
	}
	key, err := hkdf.Key(sha256.New, []byte(s.key.Hex()), nil, "apiary subscription cursor", sha256.Size)
	return &ingestv1.GetCursorKeyResponse{Key: key}, err
}

// SignOverlays implements ingestv1.OverlayServiceServer.
func (s *Overlays) SignOverlays(
	ctx context.Context, req *ingestv1.SignOverlaysRequest,
) (*ingestv1.SignOverlaysResponse, error) {
	if s.key == nil {
		return nil, errCannotSign
	}
	if err := s.keyCurrent(); err != nil {
		return nil, err
	}
	if n := len(req.GetOverlays()); n > maxOverlays {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("too many overlays: %d (maximum %d)", n, maxOverlays))
	}
	resp := &ingestv1.SignOverlaysResponse{}
	for _, o := range req.GetOverlays() {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		ev, err := parseOverlay(o)
		if err != nil {
			return nil, err
		}
		ev.CreatedAt = cmp.Or(o.GetCreatedAt(), s.now().Unix())
		if err := s.sign(ev); err != nil {
			return nil, fmt.Errorf("sign overlay: %w", err)
		}
		resp.Events = append(resp.Events, ev.AppendJSON(nil))
	}
	return resp, nil
}

// sign signs an unchanged thread summary only once. Other overlays have the current time, so they rarely repeat.
func (s *Overlays) sign(ev *nostr.Event) error {
	if ev.Kind != nostr.KindThreadSummary {
		return ev.Sign(s.key)
	}
	ev.PubKey = s.key.PubKey()
	ev.ID = ev.ComputeID()
	if sig, ok := s.signatures.Get(ev.ID); ok {
		ev.Sig = sig
		return nil
	}
	if err := ev.Sign(s.key); err != nil {
		return err
	}
	s.signatures.Add(ev.ID, ev.Sig)
	return nil
}

// SignMemberList implements ingestv1.OverlayServiceServer.
func (s *Overlays) SignMemberList(
	ctx context.Context, req *ingestv1.SignMemberListRequest,
) (*ingestv1.SignMemberListResponse, error) {
	if s.key == nil {
		return nil, errCannotSign
	}
	if n := len(req.GetPubkeys()); n > maxReaderKeys {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("too many keys: %d (maximum %d)", n, maxReaderKeys))
	}
	var keys []nostr.PubKey
	for _, b := range req.GetPubkeys() {
		key, err := nostrpb.Fixed[nostr.PubKey](b, "key")
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	community := tenant.ID(req.GetCommunity())
	ev := &nostr.Event{Kind: nostr.KindRelayMembers, CreatedAt: max(s.now().Unix(), req.GetMinCreatedAt())}
	err := s.db.Precheck(tenant.With(ctx, community), community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		if req.GetChannel() == "" {
			ev.Tags, err = membership.OwnList(ctx, r, keys)
			return err
		}
		ev.Kind = nostr.KindChannelMembers
		ev.Tags, err = channel.OwnList(ctx, r, req.GetChannel(), keys, req.GetBrief())
		return err
	})
	if err != nil {
		return nil, txn.RPCError(err, "read the members")
	}
	if ev.Tags == nil {
		return &ingestv1.SignMemberListResponse{}, nil
	}
	if err := ev.Sign(s.key); err != nil {
		return nil, fmt.Errorf("sign member list: %w", err)
	}
	return &ingestv1.SignMemberListResponse{Event: ev.AppendJSON(nil)}, nil
}

// parseOverlay validates an overlay and converts it to an unsigned event.
func parseOverlay(o *ingestv1.Overlay) (*nostr.Event, error) {
	ev := &nostr.Event{Kind: nostr.Kind(o.GetKind()), Content: o.GetContent()}
	maxBytes := maxContent
	if isGraphResult(o) {
		maxBytes = maxGraphContent
	}
	switch {
	case !slices.Contains(allowedKinds, o.GetKind()) && !isGraphResult(o):
		return nil, fault.New(fault.Invalid, fmt.Sprintf("kind %d is not an overlay kind", o.GetKind()))
	case len(o.GetTags()) > maxTags:
		return nil, fault.New(fault.Invalid, fmt.Sprintf("too many tags: %d (maximum %d)", len(o.GetTags()), maxTags))
	case len(o.GetContent()) > maxBytes:
		return nil, fault.New(fault.Invalid, fmt.Sprintf("content is %d bytes (maximum %d)", len(ev.Content), maxBytes))
	}
	for _, t := range o.GetTags() {
		ev.Tags = append(ev.Tags, t.GetValues())
	}
	if ev.Kind == nostr.KindThreadSummary && kind.IsState(ev) {
		return nil, fault.New(fault.Invalid, "a thread summary without an h tag could pass for a pin list")
	}
	return ev, nil
}

// isGraphResult reports whether o has the kind and exactly the tags of a graph result. With other
// tags, it could pass for channel metadata.
func isGraphResult(o *ingestv1.Overlay) bool {
	hasName := func(t *ingestv1.OverlayTag, name string) bool { return nostr.Tag(t.GetValues()).Key() == name }
	return o.GetKind() == uint32(nostr.KindGraphResult) &&
		slices.EqualFunc(o.GetTags(), []string{"edge", "direction", "seed", "depth"}, hasName)
}
