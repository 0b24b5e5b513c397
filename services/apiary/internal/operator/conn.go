package operator

import (
	"context"

	"google.golang.org/grpc"
)

const portHint = "the default ports are 7401 for ingest, 7403 for search and 7406 for media"

// clientConn adds a timeout to each call.
type clientConn struct{ *grpc.ClientConn }

// Invoke implements grpc.ClientConnInterface.
func (p clientConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return p.ClientConn.Invoke(ctx, method, args, reply, opts...)
}
