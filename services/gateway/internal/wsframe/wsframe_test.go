package wsframe_test

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// tcpPair returns both ends of a TCP connection.
func tcpPair(t *testing.T) (server, client net.Conn) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	client, err = new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	server, err = l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { server.Close() })
	return server, client
}

// trickle is a reader that returns a few bytes at a time.
type trickle struct{ r io.Reader }

func (t trickle) Read(p []byte) (int, error) {
	return t.r.Read(p[:min(len(p), 1+rand.N(700))])
}

func readFrame(r *bufio.Reader) (opcode byte, payload []byte, err error) {
	var h [2]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return 0, nil, err
	}
	if h[0]&0xf0 != 0x80 || h[1]&0x80 != 0 {
		return 0, nil, fmt.Errorf("not a frame: % x", h)
	}
	n := uint64(h[1])
	switch n {
	case 126:
		var b [2]byte
		if _, err := io.ReadFull(r, b[:]); err != nil {
			return 0, nil, err
		}
		n = uint64(binary.BigEndian.Uint16(b[:]))
	case 127:
		var b [8]byte
		if _, err := io.ReadFull(r, b[:]); err != nil {
			return 0, nil, err
		}
		n = binary.BigEndian.Uint64(b[:])
	}
	payload = make([]byte, n)
	_, err = io.ReadFull(r, payload)
	return h[0] & 0x0f, payload, err
}

func TestFrame_EncodesEveryLengthForm(t *testing.T) {
	for _, n := range []int{0, 1, 125, 126, 65535, 65536, 100_000} {
		body := bytes.Repeat([]byte{'b'}, n)
		for _, f := range []wsframe.Frame{
			wsframe.Text(nil, body),
			wsframe.Text(body, nil),
			wsframe.Text(body[:n/2], body[n/2:]),
			wsframe.Build(3, func(dst []byte) []byte { return append(dst, body...) }),
		} {
			wire := append(append([]byte(nil), f.Head...), f.Body...)
			require.Len(t, wire, f.Size())
			op, payload, err := readFrame(bufio.NewReader(bytes.NewReader(wire)))
			require.NoError(t, err)
			require.Equal(t, byte(1), op)
			require.True(t, bytes.Equal(body, payload))
		}
	}
	op, payload, err := readFrame(bufio.NewReader(bytes.NewReader(wsframe.Pong(bytes.Repeat([]byte{'p'}, 500)).Head)))
	require.NoError(t, err)
	require.Equal(t, byte(10), op)
	require.Len(t, payload, wsframe.MaxControlPayload)
}

func TestWriter_KeepsFramesIntactAcrossPartialWrites(t *testing.T) {
	const batches = 300
	server, client := tcpPair(t)
	var w wsframe.Writer
	var writers sync.WaitGroup
	writers.Go(func() {
		n := 0
		for range batches {
			var frames []wsframe.Frame
			for range 1 + rand.N(64) {
				size := rand.N(200)
				if rand.N(100) == 0 {
					size = rand.N(200_000)
				}
				frames = append(frames, wsframe.Text(fmt.Appendf(nil, "%d:", n), bytes.Repeat([]byte{byte('a' + n%26)}, size)))
				n++
			}
			if err := w.Write(server, time.Minute, frames...); err != nil {
				t.Error(err)
				return
			}
		}
		if err := w.Write(server, time.Minute, wsframe.Text([]byte("end"), nil)); err != nil {
			t.Error(err)
		}
	})
	r := bufio.NewReader(trickle{client})
	for n := 0; ; n++ {
		_, payload, err := readFrame(r)
		require.NoError(t, err)
		if string(payload) == "end" {
			break
		}
		head, body, ok := bytes.Cut(payload, []byte(":"))
		require.True(t, ok)
		require.Equal(t, strconv.Itoa(n), string(head))
		require.Empty(t, bytes.Trim(body, string(rune('a'+n%26))))
	}
	writers.Wait()
}

func TestWriter_TimesOutWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		defer a.Close()
		defer b.Close()
		start := time.Now()
		err := new(wsframe.Writer).Write(a, 10*time.Second, wsframe.Ping())
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, 10*time.Second, time.Since(start))
	})
}

func TestWriter_ToleratesSlowPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		defer a.Close()
		defer b.Close()
		body := bytes.Repeat([]byte{'x'}, 100)
		var got []byte
		done := make(chan struct{})
		go func() {
			defer close(done)
			tick := time.NewTicker(7 * time.Second)
			defer tick.Stop()
			buf := make([]byte, 13)
			for len(got) < 104 {
				<-tick.C
				n, err := b.Read(buf)
				if err != nil {
					return
				}
				got = append(got, buf[:n]...)
			}
		}()
		require.NoError(t, new(wsframe.Writer).Write(a, 10*time.Second, wsframe.Text(body[:4], body[4:]), wsframe.Ping()))
		<-done
		_, payload, err := readFrame(bufio.NewReader(bytes.NewReader(got)))
		require.NoError(t, err)
		require.Equal(t, body, payload)
	})
}

func TestWriter_LimitsTotalTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		defer b.Close()
		done := make(chan struct{})
		go func() {
			defer close(done)
			tick := time.NewTicker(9 * time.Second)
			defer tick.Stop()
			for buf := make([]byte, 1); ; <-tick.C {
				if _, err := b.Read(buf); err != nil {
					return
				}
			}
		}()
		start := time.Now()
		err := new(wsframe.Writer).Write(a, 10*time.Second, wsframe.Text(nil, make([]byte, 100)))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, 2*time.Minute, time.Since(start))
		a.Close()
		<-done
	})
}
