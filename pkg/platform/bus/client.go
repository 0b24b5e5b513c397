package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	dialTimeout   = 2 * time.Second
	writeTimeout  = 5 * time.Second
	reconnectWait = 100 * time.Millisecond
	// reconnectJitter spreads out reconnects after a server restart.
	reconnectJitter  = 250 * time.Millisecond
	pingsOutstanding = 3
	apiTimeout       = 5 * time.Second
)

// client is a NATS client. It reconnects by itself, except after an error from the server that it does not know.
type client struct {
	conn   *nats.Conn
	js     jetstream.JetStream
	closed chan struct{} // closed after the last callback
}

// dial replaces the client, unless ctx is done.
func (b *Bus) dial(ctx context.Context, cfg Config, opts Options) (err error) {
	b.dialing.Lock()
	defer b.dialing.Unlock()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c := &client{closed: make(chan struct{})}
	onClose := nats.ClosedHandler(func(*nats.Conn) {
		b.down.Store(true)
		b.signalChange()
		close(c.closed) // this handler runs only once
	})
	if c.conn, err = nats.Connect(cfg.URL.Reveal(), append(b.natsOptions(ctx, cfg, opts), onClose)...); err != nil {
		return fmt.Errorf("connect to NATS: %w", err)
	}
	c.js, err = jetstream.New(c.conn, jetstream.WithDefaultTimeout(apiTimeout),
		jetstream.WithPublishAsyncTimeout(apiTimeout))
	if err != nil {
		c.conn.Close()
		return fmt.Errorf("open jetstream: %w", err)
	}
	b.client.Store(c)
	return nil
}

// redial replaces each client that has given up. It returns when ctx is done and the last client is closed.
func (b *Bus) redial(ctx context.Context, cfg Config, opts Options) {
	for {
		c := b.client.Load()
		<-c.closed
		if !lifecycle.Sleep(ctx, reconnectWait+reconnectJitter) {
			return
		}
		b.sampledLog.LogAttrs(ctx, slog.LevelWarn, "NATS closed the connection, reconnecting",
			slog.Any("error", c.conn.LastError()))
		if err := b.dial(ctx, cfg, opts); err != nil {
			b.connectFailure.Set(err)
		}
	}
}

func (b *Bus) natsOptions(ctx context.Context, cfg Config, opts Options) []nats.Option {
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
		nats.ErrorHandler(func(_ *nats.Conn, sub *nats.Subscription, err error) {
			if errors.Is(err, nats.ErrPermissionViolation) {
				b.denied.Store(&err)
			}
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
		// No network can cut this connection, so frequent pings would only wake an idle process.
		list = append(list, nats.InProcessServer(opts.InProcess), nats.PingInterval(nats.DefaultPingInterval))
	}
	return list
}

// onConnect runs on the NATS client's goroutine, possibly before dial returns.
func (b *Bus) onConnect(ctx context.Context, conn *nats.Conn) {
	b.dialing.Lock() // waits until the client is stored
	defer b.dialing.Unlock()
	b.maxPayload.Store(conn.MaxPayload())
	b.denied.Store(nil)
	b.generation.Add(1)
	b.down.Store(false)
	b.connectFailure.Set(nil)
	b.connects.Add(ctx, 1)
	b.log.LogAttrs(ctx, slog.LevelInfo, "connected to NATS", slog.String("server", conn.ConnectedServerName()))
	b.signalChange()
}
