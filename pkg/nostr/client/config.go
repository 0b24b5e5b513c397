package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// IdleConnTimeout is how long a client keeps an unused HTTP connection. It is half the time that the
// gateway waits for a connection's first request. net/http also pools connections that have had no request,
// and a POST or PUT fails if it is sent on one that the gateway is closing.
const IdleConnTimeout = 5 * time.Second

const (
	// maxFrameBytes is the maximum size of one frame from the relay.
	maxFrameBytes = 16 << 20
	// maxBufferBytes is the maximum size of an HTTP response, a subscription's stored events, or its
	// unread frames.
	maxBufferBytes = 64 << 20
)

// Config describes a relay and the identity to use with it.
type Config struct {
	// URL is the relay's ws://, wss://, http:// or https:// URL. Its host selects the community.
	// A name under localhost, such as team.localhost, is this machine (RFC 6761). Required.
	URL string
	// Addr, if set, is the host:port to connect to instead of the URL's host or an HTTP proxy.
	Addr string
	// Plaintext disables TLS on connections to Addr, for a gateway behind a TLS-terminating proxy.
	// Authentication events still name URL. It has no effect without Addr.
	Plaintext bool
	// DialContext, if set, opens TCP connections in place of a default [net.Dialer].
	DialContext func(ctx context.Context, network, addr string) (net.Conn, error)
	// Transport, if set, sends an HTTPClient's requests. Addr, Plaintext and DialContext then do not apply.
	Transport http.RoundTripper
	// UserAgent, if set, is the User-Agent header of WebSocket handshakes and API requests.
	UserAgent string

	// Key signs authentication events. A client without a key is anonymous.
	Key *nostr.SecretKey
	// Token is an API token or a session's secret. It authenticates HTTP requests in place of Key.
	Token string
	// Issuer is the key that Token acts for. If it is set and Key is not, a session also authenticates
	// WebSocket connections, and events are sent unsigned for the relay to sign with the key that it holds.
	Issuer nostr.PubKey
	// AuthTags are added to every authentication event. An agent puts its NIP-OA attestation here.
	AuthTags nostr.Tags

	// OnNotice, if set, is called with each NOTICE that a Client receives. It must not block.
	OnNotice func(message string)
	// OnInvalid, if set, is called for each malformed frame or forged event that a Client or
	// HTTPClient discards. It may be called concurrently and must not block.
	OnInvalid func(err error)
}

func (c Config) transport() *http.Transport {
	dial := c.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	t := &http.Transport{
		IdleConnTimeout:       IdleConnTimeout,
		ExpectContinueTimeout: time.Second,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return dial(ctx, network, DialAddr(cmp.Or(c.Addr, addr)))
		},
	}
	if c.Addr == "" {
		t.Proxy = proxyFromEnvironment
	} else if c.Plaintext {
		t.DialTLSContext = t.DialContext
	}
	return t
}

// header returns the headers that every request starts with.
func (c Config) header() http.Header {
	if c.UserAgent == "" {
		return http.Header{}
	}
	return http.Header{"User-Agent": {c.UserAgent}}
}

// PubKey returns the user's public key, or the zero key for an anonymous client.
func (c Config) PubKey() nostr.PubKey {
	if c.Key == nil {
		return c.Issuer
	}
	return c.Key.PubKey()
}

// Sign sets the event's author and ID, and its signature unless that is left to the relay.
func (c Config) Sign(event *nostr.Event) error {
	if c.Key != nil {
		return event.Sign(c.Key)
	}
	if c.Issuer.IsZero() {
		return errors.New("sign event: Config.Key is not set")
	}
	event.PubKey = c.Issuer
	event.ID = event.ComputeID()
	return nil
}

// signAuth signs a NIP-42, NIP-98 or BUD-11 authentication event.
func (c Config) signAuth(kind nostr.Kind, content string, tags nostr.Tags) (*nostr.Event, error) {
	if c.Key == nil {
		return nil, errors.New("sign authentication event: Config.Key is not set")
	}
	event := &nostr.Event{Kind: kind, CreatedAt: time.Now().Unix(), Content: content, Tags: append(tags, c.AuthTags...)}
	if err := event.Sign(c.Key); err != nil {
		return nil, fmt.Errorf("sign authentication event: %w", err)
	}
	return event, nil
}

// AuthEvent returns the NIP-42 response to a challenge. It has a signature, or else the session.
func (c Config) AuthEvent(challenge string) (*nostr.Event, error) {
	if c.Key != nil || c.Issuer.IsZero() {
		return c.signAuth(nostr.KindAuth, "", nostr.Tags{{"relay", c.URL}, {"challenge", challenge}})
	}
	event := &nostr.Event{
		Kind: nostr.KindAuth, CreatedAt: time.Now().Unix(), Tags: nostr.Tags{{api.CredentialTag, c.Token}},
	}
	return event, c.Sign(event)
}

// Event is a verified event received from the relay.
type Event struct {
	*nostr.Event
	// Raw is the event's JSON, exactly as the relay sent it.
	Raw []byte
}

// MarshalJSON returns the event in NIP-01 form.
func (e Event) MarshalJSON() ([]byte, error) { return e.AppendJSON(nil), nil }

// UnmarshalJSON decodes an event and checks its ID and signature.
func (e *Event) UnmarshalJSON(raw []byte) (err error) {
	*e, err = decodeEvent(bytes.Clone(raw))
	return err
}

func decodeEvent(raw []byte) (Event, error) {
	event, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	if err == nil {
		err = event.Verify()
	}
	if err != nil {
		return Event{}, fmt.Errorf("invalid event %.200q: %w", raw, err)
	}
	return Event{Event: event, Raw: raw}, nil
}

// verify decodes an event and checks its ID and signature. Failures go to OnInvalid.
func (c Config) verify(raw []byte) (Event, bool) {
	event, err := decodeEvent(raw)
	if err != nil && c.OnInvalid != nil {
		c.OnInvalid(err)
	}
	return event, err == nil
}
