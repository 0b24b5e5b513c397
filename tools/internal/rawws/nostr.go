package rawws

import (
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// ReadRelayFrame decodes the next message as a Nostr frame, which is valid until the next read.
func (c *Conn) ReadRelayFrame() (wire.RelayFrame, error) {
	payload, err := c.Next()
	if err != nil {
		return wire.RelayFrame{}, err
	}
	return wire.DecodeRelay(payload)
}

// ReadOK reads a frame and returns an error unless it is a positive OK.
func (c *Conn) ReadOK() error {
	frame, err := c.ReadRelayFrame()
	if err == nil && !frame.OK {
		err = fmt.Errorf("rejected with %s %q", frame.Label, frame.Message)
	}
	return err
}

// WriteAuth sends the NIP-42 response to a challenge.
func (c *Conn) WriteAuth(key *nostr.SecretKey, challenge string) error {
	tags := nostr.Tags{{"relay", c.url}, {"challenge", challenge}}
	event := nostr.Event{Kind: nostr.KindAuth, CreatedAt: time.Now().Unix(), Tags: tags}
	if err := event.Sign(key); err != nil {
		return err
	}
	return c.WriteText(wire.AppendClientAuth(nil, event.AppendJSON(nil)))
}

// Authenticate performs the NIP-42 exchange for each key on a new connection.
func (c *Conn) Authenticate(keys ...*nostr.SecretKey) error {
	frame, err := c.ReadRelayFrame()
	if err != nil {
		return err
	}
	challenge := strings.Clone(frame.Message)
	for _, key := range keys {
		if err := c.WriteAuth(key, challenge); err != nil {
			return err
		}
		if err := c.ReadOK(); err != nil {
			return err
		}
	}
	return nil
}

// CreateChannel creates a public NIP-29 channel.
func (c *Conn) CreateChannel(key *nostr.SecretKey, id string) error {
	event := nostr.Event{
		Kind: nostr.KindCreateGroup, CreatedAt: time.Now().Unix(), Tags: nostr.Tags{{"h", id}, {"name", id}, {"public"}},
	}
	if err := event.Sign(key); err != nil {
		return err
	}
	if err := c.WriteText(wire.AppendClientEvent(nil, event.AppendJSON(nil))); err != nil {
		return err
	}
	return c.ReadOK()
}
