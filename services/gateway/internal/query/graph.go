package query

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

func isGraph(f nostr.Filter) bool { return f.Graph != nil }

// emitGraph runs the traversal in f and emits the result as one relay-signed event.
func (e *Executor) emitGraph(ctx context.Context, c Caller, f *nostr.Filter, emit EmitFunc) error {
	g := f.Graph
	limit := e.cfg.MaxLimit
	if f.Limit != nil {
		limit = min(limit, *f.Limit)
	}
	var resp *searchv1.QueryGraphResponse
	err := e.withSlot(ctx, c, func(ctx context.Context) (err error) {
		resp, err = e.Search.QueryGraph(ctx, &searchv1.QueryGraphRequest{
			Community: int64(c.Community), Principal: c.Principal,
			Seed: g.Seed[:], Depth: uint32(g.Depth), Edge: g.Edge, Direction: g.Direction, Limit: uint32(limit),
		})
		return err
	})
	if err != nil {
		return err
	}
	levels := make([][]string, len(resp.GetLevels()))
	total := 0
	for i, level := range resp.GetLevels() {
		for _, node := range level.GetNodes() {
			levels[i] = append(levels[i], hex.EncodeToString(node))
		}
		total += len(levels[i])
	}
	noun := "events"
	if g.Edge == nostr.GraphPubKeyPubKey {
		noun = "pubkeys"
	}
	content, err := json.Marshal(map[string]any{
		noun + "_by_depth": levels, "total_" + noun: total, "truncated": resp.GetTruncated(),
	})
	if err != nil {
		return fault.Internal(err)
	}
	return e.emitOverlays(ctx, emit, []*ingestv1.Overlay{{
		Kind: uint32(nostr.KindGraphResult), Content: string(content),
		Tags: []*ingestv1.OverlayTag{
			{Values: []string{"edge", g.Edge}},
			{Values: []string{"direction", g.Direction}},
			{Values: []string{"seed", g.Seed.String()}},
			{Values: []string{"depth", strconv.Itoa(g.Depth)}},
		},
	}})
}
