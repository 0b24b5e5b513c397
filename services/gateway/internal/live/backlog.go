package live

import (
	"context"
	"sync"
)

// maxBacklog is the backlog size at which new attachments must wait.
const maxBacklog = 1 << 14

// backlog counts the queued operations of the event loop and the queued commands of all links.
type backlog struct {
	mu   sync.Mutex
	n    int
	wake chan struct{} // closed when n falls to maxBacklog/2; nil if there are no waiters
}

func (b *backlog) add(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.n += n
	if b.wake != nil && b.n <= maxBacklog/2 {
		close(b.wake)
		b.wake = nil
	}
}

// await blocks while the backlog is full, or until ctx is done.
func (b *backlog) await(ctx context.Context) error {
	for {
		b.mu.Lock()
		if b.n < maxBacklog {
			b.mu.Unlock()
			return nil
		}
		if b.wake == nil {
			b.wake = make(chan struct{})
		}
		wake := b.wake
		b.mu.Unlock()
		select {
		case <-wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
