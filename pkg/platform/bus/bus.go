package bus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/platform/bus/buskey"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/recent"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

// Config configures a NATS connection.
type Config struct {
	URL         config.Secret `help:"Comma-separated NATS server URLs, such as nats://user:password@host:4222 or tls://host:4222." default:"nats://127.0.0.1:4222"`
	Credentials string        `help:"Path to a NATS credentials file (JWT and NKey seed)." type:"path" placeholder:"PATH"`
	CA          string        `help:"Path to the CA certificates that verify the NATS server." type:"path" placeholder:"PATH"`
	Cert        string        `help:"Path to a client certificate for NATS. Reloaded for each connection." type:"path" placeholder:"PATH"`
	Key         string        `help:"Path to the private key of --nats.cert." type:"path" placeholder:"PATH"`
	UseAuthKey  bool          `help:"Log in to NATS with an NKey derived from --auth.key. The server must include the nats-users.conf file from 'apiary auth keygen'."`

	// PingInterval is the interval between NATS pings. The client reconnects after three missed
	// responses.
	PingInterval time.Duration `default:"2s" group:"internal"`
}

// Validate reports all invalid settings.
func (c *Config) Validate() error {
	errs := []error{checkURLs(c.URL.Reveal()), config.CheckRanges(c)}
	if (c.Cert == "") != (c.Key == "") {
		errs = append(errs, errors.New("cert and key must be set together"))
	}
	if c.UseAuthKey && c.Credentials != "" {
		errs = append(errs, errors.New("use-auth-key and credentials are mutually exclusive"))
	}
	return errors.Join(errs...)
}

// checkURLs validates a comma-separated list of NATS URLs. The list is empty for in-process
// connections. Errors omit the URL because it may contain a password.
func checkURLs(list string) error {
	if list == "" {
		return nil
	}
	for i, text := range strings.Split(list, ",") {
		text = strings.TrimSpace(text)
		if !strings.Contains(text, "://") {
			text = "nats://" + text
		}
		server, err := url.Parse(text)
		switch {
		case err != nil: // the parser quotes parts of the URL
			err = errors.New("invalid syntax; check the port, and percent-encode special characters in the password")
		case !slices.Contains([]string{"nats", "tls", "ws", "wss"}, server.Scheme):
			err = fmt.Errorf("scheme %q is not nats, tls, ws or wss", server.Scheme)
		case server.Hostname() == "":
			err = errors.New("no host")
		}
		if err != nil {
			return fmt.Errorf("url: entry %d is not a NATS URL such as nats://host:4222: %w", i+1, err)
		}
	}
	return nil
}

// Options holds the dependencies of a Bus.
type Options struct {
	// Name is shown in the server's list of connections and selects the inbox for replies. It must be
	// valid in a subject.
	Name string
	// AuthKey is the service's key. It is required with Config.UseAuthKey.
	AuthKey config.Secret
	// Credentials authenticates the process when it agrees on the bus key with the other replicas.
	Credentials *serviceauth.Credentials
	// Key, if set, replaces that agreement among connections that are all in one process.
	Key *buskey.Key
	// InProcess, if set, is used instead of Config.URL. See package embedded.
	InProcess nats.InProcessConnProvider
	// Log is required.
	Log *slog.Logger
	// Meter is optional.
	Meter metric.Meter
}

// Bus is a NATS connection that reconnects indefinitely. It is safe for concurrent use.
type Bus struct {
	client          atomic.Pointer[client]
	key             atomic.Pointer[sealing] // nil until the first agreement
	agreement       *buskey.Agreement       // nil with Options.Key
	log, sampledLog *slog.Logger
	connects        metric.Int64Counter

	dialing sync.Mutex      // locked while the client is replaced or closed
	closing sync.RWMutex    // read-locked while sending; write-locked while closing
	closed  <-chan struct{} // closed when Close begins
	stop    func()          // closes closed
	running sync.WaitGroup
	// inProcess is set if the server runs in this process.
	inProcess bool
	// generation is incremented on every successful connect, and for every new key.
	generation atomic.Uint64
	// down is true at first, and from a disconnect until the next connect. The client holds its
	// lock during an attempt, so a call to it would wait for a frozen server to time out.
	down atomic.Bool
	// maxPayload is the value of the latest connection.
	maxPayload atomic.Int64
	// receivedAtPing is the number of messages that had arrived at the previous Ping.
	receivedAtPing atomic.Uint64

	connectFailure recent.Error // cleared by a successful connect
	// denied is the server's latest refusal of a subject since the subscriptions were made.
	denied atomic.Pointer[error]
	// foreign holds the names of the buckets that were another application's at their latest lookup.
	foreign sync.Map

	mu      sync.Mutex
	changed chan struct{}          // closed and replaced on every connect, disconnect or new key
	states  map[string]*stateCache // by bucket
}

