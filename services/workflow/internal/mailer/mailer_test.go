package mailer

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/wneessen/go-mail"
)

func TestProbe_ChoosesAuthMechanism(t *testing.T) {
	t.Parallel()
	https := httptest.NewTLSServer(nil) // only for its certificate
	t.Cleanup(https.Close)
	trust := https.Client().Transport.(*http.Transport).TLSClientConfig
	for offered, working := range map[string]string{
		"CRAM-MD5 LOGIN PLAIN":    "PLAIN",
		"SCRAM-SHA-256 PLAIN":     "PLAIN",
		"CRAM-MD5 NTLM LOGIN":     "LOGIN",
		"PLAIN-CLIENTTOKEN LOGIN": "LOGIN",
		"CRAM-MD5":                "CRAM-MD5",
	} {
		t.Run(offered, func(t *testing.T) {
			t.Parallel()
			listener, err := tls.Listen("tcp", "127.0.0.1:0", https.TLS)
			require.NoError(t, err)
			defer listener.Close()
			go serveLogin(listener, offered, working)
			m, err := New("smtps://ann:secret@"+listener.Addr().String(), "relay@example.com")
			require.NoError(t, err)
			m.options = append(m.options, mail.WithTLSConfig(trust.Clone()))
			require.NoError(t, m.Probe(t.Context()))
		})
	}
}

// serveLogin serves one SMTP session. It advertises the offered mechanisms, but accepts only one.
func serveLogin(listener net.Listener, offered, working string) {
	conn, err := listener.Accept()
	if err != nil {
		return
	}
	defer conn.Close()
	text := textproto.NewConn(conn)
	text.PrintfLine("220 ready")
	for {
		line, err := text.ReadLine()
		switch {
		case err != nil:
			return
		case strings.HasPrefix(line, "EHLO"):
			text.PrintfLine("250-hello\r\n250 AUTH %s", offered)
		case strings.HasPrefix(line, "AUTH "+working):
			text.PrintfLine("235 accepted")
		case line == "QUIT":
			text.PrintfLine("221 bye")
		default:
			text.PrintfLine("535 refused")
		}
	}
}
