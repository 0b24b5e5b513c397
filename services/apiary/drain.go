package apiary

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
)

// stopAfterDrain stops an instance as soon as it has drained. This closes its streams to its peers
// before they drain too.
type stopAfterDrain struct {
	instance *boot.Instance
	stop     chan struct{} // closed by Drain
	done     chan struct{} // closed when Run returns
}

func newStopAfterDrain(instance *boot.Instance) *stopAfterDrain {
	return &stopAfterDrain{instance: instance, stop: make(chan struct{}), done: make(chan struct{})}
}

// Run runs the instance until ctx is done or the instance has drained.
func (s *stopAfterDrain) Run(ctx context.Context, ready func()) error {
	defer close(s.done)
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		select {
		case <-s.stop:
			cancel()
		case <-ctx.Done():
		}
	})
	return s.instance.Run(ctx, ready)
}

// Drain drains and stops the instance. It reserves the last fifth of the time for stopping.
func (s *stopAfterDrain) Drain(ctx context.Context) error {
	deadline, _ := ctx.Deadline() // lifecycle.Group always sets one
	drainCtx, cancel := context.WithTimeout(ctx, time.Until(deadline)*4/5)
	defer cancel()
	err := s.instance.Drain(drainCtx)
	close(s.stop)
	select {
	case <-s.done:
		return err
	case <-ctx.Done():
		return errors.Join(err, fmt.Errorf("wait for service to stop: %w", ctx.Err()))
	}
}
