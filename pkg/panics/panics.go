// Package panics keeps a bug that one input triggers from stopping a process that all communities
// share.
//
// Use it around a unit of work whose state is discarded on failure, such as a transaction. An event
// loop that owns shared state should crash instead, because that state may be inconsistent.
package panics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
)

// ErrRecovered is wrapped by the error that Catch returns after a panic.
var ErrRecovered = errors.New("panicked")

// Catch returns the result of fn. If fn panics, Catch logs the stack and returns an error that
// wraps ErrRecovered. It does not cover goroutines that fn starts.
func Catch(ctx context.Context, log *slog.Logger, fn func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%w: %v", ErrRecovered, v)
			log.LogAttrs(ctx, slog.LevelError, "recovered from panic",
				slog.Any("error", err), slog.String("stack", string(debug.Stack())))
		}
	}()
	return fn()
}
