// Package recent remembers the last error of an operation, for health checks.
package recent

import (
	"sync"
	"time"
)

// ErrorTTL is how long an Error reports a failure that has not recurred.
const ErrorTTL = 20 * time.Second

// Error holds the latest result of an operation for a health check. The zero value holds nil. It is
// safe for concurrent use.
type Error struct {
	mu  sync.Mutex
	err error
	at  time.Time
}

// Set records a result, which may be nil.
func (e *Error) Set(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.err = err
	e.at = time.Now()
}

// Get returns the latest result, or nil if it is older than ErrorTTL.
func (e *Error) Get() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.at) > ErrorTTL {
		return nil
	}
	return e.err
}
