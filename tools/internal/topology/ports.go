package topology

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// This range is below the ephemeral ports, so an outgoing connection cannot take the port of a
// restarting process.
const (
	firstPort = 15_000
	lastPort  = 32_000
)

// ports allocates distinct free loopback ports. It does not reserve them: if another program binds
// one first, the planned process fails to start.
type ports struct {
	taken map[int]bool
}

// address returns a loopback address with a free port.
func (p *ports) address(ctx context.Context) (string, error) {
	const tries = 1000
	for range tries {
		port := firstPort + rand.IntN(lastPort-firstPort) //nolint:gosec // not security-sensitive
		if p.taken[port] {
			continue
		}
		p.taken[port] = true
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
		if err != nil {
			continue
		}
		if err := listener.Close(); err != nil {
			return "", fmt.Errorf("probe %s: %w", address, err)
		}
		return address, nil
	}
	return "", errors.New("no free port found on 127.0.0.1")
}
