package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// builder constructs a fresh process for a node. address is the client address to reuse after a
// restart, or "" on the first start.
type builder func(ctx context.Context, address string) (process, error)

// process is one run of a node, from start to kill.
type process struct {
	services []lifecycle.Service
	close    func()          // called after all services have stopped
	address  func() net.Addr // nil if the node does not serve clients
}

// node simulates a restartable OS process. It is used only by the test goroutine.
type node struct {
	name    string
	build   builder
	address string // client address, preserved across restarts

	stop context.CancelFunc // nil while stopped
	done chan error
}

// start builds the node and waits until it is ready.
func (n *node) start(ctx context.Context, tb testing.TB) {
	tb.Helper()
	require.Nil(tb, n.stop, "%s is already running", n.name)
	ctx, stop := context.WithCancel(ctx)
	p, err := n.build(ctx, n.address)
	if err != nil {
		stop()
		require.NoError(tb, err, "build %s", n.name)
	}
	n.stop = stop
	n.done = make(chan error, 1)
	var ready sync.WaitGroup
	ready.Add(len(p.services))
	go func() { n.done <- run(ctx, p, ready.Done) }()

	started := make(chan struct{})
	go func() {
		defer close(started)
		ready.Wait()
	}()
	select {
	case <-started:
	case err := <-n.done:
		n.done <- nil
		require.FailNow(tb, "node exited during startup", "%s: %v", n.name, err)
	case <-time.After(waitTimeout):
		require.FailNow(tb, "node is not ready", n.name)
	}
	if p.address != nil {
		n.address = p.address().String()
	}
}

// kill stops all of the node's services concurrently, without draining.
func (n *node) kill(tb testing.TB) {
	tb.Helper()
	if n.stop == nil {
		return
	}
	n.stop()
	n.stop = nil
	select {
	case err := <-n.done:
		require.NoError(tb, err, "%s failed", n.name)
	case <-time.After(waitTimeout):
		require.FailNow(tb, "timed out waiting for node to stop", n.name)
	}
}

// run runs the services of p until ctx is done or one of them fails.
func run(ctx context.Context, p process, ready func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(p.services))
	var running sync.WaitGroup
	for i, service := range p.services {
		running.Go(func() {
			once := sync.OnceFunc(ready)
			defer once()
			defer cancel()
			err := service.Run(ctx, once)
			switch {
			case err != nil && !errors.Is(err, context.Canceled):
				errs[i] = err
			case ctx.Err() == nil:
				errs[i] = fmt.Errorf("component %d: %w", i, lifecycle.ErrReturned)
			}
		})
	}
	running.Wait()
	p.close()
	return errors.Join(errs...)
}
