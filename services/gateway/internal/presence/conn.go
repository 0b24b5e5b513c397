package presence

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// Conn is a connection to ingest's presence service. It sends a community's queries to one replica, because
// each replica that answers them signs every status again. If that one fails, any other answers.
type Conn struct{ *rpc.Peers }

// Invoke implements grpc.ClientConnInterface.
func (c Conn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	query, ok := args.(*ingestv1.GetPresenceRequest)
	if live := c.Live(); ok && len(live) > 1 {
		community := tenant.ID(query.GetCommunity())
		preferred := slices.MinFunc(live, func(a, b rpc.Peer) int { return replicas.Compare(community, a.Name, b.Name) })
		err := preferred.Conn.Invoke(ctx, method, args, reply, opts...)
		if err == nil || !fault.Retryable(fault.ReasonOf(err)) {
			return err
		}
	}
	return c.Peers.Invoke(ctx, method, args, reply, opts...)
}
