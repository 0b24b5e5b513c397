package query

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

const (
	defaultThreadLimit = 100
	maxThreadLimit     = 500
)

// Thread requests a page of a thread's replies, oldest first.
type Thread struct {
	// Filter names the root event in #e and may have kinds and one #h channel. Its limit defaults to
	// 100 and is clamped to the range 1 to 500.
	Filter nostr.Filter
	// Depth is the maximum reply depth. Direct replies to the root have depth 1.
	Depth uint32
	// After and AfterID are the created_at and ID of the last reply on the previous page. After is nil
	// for the first page. Without AfterID, the page includes all replies created at After.
	After   *int64
	AfterID []byte
	// Aux adds the reactions, edits and deletions of the root and the replies.
	Aux bool
}

// Thread emits a page of replies, followed by auxiliary events if requested.
func (e *Executor) Thread(ctx context.Context, c Caller, t Thread, emit EmitFunc) error {
	if err := e.Validate(c.Principal, []nostr.Filter{t.Filter}); err != nil || t.Filter.MatchesNothing {
		return err
	}
	roots, _ := t.Filter.Tag('e')
	channels, _ := t.Filter.Tag('h')
	if len(roots) != 1 || len(channels) > 1 {
		return fault.New(fault.Invalid, "depth_limit requires exactly one #e")
	}
	root, err := nostr.ParseID(roots[0])
	if err != nil {
		return fault.New(fault.Invalid, "depth_limit requires an event id in #e")
	}
	limit := defaultThreadLimit
	if t.Filter.Limit != nil {
		limit = *t.Filter.Limit
	}
	rows := &searchv1.ReplyRows{
		Depth: t.Depth, Limit: uint32(min(max(limit, 1), maxThreadLimit)), Kinds: sortedKinds(&t.Filter),
		AfterCreatedAt: math.MinInt64, AfterId: t.AfterID,
	}
	if t.After != nil {
		rows.AfterCreatedAt = *t.After
	}
	req := &searchv1.ReadPageRequest{Root: root[:], Related: t.Aux, Rows: &searchv1.ReadPageRequest_Replies{Replies: rows}}
	if len(channels) == 1 {
		req.Channel = channels[0]
	}
	page, err := e.readPage(ctx, c, req)
	if err != nil {
		return err
	}
	return e.emitPage(ctx, page, nil, emit)
}

// sortedKinds returns the distinct kinds of f in ascending order.
func sortedKinds(f *nostr.Filter) []uint32 {
	kinds := make([]uint32, 0, len(f.Kinds))
	for _, k := range f.Kinds {
		kinds = append(kinds, uint32(k))
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// ThreadWindow requests a page of a thread's replies, newest first, with relay-signed bounds.
type ThreadWindow struct {
	// Filter has one #h channel and the root in #e, and may have kinds. Its Until is the created_at of
	// the cursor, or nil for the first page.
	Filter nostr.Filter
	// Root is the parsed #e value of Filter.
	Root nostr.ID
	// After is the event ID of the cursor, or empty for the first page.
	After []byte
	// Limit and Depth are the maximum number and depth of replies.
	Limit, Depth uint32
	// Aux adds the reactions, edits and deletions of the root and the replies.
	Aux bool
}

// ThreadWindow emits the replies, then auxiliary events if requested, and finally a signed bounds
// event (kind 39007). host is the hostname that the client used.
//
// It emits nothing for a missing or unreadable channel, and treats a missing or unreadable root as
// having no replies.
func (e *Executor) ThreadWindow(ctx context.Context, c Caller, host string, w ThreadWindow, emit EmitFunc) error {
	channels, _ := w.Filter.Tag('h')
	if len(channels) != 1 || len(c.Principal.GetPubkeys()) == 0 {
		return fault.New(fault.Invalid, "thread_window requires exactly one #h channel")
	}
	if (w.Filter.Until != nil) != (len(w.After) == len(nostr.ID{})) {
		return fault.New(fault.Invalid, "thread_window cursor requires both until and before_id, or neither")
	}
	if err := e.Validate(c.Principal, []nostr.Filter{w.Filter}); err != nil {
		return err
	}
	rows := &searchv1.ReplyRows{
		Depth: w.Depth, Limit: w.Limit, Kinds: sortedKinds(&w.Filter), NewestFirst: true, AfterId: w.After,
	}
	if w.Filter.Until != nil {
		rows.AfterCreatedAt = *w.Filter.Until
	}
	req := &searchv1.ReadPageRequest{Channel: channels[0], Root: w.Root[:], Related: w.Aux}
	if !w.Filter.MatchesNothing {
		req.Rows = &searchv1.ReadPageRequest_Replies{Replies: rows}
	}
	page, err := e.readPage(ctx, c, req)
	if err != nil || !page.GetReadable() {
		return err
	}
	pagination, err := paginationFields(page)
	if err != nil {
		return err
	}
	return e.emitPage(ctx, page, []*ingestv1.Overlay{{
		Kind:    uint32(nostr.KindThreadBounds),
		Content: `{"version":1,"direction":"older",` + pagination + "}",
		Tags: []*ingestv1.OverlayTag{
			{Values: []string{"d", w.binding(host, nostr.PubKey(c.Principal.GetPubkeys()[0]), channels[0])}},
			{Values: []string{"h", channels[0]}},
			{Values: []string{"e", w.Root.String()}},
		},
	}}, emit)
}

// binding returns the d tag that ties a bounds event to its request: "tw:1:" plus the SHA-256 of
// the request parameters as a JSON array. Clients compute the same value. Valid hosts and channel
// IDs need no JSON escaping.
func (w *ThreadWindow) binding(host string, key nostr.PubKey, channel string) string {
	after := "null"
	if w.Filter.Until != nil {
		after = fmt.Sprintf(`[%d,"%s"]`, *w.Filter.Until, nostr.ID(w.After))
	}
	var kinds []string
	for _, k := range sortedKinds(&w.Filter) {
		kinds = append(kinds, strconv.Itoa(int(k)))
	}
	sum := sha256.Sum256(fmt.Appendf(nil, `["tw",1,"older","%s","%s","%s","%s",%d,%d,[%s],%s,%t]`,
		host, key, channel, w.Root, w.Limit, w.Depth, strings.Join(kinds, ","), after, w.Aux))
	return "tw:1:" + hex.EncodeToString(sum[:])
}
