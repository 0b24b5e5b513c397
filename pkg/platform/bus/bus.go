package bus

import (
	"cmp"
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
	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/recent"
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
	// InProcess, if set, is used instead of Config.URL. See package embedded.
	InProcess nats.InProcessConnProvider
	// Log is required.
	Log *slog.Logger
	// Meter is optional.
	Meter metric.Meter
}

const (
	dialTimeout   = 2 * time.Second
	writeTimeout  = 5 * time.Second
	reconnectWait = 100 * time.Millisecond
	// reconnectJitter spreads out reconnects after a server restart.
	reconnectJitter  = 250 * time.Millisecond
	pingsOutstanding = 3
	apiTimeout       = 5 * time.Second
)

// Bus is a NATS connection that reconnects indefinitely. It is safe for concurrent use.
type Bus struct {
	conn     *nats.Conn
	js       jetstream.JetStream
	log      *slog.Logger
	connects metric.Int64Counter

	closing      sync.RWMutex  // read-locked while sending; write-locked while closing
	closed       chan struct{} // closed when Close begins
	closeOnce    sync.Once
	clientClosed chan struct{} // closed after the NATS client's last callback
	// generation is incremented on every successful connect.
	generation atomic.Uint64
	// down is true from a disconnect or a failed attempt until the next connect. The client holds its
	// lock during an attempt, so a call to it would wait for a frozen server to time out.
	down atomic.Bool
	// maxPayload is the value of the latest connection.
	maxPayload atomic.Int64
	// receivedAtPing is the number of messages that had arrived at the previous Ping.
	receivedAtPing atomic.Uint64

	connectFailure recent.Error // cleared by a successful connect

	mu      sync.Mutex
	changed chan struct{}          // closed and replaced on every connect or disconnect
	states  map[string]*stateCache // by bucket
}

// Connect returns a Bus without waiting for the server, so it fails only on invalid configuration.
// Until the server is reachable, sending returns ErrDisconnected and listeners wait.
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
	if opts.Meter == nil {
		opts.Meter = noop.Meter{}
	}
	b := &Bus{
		log: opts.Log, closed: make(chan struct{}),
		clientClosed: make(chan struct{}),
		changed:      make(chan struct{}), states: make(map[string]*stateCache),
	}
	var err error
	b.connects, err = opts.Meter.Int64Counter("apiary_bus_connects",
		metric.WithDescription("Connections established to NATS."))
	if err != nil {
		return nil, fmt.Errorf("create bus metrics: %w", err)
	}
	if b.conn, err = nats.Connect(cfg.URL.Reveal(), b.natsOptions(ctx, cfg, opts)...); err != nil {
		return nil, fmt.Errorf("connect to NATS: %w", err)
	}
	b.js, err = jetstream.New(b.conn, jetstream.WithDefaultTimeout(apiTimeout),
		jetstream.WithPublishAsyncTimeout(apiTimeout))
	if err != nil {
		b.conn.Close()
		return nil, fmt.Errorf("open jetstream: %w", err)
	}
	return b, nil
}

func (b *Bus) natsOptions(ctx context.Context, cfg Config, opts Options) []nats.Option {
	ctx = context.WithoutCancel(ctx) // the handlers below run for as long as the connection lives
	list := []nats.Option{
		nats.Name(opts.Name),
		nats.CustomInboxPrefix(subject.Inbox(cmp.Or(opts.Name, "unnamed"))),
		nats.ReconnectErrHandler(func(_ *nats.Conn, err error) {
			b.down.Store(true)
			b.connectFailure.Set(err)
		}),
		nats.Timeout(dialTimeout),
		nats.FlusherTimeout(writeTimeout),
		// A write holds the client's lock. Once a frozen server's socket is full, every call and every ping
		// would wait for another write to time out.
		nats.ReconnectOnFlusherError(),
		nats.MaxReconnects(-1),
		nats.RetryOnFailedConnect(true),
		nats.IgnoreAuthErrorAbort(), // credentials may be rotated while we wait
		nats.ReconnectWait(reconnectWait),
		nats.ReconnectJitter(reconnectJitter, reconnectJitter),
		nats.ReconnectBufSize(-1), // a late message is of no use, because readers recover from Postgres
		nats.PingInterval(cfg.PingInterval),
		nats.MaxPingsOutstanding(pingsOutstanding),
		nats.ConnectHandler(func(c *nats.Conn) { b.onConnect(ctx, c) }),
		nats.ReconnectHandler(func(c *nats.Conn) { b.onConnect(ctx, c) }),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			b.down.Store(true)
			if err != nil { // err is nil after Close
				b.log.LogAttrs(ctx, slog.LevelWarn, "disconnected from NATS", slog.Any("error", err))
			}
			b.signalChange()
		}),
		nats.ClosedHandler(func(*nats.Conn) {
			b.signalChange()
			close(b.clientClosed) // this handler runs only once
		}),
		nats.ErrorHandler(func(_ *nats.Conn, sub *nats.Subscription, err error) {
			attrs := []slog.Attr{slog.Any("error", err)}
			if sub != nil {
				attrs = append(attrs, slog.String("subject", sub.Subject))
			}
			b.log.LogAttrs(ctx, slog.LevelWarn, "NATS client error", attrs...)
		}),
	}
	if cfg.Credentials != "" {
		list = append(list, nats.UserCredentials(cfg.Credentials))
	}
	if cfg.UseAuthKey {
		pair, public := nkey(opts.AuthKey)
		list = append(list, nats.Nkey(public, pair.Sign))
	}
	if cfg.Cert != "" {
		list = append(list, nats.ClientCert(cfg.Cert, cfg.Key))
	}
	if cfg.CA != "" {
		list = append(list, nats.RootCAs(cfg.CA))
	}
	if opts.InProcess != nil {
		list = append(list, nats.InProcessServer(opts.InProcess))
	}
	return list
}

// onConnect runs on the NATS client's goroutine, possibly before Connect returns.
func (b *Bus) onConnect(ctx context.Context, conn *nats.Conn) {
	b.maxPayload.Store(conn.MaxPayload())
	b.down.Store(false)
	b.generation.Add(1)
	b.connectFailure.Set(nil)
	b.connects.Add(ctx, 1)
	b.log.LogAttrs(ctx, slog.LevelInfo, "connected to NATS", slog.String("server", conn.ConnectedServerName()))
	b.signalChange()
}

func (b *Bus) signalChange() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.changed)
	b.changed = make(chan struct{})
}

// Changed returns a channel that is closed on the next connect or disconnect.
func (b *Bus) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

// Connected reports whether the client is currently connected.
func (b *Bus) Connected() bool { return !b.down.Load() && b.conn.IsConnected() }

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
func (b *Bus) received() uint64 { return atomic.LoadUint64(&b.conn.InMsgs) }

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

// untilChanged returns a context that is canceled with errRestart on the next connect or
// disconnect. The caller must call release.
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

// MaxPayload returns the server's maximum message size in bytes, including headers. It is 0 before
// the first connection.
func (b *Bus) MaxPayload() int64 {
	if b.down.Load() {
		return b.maxPayload.Load()
	}
	return b.conn.MaxPayload()
}

// Close closes the connection and waits for the client's callbacks. Unacknowledged writes fail.
// Watch returns, but Close does not wait for it.
func (b *Bus) Close() {
	b.closeOnce.Do(func() {
		b.closing.Lock()
		defer b.closing.Unlock()
		close(b.closed)
	})
	// No write may start from here on: the client's async publisher leaks a goroutine if it starts
	// after the connection closes. CleanupPublisher has the same race, so it is not called.
	b.conn.Close()
	<-b.clientClosed
}
