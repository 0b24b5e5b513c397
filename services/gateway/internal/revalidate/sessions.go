package revalidate

import (
	"context"
	"log/slog"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
)

// checkCredentials closes the clients whose sessions have expired or were revoked. Call it after
// checkKeys, because a ban or a lapsed lease is the better explanation.
func (r *Revalidator) checkCredentials(ctx context.Context, community tenant.ID, clients []Client) {
	byID := map[string][]Client{}
	for _, client := range clients {
		if id := client.SessionID(); id != "" {
			byID[id] = append(byID[id], client)
		}
	}
	for ids := range slices.Chunk(slices.Collect(maps.Keys(byID)), maxCheckedKeys) {
		callCtx, cancel := context.WithTimeout(ctx, r.cfg.RPCTimeout)
		resp, err := r.Tokens.CheckSessions(callCtx, &ingestv1.CheckSessionsRequest{Community: int64(community), Ids: ids})
		cancel()
		if err != nil {
			// Nothing can be revoked while ingest is down, and the next periodic check tries again.
			r.Log.LogAttrs(ctx, slog.LevelWarn, "credential revalidation failed, keeping connections open",
				slog.Any(telemetry.KeyError, err))
			return
		}
		for _, id := range resp.GetEnded() {
			for _, client := range byID[id] {
				client.Revoke(authz.ErrSessionEnded)
			}
		}
	}
}
