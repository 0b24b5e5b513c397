package inject

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/testkit/faultproxy"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
)

// Links holds one fault proxy for each pair of processes whose link a scenario breaks. All Via
// calls must come from one goroutine, before the first scenario runs.
type Links struct {
	ctx     context.Context // passed to new proxies
	wanted  []pair          // service names
	proxies map[pair]*faultproxy.Proxy
}

// pair is a client and the server it connects to.
type pair struct{ from, to string }

// NewLinks returns the Links that the scenarios need. The caller must call Close.
func NewLinks(ctx context.Context, scenarios []*scenario.Scenario) *Links {
	l := &Links{ctx: context.WithoutCancel(ctx), proxies: make(map[pair]*faultproxy.Proxy)}
	for _, s := range scenarios {
		for i := range s.Steps {
			if link := s.Steps[i].Link(); link != (scenario.Link{}) {
				l.wanted = append(l.wanted, pair{link.From.Service, link.To.Service})
			}
		}
	}
	return l
}

// Via returns the address that process from should dial to reach process to. That is a new proxy if
// a scenario breaks the link, and address otherwise.
func (l *Links) Via(from, to, address string) (string, error) {
	if !slices.Contains(l.wanted, pair{service(from), service(to)}) {
		return address, nil
	}
	proxy, err := faultproxy.Listen(l.ctx, address)
	if err != nil {
		return "", err
	}
	l.proxies[pair{from, to}] = proxy
	return proxy.Addr(), nil
}

// between returns the proxies that connect the given clients to the given servers.
func (l *Links) between(from, to []string) []*faultproxy.Proxy {
	var found []*faultproxy.Proxy
	for p, proxy := range l.proxies {
		if slices.Contains(from, p.from) && slices.Contains(to, p.to) {
			found = append(found, proxy)
		}
	}
	return found
}

// heal restores every link.
func (l *Links) heal() {
	for _, proxy := range l.proxies {
		proxy.Heal()
	}
}

// Close stops all proxies.
func (l *Links) Close() {
	for _, proxy := range l.proxies {
		proxy.Close()
	}
}
