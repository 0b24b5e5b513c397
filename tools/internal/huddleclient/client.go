// Package huddleclient is a client of the huddle audio protocol, for tests. It shares no code with the
// relay's side of the protocol, so it also works against Buzz.
package huddleclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// Config describes a socket.
type Config struct {
	// Relay has the relay's base URL with the scheme ws, and the identity. Only URL, Addr, Key and
	// AuthTags are used.
	Relay client.Config
	// Channel and Parent are the IDs of the backing channel and the parent channel.
	Channel, Parent string
	// Version is the protocol version. 0 omits it, which means 1.
	Version int
	// Header is added to the upgrade request.
	Header http.Header
}

// Peer is an entry in a roster.
type Peer struct {
	PubKey string `json:"pubkey"`
	Index  byte   `json:"peer_index"`
	Epoch  byte   `json:"epoch"`
}

// Audio is the Message.Type of a binary message.
const Audio = "audio"

// Message is a message from the relay.
type Message struct {
	Type string `json:"type"`
	// Peer is the subject of a joined or left message, or the sender of audio. The PubKey of a sender
	// is empty if the roster has no such peer.
	Peer
	Revision  uint64 `json:"revision"`
	Peers     []Peer `json:"peers"`
	Challenge string `json:"challenge"`
	Refusal

	// Frame is the audio as its sender wrote it.
	Frame []byte `json:"-"`
	// Received is when the message was read from the socket.
	Received time.Time `json:"-"`
}

// Refusal holds the fields of an error message.
type Refusal struct {
	Message   string `json:"message"`
	Code      string `json:"code"`
	Current   int    `json:"current_version"`
	Pinned    int    `json:"pinned_version"`
	Requested int    `json:"requested_version"`
}

// RefusedError is returned for an error message.
type RefusedError struct{ Refusal }

// Error returns the relay's message.
func (e *RefusedError) Error() string { return "relay refused: " + e.Message }

// Conn is an audio socket. Only one goroutine may call Authenticate and Next.
type Conn struct {
	// Challenge is the relay's NIP-42 challenge.
	Challenge string
	// Welcome is the first joined message.
	Welcome Message
	// Roster holds the peers by index, as of the messages that Next has returned.
	Roster map[byte]Peer
	// Gaps counts the joined and left messages whose revision did not follow the previous one.
	Gaps int

	cfg      Config
	ws       *websocket.Conn
	cancel   context.CancelFunc
	messages chan Message
	err      error // set before messages is closed
	revision uint64
}

// Dial connects and reads the challenge.
func Dial(ctx context.Context, cfg Config) (*Conn, error) {
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, cmp.Or(cfg.Relay.Addr, addr))
	}}
	defer transport.CloseIdleConnections()
	//nolint:bodyclose // websocket.Dial closes the body
	ws, _, err := websocket.Dial(ctx, cfg.Relay.URL+"/huddle/"+cfg.Channel+"/audio",
		&websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}, HTTPHeader: cfg.Header})
	if err != nil {
		return nil, err
	}
	readCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	c := &Conn{cfg: cfg, ws: ws, cancel: cancel, messages: make(chan Message, 1024), Roster: map[byte]Peer{}}
	go func() {
		defer close(c.messages)
		c.err = c.read(readCtx)
	}()
	first, err := c.expect(ctx, "challenge")
	if err != nil {
		c.Close()
		return nil, err
	}
	c.Challenge = first.Challenge
	return c, nil
}

// Join connects and authenticates. A refusal is a *RefusedError.
func Join(ctx context.Context, cfg Config) (*Conn, error) {
	c, err := Dial(ctx, cfg)
	if err != nil {
		return nil, err
	}
	event, err := cfg.Relay.AuthEvent(c.Challenge)
	if err == nil {
		err = c.Authenticate(ctx, event.AppendJSON(nil))
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Authenticate sends an event as the proof of identity, and waits for the first joined message.
func (c *Conn) Authenticate(ctx context.Context, event json.RawMessage) (err error) {
	request := map[string]any{"type": "auth", "event": event, "parent_channel_id": c.cfg.Parent}
	if c.cfg.Version != 0 {
		request["protocol_version"] = c.cfg.Version
	}
	if err := c.SendJSON(ctx, request); err != nil {
		return err
	}
	c.Welcome, err = c.expect(ctx, "joined")
	return err
}

func (c *Conn) expect(ctx context.Context, typ string) (Message, error) {
	m, err := c.Next(ctx)
	if err == nil && m.Type != typ {
		err = fmt.Errorf("expected %s, got %s", typ, m.Type)
	}
	return m, err
}

func (c *Conn) read(ctx context.Context) error {
	prefix := 1
	if c.cfg.Version >= 3 {
		prefix = 2
	}
	for {
		typ, data, err := c.ws.Read(ctx)
		m := Message{Type: Audio, Received: time.Now()}
		switch {
		case err != nil:
			return err
		case typ == websocket.MessageText:
			if err := json.Unmarshal(data, &m); err != nil {
				return err
			}
		case len(data) <= prefix:
			return errors.New("empty audio frame")
		default:
			m.Index = data[0]
			m.Frame = data[prefix:]
			if prefix == 2 {
				m.Epoch = data[1]
			}
		}
		select {
		case c.messages <- m:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Next returns the next message and applies it to the roster. It returns a *RefusedError for an error
// message, and the cause once the socket has closed.
func (c *Conn) Next(ctx context.Context) (Message, error) {
	var m Message
	var open bool
	select {
	case m, open = <-c.messages:
	case <-ctx.Done():
		return m, ctx.Err()
	}
	switch {
	case !open:
		return m, c.err
	case m.Type == "error":
		return m, &RefusedError{m.Refusal}
	case m.Type == Audio:
		if sender := c.Roster[m.Index]; c.cfg.Version < 3 || sender.Epoch == m.Epoch {
			m.PubKey = sender.PubKey
		}
	case m.Type == "roster", m.Type == "joined" && c.revision == 0:
		clear(c.Roster)
		for _, p := range m.Peers {
			c.Roster[p.Index] = p
		}
		c.revision = m.Revision
	case m.Type == "joined":
		c.advance(m.Revision)
		c.Roster[m.Index] = m.Peer
	case m.Type == "left":
		c.advance(m.Revision)
		delete(c.Roster, m.Index)
	}
	return m, nil
}

func (c *Conn) advance(revision uint64) {
	if revision != c.revision+1 {
		c.Gaps++
	}
	c.revision = revision
}

// Send sends a binary message.
func (c *Conn) Send(ctx context.Context, frame []byte) error {
	return c.ws.Write(ctx, websocket.MessageBinary, frame)
}

// SendJSON sends a text message.
func (c *Conn) SendJSON(ctx context.Context, message any) error {
	text, err := json.Marshal(message)
	if err != nil {
		return err
	}
	return c.ws.Write(ctx, websocket.MessageText, text)
}

// Close drops the connection without a closing handshake, and discards the unread messages.
func (c *Conn) Close() {
	c.cancel()
	_ = c.ws.CloseNow()
	for range c.messages { // waits for the reader
	}
}
