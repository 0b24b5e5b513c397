package edge

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// clientAddr returns the client's IP address, or the zero value if it is unknown. If the TCP peer
// is a trusted proxy, that is the rightmost untrusted hop in X-Forwarded-For. The client could have
// forged any hop to the left of it.
func clientAddr(r *http.Request, trusted []netip.Prefix) netip.Addr {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}
	addr := canonicalAddr(peer.Addr())
	if !within(addr, trusted) {
		return addr
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		next, err := parseHop(strings.TrimSpace(hop))
		if err != nil {
			return addr // fall back to the last trusted proxy
		}
		if addr = canonicalAddr(next); !within(addr, trusted) {
			return addr
		}
	}
	return addr
}

// parseHop parses an IP address with an optional port.
func parseHop(hop string) (netip.Addr, error) {
	if withPort, err := netip.ParseAddrPort(hop); err == nil {
		return withPort.Addr(), nil
	}
	return netip.ParseAddr(strings.Trim(hop, "[]"))
}

// canonicalAddr removes the zone and IPv4 mapping, which would keep a from matching a prefix.
func canonicalAddr(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }

func within(a netip.Addr, networks []netip.Prefix) bool {
	return slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(a) })
}

// ParseNetworks parses a list of IP addresses and CIDR prefixes.
func ParseNetworks(texts []string) ([]netip.Prefix, error) {
	var networks []netip.Prefix
	for _, text := range texts {
		if n, err := netip.ParsePrefix(text); err == nil {
			networks = append(networks, n.Masked())
			continue
		}
		a, err := netip.ParseAddr(text)
		if err != nil {
			return nil, err
		}
		a = canonicalAddr(a)
		networks = append(networks, netip.PrefixFrom(a, a.BitLen()))
	}
	return networks, nil
}

// LimitPeers returns an accept function for conn.LimitListener that allows n TCP connections per IP
// address, or any number if n is 0. It covers clients that never send a request. Trusted proxies
// are exempt.
func (rt *Router) LimitPeers(ctx context.Context, n int) func(netip.Addr) func() {
	open := limit.NewShares(rt.Metrics.Meter(), "gateway.tcp-connections",
		limit.Capped(limit.Cap{Per: limit.PerAddress, Max: int64(n)}))
	return func(peer netip.Addr) func() {
		if peer = canonicalAddr(peer); within(peer, rt.TrustedProxies) {
			return func() {}
		}
		slot, refusal := open.TryAcquire(httpapi.Caller{IP: peer}.QuotaOwner(), 1)
		if refusal != nil {
			rt.Metrics.IPRejected(ctx)
			return nil
		}
		return slot.Release
	}
}
