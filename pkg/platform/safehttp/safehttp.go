// Package safehttp provides an HTTP client for URLs supplied by untrusted users. It prevents
// server-side request forgery (SSRF) by connecting only to public addresses.
//
// The check runs in the dialer, which resolves the host once and connects to the addresses it has
// checked. Redirects and DNS rebinding therefore cannot bypass it.
//
// Clients use the proxy in HTTPS_PROXY or HTTP_PROXY, except for the hosts in NO_PROXY, and also trust
// the certificate authorities in SSL_CERT_FILE. The proxy is given the checked address. It resolves only
// the names that the operator or the program has listed.
package safehttp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
)

// ErrBlocked is wrapped by the error of a request whose destination is not allowed. The message
// omits resolved addresses, so it is safe to show to the user.
var ErrBlocked = errors.New("destination is not a public address")

const (
	dialTimeout    = 5 * time.Second // per address
	idleTimeout    = 30 * time.Second
	maxIdleConns   = 100
	maxHeaderBytes = 64 << 10
)

// Config configures a client.
type Config struct {
	// Timeout limits a request, including redirects and reading the body. Required.
	Timeout time.Duration
	// MaxResponseBytes limits a response body after decompression. Reading beyond it returns an
	// [*http.MaxBytesError]. Required.
	MaxResponseBytes int64
	// MaxRedirects is the number of redirects to follow. The next one is returned as the response.
	MaxRedirects int
	// Allow lists internal destinations that the operator permits on any port: host names, IP
	// addresses and CIDR prefixes.
	Allow []string
	// AllowFlag is the setting that Allow comes from. Errors name it.
	AllowFlag string
	// VendorDomains lists domains whose DNS records no user can change. A proxy is given their hosts
	// by name, including the hosts of subdomains.
	VendorDomains []string
}

// New returns a client that connects only to public and allow-listed addresses. It returns an error
// for an invalid allow list, proxy or CA bundle.
func New(cfg Config) (*http.Client, error) {
	proxy, err := readEnvironment()
	if err != nil {
		return nil, err
	}
	return newClient(cfg, &dialer{
		lookup: net.DefaultResolver.LookupNetIP,
		dial:   (&net.Dialer{Timeout: dialTimeout}).DialContext,
		proxy:  proxy,
	})
}

func newClient(cfg Config, d *dialer) (*http.Client, error) {
	if cfg.Timeout <= 0 || cfg.MaxResponseBytes <= 0 {
		return nil, errors.New("safehttp: Timeout and MaxResponseBytes must be positive")
	}
	for _, entry := range cfg.Allow {
		if err := d.allow(entry); err != nil {
			return nil, fmt.Errorf("%s: %w", cfg.AllowFlag, err)
		}
	}
	d.allowFlag = cfg.AllowFlag
	d.vendorDomains = cfg.VendorDomains
	return &http.Client{
		Timeout: cfg.Timeout,
		Transport: &transport{maxBytes: cfg.MaxResponseBytes, Transport: &http.Transport{
			DialContext:            d.dialContext,
			ForceAttemptHTTP2:      true,
			TLSHandshakeTimeout:    dialTimeout,
			IdleConnTimeout:        idleTimeout,
			MaxIdleConns:           maxIdleConns,
			MaxResponseHeaderBytes: maxHeaderBytes,
		}},
		CheckRedirect: func(_ *http.Request, via []*http.Request) error {
			if len(via) > cfg.MaxRedirects {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}, nil
}

// schemeKey is the context key of a request's URL scheme, which selects the proxy.
type schemeKey struct{}

// transport limits the size of response bodies.
type transport struct {
	*http.Transport
	maxBytes int64
}

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(req.WithContext(context.WithValue(req.Context(), schemeKey{}, req.URL.Scheme)))
	if err != nil {
		return nil, err
	}
	// After a protocol switch the body is the raw connection, which the timeout does not cover.
	if resp.StatusCode == http.StatusSwitchingProtocols {
		resp.Body.Close()
		return nil, errors.New("server switched protocols")
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, t.maxBytes)
	return resp, nil
}

type dialer struct {
	lookup          func(ctx context.Context, network, host string) ([]netip.Addr, error)
	dial            func(ctx context.Context, network, address string) (net.Conn, error)
	proxy           proxyFunc
	allowFlag       string
	vendorDomains   []string
	allowedHosts    []string
	allowedPrefixes []netip.Prefix
}

func (d *dialer) allow(entry string) error {
	if prefix, err := netip.ParsePrefix(entry); err == nil {
		d.allowedPrefixes = append(d.allowedPrefixes, prefix)
	} else if addr, err := netip.ParseAddr(entry); err == nil {
		d.allowedPrefixes = append(d.allowedPrefixes, netip.PrefixFrom(addr, addr.BitLen()))
	} else if host := normalizeHost(entry); isHostName(host) {
		d.allowedHosts = append(d.allowedHosts, host)
	} else {
		return fmt.Errorf("invalid allow-list entry %q: use a host name, IP address or CIDR prefix, "+
			"without a scheme or port", entry)
	}
	return nil
}

func (d *dialer) dialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	scheme, _ := ctx.Value(schemeKey{}).(string)
	proxy, err := d.proxy(&url.URL{Scheme: scheme, Host: address})
	if err != nil {
		return nil, err
	}
	if proxy == nil {
		return d.dialChecked(ctx, host, port, func(address string) (net.Conn, error) {
			return d.dial(ctx, network, address)
		})
	}
	if d.isListed(normalizeHost(host)) {
		return d.tunnel(ctx, proxy, address)
	}
	conn, err := d.dialChecked(ctx, host, port, func(address string) (net.Conn, error) {
		return d.tunnel(ctx, proxy, address)
	})
	if e, ok := errors.AsType[*connectError](err); ok && e.needsName && d.allowFlag != "" {
		e.text += fmt.Sprintf("; to let the proxy resolve %s, an operator can list it in %s", host, d.allowFlag)
	}
	return conn, err
}

// isListed reports whether the operator or the program has vouched for a normalized host name.
func (d *dialer) isListed(host string) bool {
	return slices.Contains(d.allowedHosts, host) || isHostName(host) &&
		slices.ContainsFunc(d.vendorDomains, func(domain string) bool { return strings.HasSuffix("."+host, "."+domain) })
}

// dialChecked resolves host, checks all of its addresses, and dials them until one answers.
func (d *dialer) dialChecked(
	ctx context.Context, host, port string, dial func(address string) (net.Conn, error),
) (net.Conn, error) {
	addrs, err := d.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(d.allowedHosts, normalizeHost(host)) && slices.ContainsFunc(addrs, d.blocks) {
		return nil, ErrBlocked
	}
	for _, addr := range addrs {
		var conn net.Conn
		if conn, err = dial(net.JoinHostPort(addr.Unmap().String(), port)); err == nil {
			return conn, nil
		}
	}
	return nil, err
}

// resolve returns at least one address or an error.
func (d *dialer) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}, nil
	}
	if !isHostName(normalizeHost(host)) {
		return nil, ErrBlocked
	}
	addrs, err := d.lookup(ctx, "ip", host)
	if err != nil || len(addrs) == 0 {
		// The resolver's error is dropped because it contains the DNS server's internal address.
		return nil, &connectError{text: fmt.Sprintf("cannot resolve host %q", host), needsName: true}
	}
	return addrs, nil
}

func (d *dialer) blocks(addr netip.Addr) bool {
	addr = addr.Unmap()
	return !isPublic(addr) && !contains(d.allowedPrefixes, addr)
}

func normalizeHost(host string) string {
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
