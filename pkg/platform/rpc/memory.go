package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"google.golang.org/grpc/test/bufconn"
)

// memBuffer is the buffer size per direction of an in-process connection, in bytes.
const memBuffer = 256 << 10

var (
	// ErrNameTaken is returned by Listen for a name that has an open listener.
	ErrNameTaken = errors.New("in-process name is taken")
	// ErrNoListener is returned by Dial for a name that has no listener.
	ErrNoListener = errors.New("no in-process listener with that name")
)

// Memory is a registry of in-process listeners, addressed as "mem:///name". Registries are
// independent, so one process can run multiple clusters. It is safe for concurrent use.
type Memory struct {
	mu        sync.Mutex
	listeners map[string]*memListener // guarded by mu
}

// NewMemory returns an empty registry.
func NewMemory() *Memory { return &Memory{listeners: map[string]*memListener{}} }

// Listen registers a listener under name. Closing the listener releases the name.
func (m *Memory) Listen(name string) (net.Listener, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listeners[name] != nil {
		return nil, fmt.Errorf("listen on mem:///%s: %w", name, ErrNameTaken)
	}
	l := &memListener{Listener: bufconn.Listen(memBuffer), registry: m, name: name}
	l.http = newConnQueue(l.Addr())
	m.listeners[name] = l
	return l, nil
}

// Dial connects to the named listener.
func (m *Memory) Dial(ctx context.Context, name string) (net.Conn, error) {
	m.mu.Lock()
	l := m.listeners[name]
	m.mu.Unlock()
	if l == nil {
		return nil, fmt.Errorf("dial mem:///%s: %w", name, ErrNoListener)
	}
	return l.DialContext(ctx)
}

// memListener frees its name when it is closed.
type memListener struct {
	*bufconn.Listener
	http     *connQueue
	registry *Memory
	name     string
}

func (l *memListener) Close() error {
	l.registry.mu.Lock()
	if l.registry.listeners[l.name] == l {
		delete(l.registry.listeners, l.name)
	}
	l.registry.mu.Unlock()
	_ = l.http.Close()
	return l.Listener.Close()
}