// Connect fails only on invalid configuration. If the server is reachable, it waits briefly for the bus key.
// Until there are both, sending returns ErrDisconnected and listeners wait.
func Connect(ctx context.Context, cfg Config, opts Options) (*Bus, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configure NATS: %w", err)
	}
	if opts.InProcess == nil && !cfg.URL.IsSet() {
		return nil, errors.New("connect to NATS: no URL; set --nats.url")
	}
	if cfg.UseAuthKey && !opts.AuthKey.IsSet() {
		return nil, errors.New("connect to NATS: nats.use-auth-key requires auth.key")
	}
	if opts.Key == nil && opts.Credentials.PublicKey() == "" {
		return nil, errors.New("connect to NATS: the bus key agreement requires auth.key")
	}
	if opts.Meter == nil {
		opts.Meter = noop.Meter{}
	}
	lifetime, stop := context.WithCancel(context.WithoutCancel(ctx))
	b := &Bus{
		log: opts.Log, sampledLog: telemetry.Sampled(opts.Log, time.Minute), closed: lifetime.Done(), stop: stop,
		changed: make(chan struct{}), states: make(map[string]*stateCache), inProcess: opts.InProcess != nil,
	}
	if err := b.start(lifetime, cfg, opts); err != nil {
		stop()
		return nil, err
	}
	if b.client.Load().conn.IsConnected() {
		ctx, cancel := context.WithTimeout(ctx, apiTimeout)
		defer cancel()
		_ = b.awaitConnection(ctx) // Check reports a missing key
	}
	return b, nil
}

// InProcess reports whether the server runs in this process, where no network can silence it.
func (b *Bus) InProcess() bool { return b.inProcess }

// start connects, and keeps the connection and the key up to date until ctx is done.
func (b *Bus) start(ctx context.Context, cfg Config, opts Options) (err error) {
	b.down.Store(true)
	b.connects, err = opts.Meter.Int64Counter("apiary_bus_connects",
		metric.WithDescription("Connections established to NATS."))
	if err != nil {
		return fmt.Errorf("create bus metrics: %w", err)
	}
	if opts.Key != nil {
		b.useKey(opts.Key)
	} else if b.agreement, err = b.newAgreement(ctx, opts); err != nil {
		return err
	}
	if err := b.dial(ctx, cfg, opts); err != nil {
		return err
	}
	b.running.Go(func() { b.redial(ctx, cfg, opts) })
	if b.agreement != nil {
		b.running.Go(func() { b.agree(ctx) })
	}
	return nil
}

func (b *Bus) signalChange() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.changed)
	b.changed = make(chan struct{})
}

// Changed returns a channel that is closed on the next connect, disconnect or change of the key.
func (b *Bus) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

// Connected reports whether the client is currently connected, and has the bus key.
func (b *Bus) Connected() bool {
	return !b.down.Load() && b.key.Load() != nil && b.client.Load().conn.IsConnected()
}

// Ping checks that the server responds, for callers that ask several times a second. A message is as good as
// a reply, so Ping makes no round trip if one has arrived since the previous call. It returns ErrDisconnected
// if there is no connection.
func (b *Bus) Ping(ctx context.Context) error {
	if !b.Connected() {
		return ErrDisconnected
	}
	if received := b.received(); b.receivedAtPing.Swap(received) != received {
		return nil
	}
	return b.roundTrip(ctx)
}

// received returns the number of messages so far. Conn.Stats would wait for a blocked write.
func (b *Bus) received() uint64 { return atomic.LoadUint64(&b.client.Load().conn.InMsgs) }

// roundTrip pings the server. The reply can queue behind messages, so a timeout is not an error if any of
// those arrived meanwhile.
func (b *Bus) roundTrip(ctx context.Context) error {
	received := b.received()
	err := b.Flush(ctx)
	slow := errors.Is(err, context.DeadlineExceeded) && b.received() != received
	if err != nil && !slow {
		return fmt.Errorf("ping NATS: %w", err)
	}
	return nil
}

// awaitConnection blocks until the client is connected, the Bus is closed or ctx is done.
func (b *Bus) awaitConnection(ctx context.Context) error {
	for {
		changed := b.Changed() // get this first so that no change is missed
		if b.Connected() {
			return nil
		}
		select {
		case <-changed:
		case <-b.closed:
			return fmt.Errorf("wait for NATS connection: %w", nats.ErrConnectionClosed)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// untilChanged returns a context that is canceled with errRestart when the channel of Changed
// is closed. The caller must call release.
func (b *Bus) untilChanged(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	changed := b.Changed()
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-changed:
			cancel(errRestart)
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel(nil)
		<-watched
	}
}

// MaxPayload returns the server's maximum message size in bytes, including headers and buskey.Overhead.
// It is 0 before the first connection.
func (b *Bus) MaxPayload() int64 {
	if b.down.Load() {
		return b.maxPayload.Load()
	}
	return b.client.Load().conn.MaxPayload()
}

// Close closes the connection and waits for the client's callbacks. Unacknowledged writes fail.
// Watch returns, but Close does not wait for it.
func (b *Bus) Close() {
	b.closing.Lock()
	b.stop()
	b.closing.Unlock()
	// No write may start from here on: the client's async publisher leaks a goroutine if it starts
	// after the connection closes. CleanupPublisher has the same race, so it is not called.
	b.dialing.Lock()
	b.client.Load().conn.Close()
	b.dialing.Unlock()
	b.running.Wait()
}
