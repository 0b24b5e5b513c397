package revalidate

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// Bus delivers revocation messages. *bus.Bus implements it.
type Bus interface {
	// Listen calls handle for each message until ctx is done. It calls resync at the start and
	// whenever messages may have been lost.
	Listen(ctx context.Context, subject string, handle func(context.Context, bus.Msg), resync func(context.Context)) error
}

const resubscribeDelay = time.Second

// watchRevocations applies the revocations that ingest broadcasts, until ctx is done.
func (r *Revalidator) watchRevocations(ctx context.Context) {
	if r.Bus == nil {
		return
	}
	for {
		err := r.Bus.Listen(ctx, subject.AllControl, r.handleRevocation, r.resync)
		if ctx.Err() != nil {
			return
		}
		r.Log.LogAttrs(ctx, slog.LevelWarn, "revocation subscription failed, retrying", slog.Any(telemetry.KeyError, err))
		if !lifecycle.Sleep(ctx, resubscribeDelay) {
			return
		}
	}
}

// resync rechecks all clients because revocations may have been lost.
func (r *Revalidator) resync(ctx context.Context) {
	r.Directory.InvalidateAll()
	r.Revocations.RecordGap()
	r.checkClients(ctx, r.openClients())
}

// handleRevocation processes one message. Key and community revocations only trigger an access
// check, so stale ones are harmless.
func (r *Revalidator) handleRevocation(ctx context.Context, msg bus.Msg) {
	community, err := subject.ParseControl(msg.Subject)
	revocation := &busv1.Revocation{}
	if err == nil {
		err = proto.Unmarshal(msg.Data, revocation)
	}
	if err != nil {
		r.Log.LogAttrs(ctx, slog.LevelWarn, "ignoring malformed revocation", slog.Any(telemetry.KeyError, err))
		return
	}
	if change := revocation.GetChange(); change != nil {
		r.recordChange(community, change)
		return
	}
	ctx = tenant.With(ctx, community)
	// Record the revocation before scanning clients (see authz.RevocationLog). Also record it before
	// invalidating the host cache, or a concurrent lookup could cache stale data.
	r.Revocations.Record(community, revocation.GetAclVersion())
	if revocation.GetPubkey() == nil {
		r.Directory.Invalidate(community)
	}
	switch target := revocation.GetTarget().(type) {
	case *busv1.Revocation_Pubkey:
		hasKey := func(client Client) bool {
			return slices.ContainsFunc(client.Principal().GetPubkeys(), func(k []byte) bool {
				return bytes.Equal(k, target.Pubkey)
			})
		}
		clients := r.findClients(community, hasKey)
		r.checkKeys(ctx, community, clients, revocation.GetAclVersion())
		r.checkCredentials(ctx, community, clients)
	case *busv1.Revocation_Community:
		r.checkCommunity(ctx, community, r.findClients(community, func(Client) bool { return true }))
	case *busv1.Revocation_Reconnect:
		for _, client := range r.findClients(community, func(Client) bool { return true }) {
			client.Restart(time.Time{})
		}
	case *busv1.Revocation_Network:
		network, err := netip.ParsePrefix(target.Network)
		if err != nil {
			r.Log.LogAttrs(ctx, slog.LevelWarn, "ignoring malformed revocation", slog.Any(telemetry.KeyError, err))
			return
		}
		inNetwork := func(client Client) bool { return network.Contains(client.Addr()) }
		for _, client := range r.findClients(community, inNetwork) {
			client.Revoke(errNetworkBlocked)
		}
	}
}

// findClients returns the community's open clients that satisfy match.
func (r *Revalidator) findClients(community tenant.ID, match func(Client) bool) []Client {
	var all []Client
	for client := range r.openClients() {
		if client.Community().ID == community && match(client) {
			all = append(all, client)
		}
	}
	return all
}
