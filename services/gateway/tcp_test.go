package gateway_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// The kernel resets a socket that is closed with unread input, and drops what it has not sent yet.
func TestClose_DeliversLastOKsToClientThatKeepsSending(t *testing.T) {
	const (
		events = 200
		// The OKs exceed this receive buffer, so most wait in the gateway's send buffer.
		receiveBuffer = 4 << 10
		// This exceeds the socket buffers, so the write ends only if the gateway reads it.
		excess = 8 << 20
	)
	// A buffer that shrinks after the handshake drops what the window has allowed, and TCP then backs off.
	smallWindow := func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) {
			err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, receiveBuffer)
		})
		return errors.Join(controlErr, err)
	}
	for name, tt := range map[string]struct {
		header string // of a frame with a zero mask
		code   websocket.StatusCode
	}{
		"reserved opcode": {"\x83\x80\x00\x00\x00\x00", websocket.StatusProtocolError},
		"too large":       {"\x81\xff\x00\x00\x00\x00\x10\x00\x00\x00\x00\x00\x00\x00", websocket.StatusMessageTooBig},
	} {
		t.Run(name, func(t *testing.T) {
			gw := gatewaytest.NewTCP(t, gatewaytest.WithConfig(func(c *gateway.Config) {
				c.MaxMessageSize = 2000
				c.MaxPendingEvents = 1
			}))
			var socket *net.TCPConn
			c, err := client.Dial(t.Context(), client.Config{
				URL: "ws://" + gatewaytest.OpenHost, Addr: gw.Addr, Key: nostrtest.Key("alice"),
				DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
					c, err := (&net.Dialer{Control: smallWindow}).DialContext(ctx, network, addr)
					if err != nil {
						return nil, err
					}
					socket = c.(*net.TCPConn)
					return socket, socket.SetWriteBuffer(64 << 10)
				},
			})
			require.NoError(t, err)
			defer c.Close()
			require.NoError(t, c.Authenticate(t.Context()))
			// One event is pending at a time, so when an extra one reaches ingest, the others have their OKs.
			sent := gatewaytest.UnsignedEvents(events+1, "x")
			for _, ev := range sent {
				require.NoError(t, c.Write(t.Context(), wire.AppendClientEvent(nil, nostrtest.Raw(ev))))
			}
			require.Eventually(t, func() bool { return len(gw.Ingests[0].Received()) == len(sent) },
				gatewaytest.Timeout, time.Millisecond)
			require.NoError(t, socket.SetWriteDeadline(time.Now().Add(gatewaytest.Timeout)))
			_, writeErr := socket.Write(append([]byte(tt.header), bytes.Repeat([]byte("x"), excess)...))

			accepted := 0
			f, err := c.Read(t.Context())
			for ; err == nil; f, err = c.Read(t.Context()) {
				if f.OK && f.EventID != sent[events].ID {
					accepted++
				}
			}
			require.Equal(t, events, accepted, "the connection ended with: %v", err)
			require.Equal(t, tt.code, websocket.CloseStatus(err))
			require.NoError(t, writeErr)
		})
	}
}

func TestLimits_IdleTCPConnectionsPerIP(t *testing.T) {
	gw := gatewaytest.NewTCP(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxConnectionsPerIP = 1 }))
	request := "GET /info HTTP/1.1\r\nHost: " + gatewaytest.OpenHost + "\r\n\r\n"
	sendRaw(t, gw, "")
	requireStatusLine(t, sendRaw(t, gw, request), http.StatusOK)
	_, err := sendRaw(t, gw, request).ReadByte()
	require.Error(t, err)
}

func TestGateway_AcceptsInputOneByteAtATime(t *testing.T) {
	gw := gatewaytest.NewTCP(t)
	nc, err := gw.DialContext(t.Context(), "tcp", gw.Addr)
	require.NoError(t, err)
	defer nc.Close()
	for _, b := range []byte("GET / HTTP/1.1\r\nHost: " + gatewaytest.OpenHost +
		"\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n") {
		_, err := nc.Write([]byte{b})
		require.NoError(t, err)
	}
	// Two malformed messages with zero masks. The first has a ping between its two fragments.
	for _, part := range []string{
		"\x01\x85\x00\x00\x00\x00[\"CLO", "\x89\x82\x00\x00\x00\x00hi", "\x80\x87\x00\x00\x00\x00SE\",\"a\"",
		"\x81\x82\x00\x00\x00\x00{}",
	} {
		for _, b := range []byte(part) {
			_, err := nc.Write([]byte{b})
			require.NoError(t, err)
		}
	}
	r := bufio.NewReader(nc)
	for {
		line, err := r.ReadString('\n')
		require.NoError(t, err)
		if line == "\r\n" {
			break
		}
	}
	var got []string
	for range 4 {
		op, payload := readShortFrame(t, r)
		got = append(got, fmt.Sprint(op, payload))
	}
	require.Equal(t, `1["AUTH",`, got[0][:9])
	require.Equal(t, "10hi", got[1])
	require.Contains(t, got[2], `1["NOTICE","invalid: `)
	require.Contains(t, got[3], `1["NOTICE","invalid: `)
}

// readShortFrame reads an unfragmented server frame of at most 125 bytes.
func readShortFrame(t *testing.T, r io.Reader) (opcode byte, payload string) {
	t.Helper()
	var header [2]byte
	_, err := io.ReadFull(r, header[:])
	require.NoError(t, err)
	require.Equal(t, byte(0x80), header[0]&0xf0, "want FIN and no reserved bits")
	require.Less(t, header[1], byte(126), "want a short, unmasked frame")
	body := make([]byte, header[1])
	_, err = io.ReadFull(r, body)
	require.NoError(t, err)
	return header[0] & 0x0f, string(body)
}
