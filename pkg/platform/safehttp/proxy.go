package safehttp

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"golang.org/x/net/http/httpproxy"
)

// tunnelTimeout limits connecting to the proxy and, through it, to one address.
const tunnelTimeout = 2 * dialTimeout

// proxyPorts holds the default port of each supported scheme of a proxy's URL.
var proxyPorts = map[string]string{"http": "80", "https": "443"}

// proxyFunc returns the proxy for a URL, or nil for a direct connection.
type proxyFunc func(*url.URL) (*url.URL, error)

// readEnvironment validates the proxy and CA settings, because the standard library ignores invalid
// settings.
func readEnvironment() (proxyFunc, error) {
	if _, err := proxies(); err != nil {
		return nil, err
	}
	if path := os.Getenv("SSL_CERT_FILE"); path != "" { //nolint:forbidigo // crypto/x509 reads it too
		bundle, err := os.ReadFile(path) //nolint:gosec // the operator chooses the file
		if err != nil {
			return nil, fmt.Errorf("read SSL_CERT_FILE: %w", err)
		}
		if !x509.NewCertPool().AppendCertsFromPEM(bundle) {
			return nil, fmt.Errorf("SSL_CERT_FILE: %s has no certificate in PEM format", path)
		}
	}
	return httpproxy.FromEnvironment().ProxyFunc(), nil
}

// proxies returns the configured proxies by variable. Errors omit the value, which may have a password.
func proxies() (map[string]*url.URL, error) {
	cfg := httpproxy.FromEnvironment()
	found := map[string]*url.URL{}
	for name, value := range map[string]string{"HTTPS_PROXY": cfg.HTTPSProxy, "HTTP_PROXY": cfg.HTTPProxy} {
		if value == "" {
			continue
		}
		proxy, err := (&httpproxy.Config{HTTPSProxy: value}).ProxyFunc()(&url.URL{Scheme: "https", Host: "example.com"})
		if err != nil || proxy == nil || proxyPorts[proxy.Scheme] == "" || proxy.Hostname() == "" || len(proxy.Path) > 1 {
			return nil, fmt.Errorf("%s must be http:// or https://, followed by [USER:PASSWORD@]HOST[:PORT], "+
				"with special characters percent-encoded", name)
		}
		found[name] = proxy
	}
	return found, nil
}

// CheckProxies returns an error if a configured proxy accepts no connection.
func CheckProxies(ctx context.Context) error {
	found, err := proxies()
	if err != nil {
		return err
	}
	d := &dialer{dial: (&net.Dialer{}).DialContext}
	for _, name := range []string{"HTTPS_PROXY", "HTTP_PROXY"} {
		if found[name] == nil {
			continue
		}
		conn, err := d.dialProxy(ctx, found[name])
		if err != nil {
			return fmt.Errorf("connect to %s: %w", name, err)
		}
		conn.Close()
	}
	return nil
}

func (d *dialer) dialProxy(ctx context.Context, proxy *url.URL) (net.Conn, error) {
	conn, err := d.dial(ctx, "tcp", net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), proxyPorts[proxy.Scheme])))
	if err != nil || proxy.Scheme != "https" {
		return conn, err
	}
	secure := tls.Client(conn, &tls.Config{ServerName: proxy.Hostname(), MinVersion: tls.VersionTLS12})
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

// tunnel connects to address through a proxy (RFC 9110 section 9.3.6). Plain HTTP uses a tunnel too,
// because a proxy that forwards a request resolves its host again.
func (d *dialer) tunnel(ctx context.Context, proxy *url.URL, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, tunnelTimeout)
	defer cancel()
	conn, err := d.dialProxy(ctx, proxy)
	if err != nil {
		return nil, &connectError{text: "the proxy cannot be reached: " + Describe(err)}
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	err = requestTunnel(conn, proxy.User, address)
	if !stop() {
		err = &connectError{text: "the proxy did not connect in time"}
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func requestTunnel(conn net.Conn, user *url.Userinfo, address string) error {
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		credentials := base64.StdEncoding.EncodeToString([]byte(user.Username() + ":" + password))
		req.Header.Set("Proxy-Authorization", "Basic "+credentials)
	}
	if err := req.Write(conn); err != nil {
		return &connectError{text: "the proxy cannot be reached: " + Describe(err)}
	}
	// The reader can be dropped afterward, because an HTTP or TLS server does not speak first.
	reader := bufio.NewReader(io.LimitReader(conn, maxHeaderBytes))
	resp, err := http.ReadResponse(reader, req) //nolint:bodyclose // the body is the tunnel
	switch {
	case err != nil:
		return &connectError{text: "the proxy sent no valid response"}
	case resp.StatusCode/100 != 2:
		return &connectError{
			text:      fmt.Sprintf("the proxy answered %+.64q", resp.Status),
			needsName: resp.StatusCode == http.StatusForbidden,
		}
	}
	return nil
}

// connectError is a failure to connect. Its text has no internal address and no secret.
type connectError struct {
	text string
	// needsName is set if the request might succeed if a proxy were given the host's name.
	needsName bool
}

func (e *connectError) Error() string { return e.text }

// Describe returns why a request got no response. The text is safe to show to users: it has no URL,
// no resolved address and nothing that the destination sent.
func Describe(err error) string {
	if e, ok := errors.AsType[*connectError](err); ok {
		return e.text
	}
	if e, ok := errors.AsType[*os.SyscallError](err); ok {
		return e.Err.Error()
	}
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	_, unknownAuthority := errors.AsType[x509.UnknownAuthorityError](err)
	_, wrongName := errors.AsType[x509.HostnameError](err)
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	_, unresolved := errors.AsType[*net.DNSError](err)
	network, isNetwork := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, ErrBlocked):
		return ErrBlocked.Error()
	case unknownAuthority:
		return "its certificate is signed by an unknown authority, which an operator can add to SSL_CERT_FILE"
	case wrongName:
		return "its certificate is for another name"
	case isInvalid && invalid.Reason == x509.Expired:
		return "its certificate has expired or is not valid yet"
	case unverified:
		return "its certificate is not valid"
	case unresolved:
		return "its name cannot be resolved"
	case isNetwork && network.Timeout():
		return "it did not respond in time"
	}
	return "it sent no valid response"
}
