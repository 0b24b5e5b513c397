package faultproxy

import (
	"bytes"
	"context"
	"net"
	"sync"
	"time"
)

// link is one connection through the proxy.
type link struct {
	proxy  *Proxy
	ctx    context.Context // canceled to reset the connection
	client net.Conn
}

// halfCloser is implemented by TCP and Unix connections.
type halfCloser interface{ CloseWrite() error }

// run forwards data until both directions are closed or the link is reset.
func (l *link) run() {
	defer reset(l.client)
	if !l.proxy.awaitOpen(l.ctx) {
		return
	}
	server, err := l.proxy.dial(l.ctx)
	if err != nil {
		return
	}
	defer reset(server)
	// Closing the connections unblocks pending reads and writes.
	stop := context.AfterFunc(l.ctx, func() {
		reset(l.client)
		reset(server)
	})
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() { l.forward(server, l.client) })
	wg.Go(func() { l.forward(l.client, server) })
	wg.Wait()
}

type chunk struct {
	data []byte
	due  time.Time
}

// forward copies data in one direction. It queues chunks so that latency does not reduce
// throughput.
func (l *link) forward(to, from net.Conn) {
	queue := make(chan chunk, maxQueuedChunks)
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.write(to, queue)
	}()
	defer func() { <-done }()
	defer close(queue)
	buffer := make([]byte, chunkSize)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			select {
			case queue <- chunk{data: bytes.Clone(buffer[:n]), due: l.proxy.due()}:
			case <-done:
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// write delivers chunks when they are due and then propagates EOF.
func (l *link) write(to net.Conn, queue <-chan chunk) {
	for c := range queue {
		if wait := time.Until(c.due); wait > 0 {
			timer := time.NewTimer(wait)
			select {
			case <-timer.C:
			case <-l.ctx.Done():
				timer.Stop()
				return
			}
		}
		if !l.proxy.awaitOpen(l.ctx) {
			return
		}
		if _, err := to.Write(c.data); err != nil {
			return
		}
	}
	if l.proxy.awaitOpen(l.ctx) {
		if half, ok := to.(halfCloser); ok {
			half.CloseWrite() //nolint:errcheck // fails only if already closed
		} else {
			to.Close()
		}
	}
}
