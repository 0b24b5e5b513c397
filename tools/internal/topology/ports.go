package topology

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// This range is below the ephemeral ports, so an outgoing connection cannot take the port of a
// restarting process.
const (
	firstPort = 15_000
	lastPort  = 32_000
)

// reservations keeps the garbage collector from closing the sockets that reserve ports.
var reservations sync.Map // address -> net.PacketConn

// ReserveAddress returns a loopback address with a free TCP port. It holds the UDP port with the
// same number until this process exits, so that no other cluster picks the port while its service
// is down. An unrelated program can still take it.
func ReserveAddress(ctx context.Context) (string, error) {
	const tries = 1000
	for range tries {
		port := firstPort + rand.IntN(lastPort-firstPort) //nolint:gosec // not security-sensitive
		if address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port)); reserve(ctx, address) == nil {
			return address, nil
		}
	}
	return "", errors.New("no free port found on 127.0.0.1")
}

func reserve(ctx context.Context, address string) error {
	var lc net.ListenConfig
	reservation, err := lc.ListenPacket(ctx, "udp", address)
	if err != nil {
		return err
	}
	listener, err := lc.Listen(ctx, "tcp", address)
	if err != nil {
		return errors.Join(err, reservation.Close())
	}
	reservations.Store(address, reservation)
	return listener.Close()
}
