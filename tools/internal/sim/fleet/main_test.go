package fleet

import (
	"runtime"
	"testing"
)

// TestMain limits the tests to one thread. In a synctest bubble, Go 1.26 runs a timer that is already
// due on the thread that uses it, but with a race detector context that the whole bubble shares. Two
// simulated clients that do this in parallel crash the race detector. It still finds races on one
// thread, because it checks the order of accesses and not their overlap.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	m.Run()
}
