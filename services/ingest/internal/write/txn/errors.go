package txn

import (
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var (
	// ErrConflict means that another transaction changed a row between two statements that relied on
	// it. DB.Retry retries it.
	ErrConflict = errors.New("concurrent modification")
	// ErrNoCommunity means that the community does not exist or is being deleted.
	ErrNoCommunity = errors.New("community not found")
)

// RejectedError rolls back a transaction and carries the verdict for the client.
type RejectedError struct{ Verdict policy.Verdict }

// Error returns the verdict's client-facing message.
func (e *RejectedError) Error() string { return e.Verdict.Message }

// IsTransient reports whether a failed transaction may succeed if retried later.
func IsTransient(err error) bool {
	return postgres.IsRetryable(err) || postgres.IsUnavailable(err) || postgres.IsTimeout(err) ||
		errors.Is(err, ErrConflict) || errors.Is(err, context.Canceled)
}

// RPCError converts a transient error to a retryable fault that names op, such as "update the
// directory", and a RejectedError to its verdict. It returns other errors unchanged.
func RPCError(err error, op string) error {
	if rejected, ok := errors.AsType[*RejectedError](err); ok {
		return rejected.Verdict.Fault(err)
	}
	if !IsTransient(err) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fault.Wrap(fault.Overloaded, "cannot "+op+" at the moment, try again", err)
}
