// Package wait runs the steps of a script, and polls for conditions.
package wait

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// Steps calls the steps one after another, and stops at the first error.
func Steps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Sleep waits for d. It returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	lifecycle.Sleep(ctx, d)
	return ctx.Err()
}

// For calls check at each interval until it returns nil. After the timeout, or when ctx is done, For returns
// the last error. The timeout does not interrupt a call.
func For(ctx context.Context, interval, timeout time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := check()
		if err == nil || !lifecycle.Sleep(ctx, interval) {
			return err
		}
	}
}
