package fault

import (
	"cmp"
	"maps"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Domain is the ErrorInfo domain of Apiary's gRPC statuses. A status without it comes from the
// transport or another server, and its message is never shown to clients.
const Domain = "apiary"

const (
	reasonPrefix = "REASON_"
	refKey       = "ref"
	codeKey      = "code"
)

// GRPCStatus converts e to a gRPC status with an ErrorInfo detail, and a RetryInfo detail if
// RetryAfter is set. The cause is omitted.
func (e *Error) GRPCStatus() *status.Status {
	msg := cmp.Or(e.Message, lookup(e.Reason).fallback)
	s := status.New(Code(e.Reason), msg)
	info := &errdetails.ErrorInfo{Reason: strings.TrimPrefix(e.Reason.String(), reasonPrefix), Domain: Domain}
	info.Metadata = map[string]string{refKey: e.Ref, codeKey: string(e.Code)}
	maps.DeleteFunc(info.GetMetadata(), func(_, value string) bool { return value == "" })
	withInfo, err := s.WithDetails(info)
	if err != nil { // only for codes.OK, which is not an error
		return s
	}
	if e.RetryAfter <= 0 {
		return withInfo
	}
	withRetry, err := withInfo.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(e.RetryAfter)})
	if err != nil {
		return withInfo
	}
	return withRetry
}

// fromStatus is the inverse of GRPCStatus. A status from outside Apiary is mapped by its code and
// given the default message.
func fromStatus(s *status.Status, err error) *Error {
	e := &Error{Cause: err}
	known := false
	for _, d := range s.Details() {
		switch d := d.(type) {
		case *errdetails.ErrorInfo:
			if d.GetDomain() != Domain {
				continue
			}
			if n, ok := commonv1.Reason_value[reasonPrefix+d.GetReason()]; ok {
				e.Reason = Reason(n)
				e.Message = s.Message()
				e.Ref = d.GetMetadata()[refKey]
				e.Code = errcode.Code(d.GetMetadata()[codeKey])
				known = true
				e.remote = true
			}
		case *errdetails.RetryInfo:
			e.RetryAfter = d.GetRetryDelay().AsDuration()
		}
	}
	if !known {
		e.Reason = reasonOfCode(s.Code())
		e.Message = lookup(e.Reason).fallback
	}
	return e
}

// reasonOfCode maps a status code from outside Apiary to a reason. Codes such as InvalidArgument
// become InternalFault, because the client did not cause them.
func reasonOfCode(c codes.Code) Reason {
	switch c {
	case codes.OK:
		return Accepted
	case codes.Canceled:
		return Canceled
	case codes.DeadlineExceeded:
		return Timeout
	case codes.Unavailable, codes.ResourceExhausted:
		return Overloaded
	case codes.Aborted:
		return Conflict
	case codes.Unimplemented:
		return Unsupported
	case codes.NotFound:
		return NotFound
	default:
		return InternalFault
	}
}
