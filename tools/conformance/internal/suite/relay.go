package suite

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	nostrclient "github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
)

// Options holds the settings for a run.
type Options struct {
	Timeout       time.Duration `help:"Maximum time to wait for each response from the relay." default:"2s"`
	QuietPeriod   time.Duration `help:"Time to wait before concluding that the relay will send nothing." default:"200ms"`
	IdlePeriod    time.Duration `help:"Time that a subscription must stay open without traffic." default:"6s"`
	Parallel      int           `help:"Maximum number of cases to run concurrently." default:"8"`
	AssumeNIPs    []int         `name:"assume-nips" help:"NIPs to test even if the relay does not advertise them." placeholder:"N"`
	Only          []string      `help:"Run only the cases with these name prefixes, such as NIP-09/ or NIP-01/race." placeholder:"PREFIX"`
	Seed          uint64        `help:"Seed for randomized cases. 0 picks a new seed for each run."`
	RandomFilters int           `help:"Number of random filters in each differential case." default:"100"`
	Verbose       bool          `help:"Print each result as soon as its case finishes." short:"v"`
}

// Validate reports all invalid settings.
func (o *Options) Validate() error {
	var errs []error
	for name, value := range map[string]int64{
		"timeout": int64(o.Timeout), "quiet-period": int64(o.QuietPeriod),
		"parallel": int64(o.Parallel), "random-filters": int64(o.RandomFilters),
	} {
		if value <= 0 {
			errs = append(errs, fmt.Errorf("%s must be positive", name))
		}
	}
	return errors.Join(errs...)
}

// Relay describes the relay under test. Its exported fields are read-only after Probe.
type Relay struct {
	// URL is the first entry in URLs.
	URL string
	// URLs lists the relay's front ends. New connections use them round-robin.
	URLs []string
	// Info is the NIP-11 document, or nil if there is none.
	Info *client.Info
	// ChallengesOnConnect is set if the relay sends a NIP-42 challenge without being prompted.
	ChallengesOnConnect bool
	// RequiresAuth is set if unauthenticated clients cannot subscribe.
	RequiresAuth bool

	http      *http.Client
	nextIndex atomic.Uint64
}

// nextURL returns the URL for the next connection.
func (r *Relay) nextURL() string { return r.URLs[r.nextIndex.Add(1)%uint64(len(r.URLs))] }

// HTTP returns the client for HTTP requests to the relay.
func (r *Relay) HTTP() *http.Client { return r.http }

// Limits returns the limits that the relay advertises.
func (r *Relay) Limits() client.Limitation {
	if r.Info == nil {
		return client.Limitation{}
	}
	return r.Info.Limitation
}

// supports reports whether all nips are advertised or assumed. If not, it returns the first missing
// one.
func (r *Relay) supports(o *Options, nips []int) (missing int, ok bool) {
	for _, nip := range nips {
		if !r.Info.Advertises(nip) && !slices.Contains(o.AssumeNIPs, nip) {
			return nip, false
		}
	}
	return 0, true
}

// Probe fetches the relay's NIP-11 document and detects its authentication behavior.
func Probe(ctx context.Context, urls []string, o *Options) (*Relay, error) {
	// Cases never reuse connections, so pooling would only leave idle sockets open.
	transport := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12},
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, nostrclient.DialAddr(addr))
		},
	}
	url := urls[0]
	r := &Relay{URL: url, URLs: urls, http: &http.Client{Transport: transport, Timeout: max(o.Timeout, 10*time.Second)}}
	var err error
	if r.Info, err = client.FetchInfo(ctx, r.http, url); err != nil {
		return nil, fmt.Errorf("fetch NIP-11 document: %w", err)
	}
	stepCtx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	c, err := client.Dial(stepCtx, r.http, url)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	defer c.Close()
	const sub = "probe"
	if err := c.SendJSON(stepCtx, "REQ", sub, map[string]any{"kinds": []int{1}, "limit": 1}); err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	response, _, err := c.Await(stepCtx, 0, func(f *client.Frame) bool {
		return f.Sub == sub && (f.Label == client.LabelEOSE || f.Label == client.LabelClosed)
	})
	if err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	}
	r.RequiresAuth = err != nil || response.Label == client.LabelClosed
	r.ChallengesOnConnect, err = r.probeChallenge(ctx, o)
	return r, err
}

// probeChallenge reports whether the relay sends a challenge before the client's first frame.
func (r *Relay) probeChallenge(ctx context.Context, o *Options) (bool, error) {
	stepCtx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	c, err := client.Dial(stepCtx, r.http, r.URL)
	if err != nil {
		return false, fmt.Errorf("connect: %w", err)
	}
	defer c.Close()
	wait := o.Timeout
	if !r.RequiresAuth {
		wait = o.QuietPeriod
	}
	waitCtx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	_, _, err = c.Await(waitCtx, 0, func(f *client.Frame) bool { return f.Label == client.LabelAuth })
	if err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, client.ErrClosed) {
		return false, err
	}
	return err == nil, nil
}
