package protocol

import (
	"context"
	"sync"
)

// enqueue runs a REQ, COUNT or READ job in the socket's worker pool.
func (s *Socket) enqueue(job func()) {
	s.inFlight.add()
	if !s.workers.add(s.ctx, func() {
		defer s.inFlight.done()
		defer s.recoverPanic()
		job()
	}) {
		s.inFlight.done()
	}
}

// workerPool runs jobs in FIFO order. It starts goroutines on demand, so an idle pool has none.
type workerPool struct {
	maxRunning int
	slots      chan struct{} // semaphore for running and queued jobs
	wg         sync.WaitGroup

	mu      sync.Mutex
	running int
	queue   []func()
}

func (p *workerPool) init(running, total int) {
	p.maxRunning = running
	p.slots = make(chan struct{}, total)
}

// add starts or queues a job. It blocks while the queue is full, which happens only if a client
// replaces subscriptions faster than they open. It returns false if ctx is done first.
func (p *workerPool) add(ctx context.Context, job func()) bool {
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running >= p.maxRunning {
		p.queue = append(p.queue, job)
		return true
	}
	p.running++
	p.wg.Go(func() { p.work(job) })
	return true
}

func (p *workerPool) work(job func()) {
	for {
		job()
		<-p.slots
		p.mu.Lock()
		if len(p.queue) == 0 {
			p.running--
			p.queue = nil
			p.mu.Unlock()
			return
		}
		job = p.queue[0]
		p.queue[0] = nil
		p.queue = p.queue[1:]
		p.mu.Unlock()
	}
}

func (p *workerPool) wait() { p.wg.Wait() }
