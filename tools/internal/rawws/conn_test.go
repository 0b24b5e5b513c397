package rawws

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// If ReadBatch waited for more input first, the last delivery of a round would never be counted.
func TestReadBatch_ReturnsBufferedMessagesWithoutBlocking(t *testing.T) {
	local, remote := net.Pipe()
	defer local.Close()
	defer remote.Close()
	require.NoError(t, local.SetDeadline(time.Now().Add(20*time.Second)))
	c := &Conn{conn: local, buf: make([]byte, 16)}
	go func() { _, _ = remote.Write([]byte{0x81, 2, 'h', 'i', 0x8a, 0, 0x81, 3, 'y', 'o', 'u', 0x81, 20, 'c'}) }()
	var got []string
	require.NoError(t, c.ReadBatch(func(payload []byte) { got = append(got, string(payload)) }))
	require.Equal(t, []string{"hi", "you"}, got)

	go func() { _, _ = remote.Write([]byte("ut at the 16th byte")) }()
	got = nil
	require.NoError(t, c.ReadBatch(func(payload []byte) { got = append(got, string(payload)) }))
	require.Equal(t, []string{"cut at the 16th byte"}, got)

	remote.Close()
	require.Error(t, c.ReadBatch(func([]byte) {}))
}
