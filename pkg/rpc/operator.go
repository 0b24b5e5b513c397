package rpc

import (
	"context"

	"google.golang.org/grpc/metadata"
)

const operatorHeader = "apiary-operator-bin"

// WithOperator returns a context whose outgoing calls are attributed to the operator with the given
// public key. The key is recorded in the audit log and grants no permissions.
func WithOperator(ctx context.Context, pubkey [32]byte) context.Context {
	return metadata.AppendToOutgoingContext(ctx, operatorHeader, string(pubkey[:]))
}

// Operator returns the key that the caller passed to WithOperator, or the zero key.
func Operator(ctx context.Context) (pubkey [32]byte) {
	if values := metadata.ValueFromIncomingContext(ctx, operatorHeader); len(values) > 0 {
		copy(pubkey[:], values[0])
	}
	return pubkey
}
