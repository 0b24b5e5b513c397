package fault

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
)

// Error is a failure with a Reason. Create one with New, Wrap or Internal, and do not modify it.
type Error struct {
	// Reason determines the NIP-01 prefix, gRPC code and HTTP status.
	Reason Reason
	// Code refines Reason for clients. If it is empty, [CodeOf] returns the reason's general code.
	Code errcode.Code
	// Message is sent to the client. It has no prefix and must not reveal hidden data.
	Message string
	// Cause is logged but never sent. It may be nil.
	Cause error
	// RetryAfter is how long the caller should wait before retrying. Zero means unspecified.
	RetryAfter time.Duration
	// Ref links the public message of an internal error to its log entry.
	Ref string

	// remote is set if the error came from another process, which has already logged it.
	remote bool
}

// New returns an error with a reason and a public message (without prefix).
func New(reason Reason, publicMsg string) *Error {
	return &Error{Reason: reason, Message: publicMsg}
}

// Wrap is like New but records a cause for logging and errors.Is. It keeps a code from [errcode.Code.Errorf].
func Wrap(reason Reason, publicMsg string, cause error) *Error {
	return &Error{Reason: reason, Code: errcode.Of(cause), Message: publicMsg, Cause: cause}
}

// Internal wraps err as an internal error with a message such as "internal (ref 1a2b3c4d)". The
// reference is random, so it reveals nothing about the cause.
func Internal(err error) *Error {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand aborts the program instead)
	ref := hex.EncodeToString(b[:])
	return &Error{Reason: InternalFault, Message: "internal (ref " + ref + ")", Cause: err, Ref: ref}
}

// After returns a copy of e with RetryAfter set to d.
func (e *Error) After(d time.Duration) *Error {
	c := *e
	c.RetryAfter = d
	return &c
}

// WithCode returns a copy of e with a specific code.
func (e *Error) WithCode(code errcode.Code) *Error {
	c := *e
	c.Code = code
	return &c
}

// Error returns the public message followed by the cause. Use Frame or Message for client output.
func (e *Error) Error() string {
	s := cmp.Or(FrameText(e.Reason, e.Message), "canceled")
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// LogValue implements slog.LogValuer.
func (e *Error) LogValue() slog.Value {
	attrs := []slog.Attr{slog.String("reason", e.Reason.String()), slog.String("message", e.Message)}
	if e.Ref != "" {
		attrs = append(attrs, slog.String("ref", e.Ref))
	}
	if e.Cause != nil {
		attrs = append(attrs, slog.String("cause", e.Cause.Error()))
	}
	return slog.GroupValue(attrs...)
}

// From returns the first *Error in err's chain, or converts err to one. Context errors and gRPC
// statuses map to the corresponding reason. Any other error becomes an InternalFault without a
// reference. From(nil) returns nil.
func From(err error) *Error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	switch {
	case errors.Is(err, context.Canceled):
		return Wrap(Canceled, "", err)
	case errors.Is(err, context.DeadlineExceeded):
		return Wrap(Timeout, table[Timeout].fallback, err)
	}
	// status.FromError would copy the text of wrapping errors into the public message.
	var carrier interface{ GRPCStatus() *status.Status }
	if errors.As(err, &carrier) {
		if s := carrier.GRPCStatus(); s.Code() != codes.OK {
			return fromStatus(s, err)
		}
	}
	return Wrap(InternalFault, table[InternalFault].fallback, err)
}

// ReasonOf returns the reason for a local or gRPC error. It returns Accepted for nil and
// InternalFault for an unclassified error.
func ReasonOf(err error) Reason {
	if err == nil {
		return Accepted
	}
	return From(err).Reason
}

// CodeOf returns the stable code of err, which must not be nil.
func CodeOf(err error) errcode.Code {
	e := From(err)
	return cmp.Or(e.Code, lookup(e.Reason).general)
}

// Message returns err's public message without a prefix. It is empty for nil and for cancellation.
func Message(err error) string {
	if err == nil {
		return ""
	}
	e := From(err)
	if e.Message == "" {
		return lookup(e.Reason).fallback
	}
	return e.Message
}

// Frame returns the NIP-01 message for err, such as "invalid: bad signature". It is empty for nil
// and for cancellation, in which case nothing should be sent.
//
// The message of every RateLimited error is "rate-limited: quota exceeded; retry in Ns", with N from 1
// to 60. Buzz's apps match the whole text, and pause for up to a day after any other. Use [Message]
// for the limit that was exceeded.
func Frame(err error) string {
	if err == nil {
		return ""
	}
	e := From(err)
	if e.Reason == RateLimited {
		seconds := min(max(e.RetrySeconds(), 1), maxHintSeconds)
		return FrameText(e.Reason, fmt.Sprintf("quota exceeded; retry in %ds", seconds))
	}
	return FrameText(e.Reason, e.Message)
}

// maxHintSeconds is the longest wait after which Buzz's newer app subscribes again by itself.
const maxHintSeconds = 60

// RetrySeconds returns RetryAfter in seconds. It rounds up, so that the caller does not retry too early.
func (e *Error) RetrySeconds() int { return int((e.RetryAfter + time.Second - 1) / time.Second) }
