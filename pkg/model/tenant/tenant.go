// Package tenant identifies communities.
//
// The Host header alone determines a request's community. This package normalizes hosts and carries
// community IDs in contexts and logs. The search service maps hosts to IDs.
package tenant

import (
	"context"
	"log/slog"
	"strconv"
)

// ID is the surrogate key of a community. It is never 0 and never shown to clients.
type ID int64

// String returns the decimal form, for subjects and logs.
func (id ID) String() string { return strconv.FormatInt(int64(id), 10) }

// LogKey is the attribute key of a community in logs and traces.
const LogKey = "community"

// Attr returns the log attribute of a community.
func Attr(id ID) slog.Attr { return slog.Int64(LogKey, int64(id)) }

type ctxKey struct{}

// With returns a context that carries ID. The log handler of pkg/platform/telemetry adds it to every line.
func With(ctx context.Context, id ID) context.Context {
	return context.WithValue(ctx, ctxKey{}, id)
}

// From returns the community stored in ctx by With.
func From(ctx context.Context) (ID, bool) {
	id, ok := ctx.Value(ctxKey{}).(ID)
	return id, ok
}
