package operator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/command"
)

const portHint = "the default ports are 7401 for ingest, 7403 for search and 7406 for media"

// UnreachableError reports a failure to connect to a service.
type UnreachableError struct {
	// Op is the attempted operation, and Service is ingest, search or media.
	Op, Service string
	// Reason is the dial error.
	Reason string
}

// Error implements the error interface.
func (e *UnreachableError) Error() string {
	return fmt.Sprintf("%s: cannot reach %s (%s): is it running?", e.Op, e.Service, e.Reason)
}

func unreachable(op, service, reason string) error {
	return command.WithCode(command.Unavailable, &UnreachableError{Op: op, Service: service, Reason: reason})
}

// rejection is a server's error, with a message for the operator.
type rejection struct {
	op  string
	err error
}

func (e rejection) Error() string { return e.op + ": " + command.Printable(fault.Message(e.err)) }

func (e rejection) Unwrap() error { return e.err }

// Explain converts a gRPC error to a message for the operator.
func Explain(op, service string, err error) error {
	s := status.Convert(err)
	if isWrongService(s.Message()) {
		return fmt.Errorf("%s: %s; check --%s (%s)", op, s.Message(), service, portHint)
	}
	if s.Code() != codes.Unavailable {
		return command.WithCode(command.CodeOf(err), fmt.Errorf("%s: %s", op, s.Message()))
	}
	reason := s.Message()
	if _, dial, found := strings.Cut(reason, "Error while dialing: "); found {
		reason = strings.TrimSuffix(dial, `"`)
	}
	if strings.Contains(reason, "server preface") && !strings.Contains(reason, "tls:") {
		return fmt.Errorf("%s: the address is not a gRPC server; check --%s (%s), or set --auth.tls-ca if it uses TLS",
			op, service, portHint)
	}
	return unreachable(op, service, reason)
}

func isWrongService(message string) bool { return strings.HasPrefix(message, "the address belongs to") }

// explainHTTP is like Explain for a request to a service's internal port.
func explainHTTP(op, service string, err error) error {
	responded := errors.As(err, new(*fault.Error))
	netErr, _ := errors.AsType[*net.OpError](err)
	dialing := netErr != nil && netErr.Op == "dial"
	switch {
	case responded && isWrongService(fault.Message(err)):
		return fmt.Errorf("%s: %s; check --%s (%s)", op, fault.Message(err), service, portHint)
	case responded && fault.CodeOf(err) != errcode.UnknownRoute:
		return rejection{op, err}
	// A dial that times out matches context.DeadlineExceeded only if the context's timer fires first.
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded) && !dialing:
		return fmt.Errorf("%s: wait for %s: %w", op, service, err)
	case dialing, strings.Contains(strings.ToLower(err.Error()), "tls"):
		return unreachable(op, service, err.Error())
	}
	err = fmt.Errorf("%s: no valid response from %s (%s); check --%s (%s), or set --auth.tls-ca if it uses TLS",
		op, service, command.Printable(err.Error()), service, portHint)
	return command.WithCode(command.Unavailable, err)
}

// explainGateway is like Explain for a request to an operator host.
func explainGateway(op string, cfg client.Config, err error) error {
	switch {
	case !errors.As(err, new(*fault.Error)):
		return command.WithCode(command.Unavailable, fmt.Errorf("%s: %w; check --url", op, err))
	case fault.CodeOf(err) == errcode.UnknownRoute:
		return command.Usagef("%s: %s is not an operator host; check --url and the relay's --gateway.operator-hosts",
			op, cfg.URL)
	case fault.CodeOf(err) == errcode.OperatorRequired:
		return fmt.Errorf("%w; use --key, or add %s to the relay's --gateway.operator-keys",
			rejection{op, err}, cfg.Key.PubKey())
	}
	return rejection{op, err}
}

// withRemedy adds advice to the errors of operations that change a community's state or hostnames.
func withRemedy(err error) error {
	switch fault.CodeOf(err) { //nolint:exhaustive // the other errors need no advice
	case errcode.HostRetired:
		// Any of a request's hostnames may be the retired one, and only the message names it.
		host, _, _ := strings.Cut(strings.TrimPrefix(fault.Message(err), string(errcode.HostRetired)+": "), " ")
		return fmt.Errorf(`%w; once the deletion completes, run "apiary community release %s"`, err, host)
	case errcode.NotFound: // also for a wrong owner, and for a community that is being deleted
		return fmt.Errorf(`%w; check its state with "apiary community list" `+
			`and its owner with "apiary community members"`, err)
	}
	return err
}
