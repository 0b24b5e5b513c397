package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
)

// ErrPanicked is wrapped by the error that CatchPanic returns after a panic.
var ErrPanicked = errors.New("panicked")

// CatchPanic returns the result of fn. If fn panics, CatchPanic logs the stack and returns an error that
// wraps ErrPanicked. It does not cover goroutines that fn starts.
//
// It keeps a bug that one input triggers from stopping a process that all communities share. Use it
// around a unit of work whose state is discarded on failure, such as a transaction. An event loop that
// owns shared state should crash instead, because that state may be inconsistent.
func CatchPanic(ctx context.Context, log *slog.Logger, fn func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%w: %v", ErrPanicked, v)
			log.LogAttrs(ctx, slog.LevelError, "recovered from panic",
				slog.Any("error", err), slog.String("stack", string(debug.Stack())))
		}
	}()
	return fn()
}
