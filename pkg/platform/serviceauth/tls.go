package serviceauth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
)

// Domain is the suffix of certificate names. Replicas are dialed by IP address, so clients verify
// the name of the service, such as ingest.apiary.internal. It does not need to resolve.
const Domain = ".apiary.internal"

// Listener wraps l in TLS. It returns l if c is nil or TLS is disabled.
func (c *Credentials) Listener(l net.Listener) net.Listener {
	if c == nil || c.cfg.TLSCA == "" {
		return l
	}
	return tls.NewListener(l, &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.loadTLS() },
	})
}

// Handshake starts TLS on a connection to service, and closes conn if that fails. It returns conn
// if c is nil or TLS is disabled.
func (c *Credentials) Handshake(ctx context.Context, conn net.Conn, service string) (net.Conn, error) {
	if c == nil || c.cfg.TLSCA == "" {
		return conn, nil
	}
	cfg, err := c.loadTLS()
	if err != nil {
		conn.Close()
		return nil, err
	}
	cfg.ServerName = service + Domain
	secure := tls.Client(conn, cfg)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, fmt.Errorf("TLS handshake with %s: %w", service, err)
	}
	return secure, nil
}

// loadTLS reads the certificate files. Connections are long-lived, so reading the files for each
// connection is cheap, and renewed certificates need no restart.
func (c *Credentials) loadTLS() (*tls.Config, error) {
	pem, err := os.ReadFile(c.cfg.TLSCA)
	if err != nil {
		return nil, fmt.Errorf("read auth.tls-ca: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("read auth.tls-ca: no PEM certificates in %s", c.cfg.TLSCA)
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: pool, ClientCAs: pool, SessionTicketsDisabled: true}
	if c.cfg.MutualTLS {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if c.cfg.TLSCert != "" {
		cert, err := tls.LoadX509KeyPair(c.cfg.TLSCert, c.cfg.TLSKey)
		if err != nil {
			return nil, fmt.Errorf("read auth.tls-cert and auth.tls-key: %w", err)
		}
		cfg.Certificates = []tls.Certificate{cert}
	}
	return cfg, nil
}
