package fault

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"

	"google.golang.org/grpc"
)

// UnaryServerInterceptor logs handler errors, converts them to gRPC statuses with a reason, and
// recovers from panics. log is required and should be sampled, because an outage fails every call.
func UnaryServerInterceptor(log *slog.Logger) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (resp any, err error) {
		defer func() {
			if r := recover(); r != nil {
				resp = nil
				err = panicError(r)
			}
			err = report(ctx, log, info.FullMethod, err)
		}()
		return next(ctx, req)
	}
}

// StreamServerInterceptor is the streaming counterpart of UnaryServerInterceptor.
func StreamServerInterceptor(log *slog.Logger) grpc.StreamServerInterceptor {
	return func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
		defer func() {
			if r := recover(); r != nil {
				err = panicError(r)
			}
			err = report(ss.Context(), log, info.FullMethod, err)
		}()
		return handler(srv, ss)
	}
}

// panicError converts a recovered value to an internal error that includes the stack.
func panicError(r any) error {
	return Internal(fmt.Errorf("recover from panic: %v\n%s", r, debug.Stack()))
}

// report logs err and returns the status to send, adding a reference to internal errors that lack
// one. Errors from other processes are logged only at debug level.
func report(ctx context.Context, log *slog.Logger, method string, err error) error {
	if err == nil {
		return nil
	}
	e := From(err)
	if e.Reason == InternalFault && e.Ref == "" {
		e = Internal(err)
	}
	switch {
	case e.Reason == InternalFault && !e.remote:
		log.LogAttrs(ctx, slog.LevelError, "call failed", slog.String("method", method), slog.Any("error", e))
	case Retryable(e.Reason) && e.Cause != nil && !e.remote && !callerCanceled(ctx):
		log.LogAttrs(ctx, slog.LevelWarn, "call rejected", slog.String("method", method), slog.Any("error", e))
	default:
		log.LogAttrs(ctx, slog.LevelDebug, "call rejected", slog.String("method", method), slog.Any("error", e))
	}
	return e.GRPCStatus().Err()
}

// callerCanceled reports whether the caller canceled the call. Errors after that point do not
// indicate a failing dependency.
func callerCanceled(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }
