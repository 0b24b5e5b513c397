package pubsub

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/tools/bench/internal/rawws"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestPool_CountsDisconnectWithoutFailing(t *testing.T) {
	local, remote := net.Pipe()
	p := &Pool{}
	p.readers.Go(func() { p.readDeliveries(&subscriber{socket: &Socket{Conn: rawws.NewConn(local)}}) })
	require.Zero(t, p.Disconnected())
	remote.Close()
	p.readers.Wait()
	require.Equal(t, 1, p.Disconnected())
	require.Nil(t, p.failed.Load())
}
