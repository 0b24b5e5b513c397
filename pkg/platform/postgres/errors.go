package postgres

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// SQLSTATE codes that callers branch on.
const (
	codeUniqueViolation     = "23505"
	codeForeignKeyViolation = "23503"
	codeSerialization       = "40001"
	codeDeadlock            = "40P01"
	codeLockNotAvailable    = "55P03"
	codeQueryCanceled       = "57014"
	codePrivilege           = "42501"
	codeUndefinedTable      = "42P01"
	codeReadOnly            = "25006"
	codeDiskFull            = "53100"
	codeIOError             = "58030"
	codeInternal            = "XX000"
)

func code(err error) string {
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pg.Code
	}
	return ""
}

// IsUniqueViolation reports whether err is a unique constraint violation.
func IsUniqueViolation(err error) bool { return code(err) == codeUniqueViolation }

// IsForeignKeyViolation reports whether err is a foreign key violation.
func IsForeignKeyViolation(err error) bool { return code(err) == codeForeignKeyViolation }

// IsDenied reports whether err is a privilege error or a write in a read-only transaction.
func IsDenied(err error) bool {
	c := code(err)
	return c == codePrivilege || c == codeReadOnly
}

// IsReadOnly reports whether a write failed because the database is read-only, as during maintenance.
// IsUnavailable also reports true for such an error, but the connection still serves reads.
func IsReadOnly(err error) bool { return code(err) == codeReadOnly }

// IsRetryable reports whether err is a serialization failure or a deadlock.
func IsRetryable(err error) bool {
	c := code(err)
	return c == codeSerialization || c == codeDeadlock
}

// IsTimeout reports whether err is a statement, lock or context timeout.
func IsTimeout(err error) bool {
	c := code(err)
	return c == codeQueryCanceled || c == codeLockNotAvailable || errors.Is(err, context.DeadlineExceeded)
}

// IsLockTimeout reports whether a statement gave up waiting for a lock.
func IsLockTimeout(err error) bool { return code(err) == codeLockNotAvailable }

// IsUndefinedTable reports whether a statement named a table that does not exist, as before a
// migration.
func IsUndefinedTable(err error) bool { return code(err) == codeUndefinedTable }

// IsFenced reports whether a write failed because its community is moving to another cell (ADR 96).
// IsTimeout also reports true for such an error.
func IsFenced(err error) bool {
	return code(err) == codeLockNotAvailable && ConstraintName(err) == "fence"
}

// IsUnavailable reports whether the server was unreachable, dropped the connection, ran out of
// resources or was read-only. The caller may retry, but the operation may already have taken effect.
func IsUnavailable(err error) bool {
	if err == nil {
		return false
	}
	var connect *pgconn.ConnectError
	if c := code(err); c != "" {
		// 08: connection; 53: out of resources; 57P: shutting down or starting up; 58: I/O. A new session
		// that cannot write its cache file on a full disk fails with an internal error.
		return strings.HasPrefix(c, "08") || strings.HasPrefix(c, "53") || strings.HasPrefix(c, "57P") ||
			strings.HasPrefix(c, "58") || c == codeReadOnly || c == codeInternal && errors.As(err, &connect)
	}
	var network net.Error
	return errors.As(err, &connect) || errors.As(err, &network) || pgconn.SafeToRetry(err) ||
		errors.Is(err, ErrEpochChanged) ||
		// The connection broke during a response, or was used afterward.
		errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, pgconn.ErrConnClosed)
}

// ConstraintName returns the name of the violated constraint, or "" if there is none.
func ConstraintName(err error) string {
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pg.ConstraintName
	}
	return ""
}

// Classify gives the reason fault.Overloaded to an outage or a timeout of Postgres. It returns any other
// error, and one that already has a reason, unchanged.
func Classify(err error) error {
	if !errors.As(err, new(*fault.Error)) && (IsUnavailable(err) || IsTimeout(err)) {
		return fault.Wrap(fault.Overloaded, "", err)
	}
	return err
}
