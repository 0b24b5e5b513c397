package agent

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/proxy"
)

// send writes a request line and a body on a new connection.
func send(t *testing.T, p *proxy.Proxy, address, line, body string) (net.Conn, *bufio.Reader) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: proxy\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s",
		line, p.Secret(), len(body), body)
	return conn, bufio.NewReader(conn)
}

func TestProxy_ConnectsOnlyToTheEntryThatMatched(t *testing.T) {
	t.Parallel()
	greeter, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer greeter.Close()
	go func() {
		if conn, err := greeter.Accept(); err == nil {
			io.WriteString(conn, "the server speaks first")
			conn.Close()
		}
	}()
	company, targets := startCompanyProxy(t, greeter.Addr().String())
	cfg := scriptConfig(t, "")
	cfg.AllowHosts = []string{"GitHub.example"}
	cfg.Secrets = []string{"GH"}
	cfg.Environ = append(cfg.Environ, "https_proxy="+company)
	h, err := newTestRunner(t, cfg)
	require.NoError(t, err)
	running := newTestTurn(t, h)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := proxy.New(h.launcher.destinations, running.authority())
	p.Serve(t.Context(), listener)
	defer p.Close()
	address := listener.Addr().String()
	for _, line := range []string{
		"CONNECT real-login.example:0", "CONNECT gİthub.example:443", "CONNECT github.example:22",
		"CONNECT github.example.:443", "CONNECT me@github.example:443", "GET http://gİthub.example:443/",
	} {
		_, response := send(t, p, address, line, "")
		status, err := response.ReadString('\n')
		require.NoError(t, err)
		require.Contains(t, status, "HTTP/1.1 40", line)
	}
	require.Empty(t, targets)
	require.Equal(t, `Blocked a connection to "***.example", which is not an allowed host.`,
		running.activity.Steps()[0].Title)

	_, response := send(t, p, address, "CONNECT github.example:443", "")
	all, err := io.ReadAll(response)
	require.NoError(t, err)
	require.Equal(t, "HTTP/1.1 200 OK\r\n\r\nthe server speaks first", string(all))
	require.Equal(t, "github.example:443", <-targets)
}
