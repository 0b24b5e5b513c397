package rawws

import (
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/internal/sim"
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
	event := sim.NewEvent(key, nostr.KindAuth, "", nostr.Tag{"relay", c.url}, nostr.Tag{"challenge", challenge})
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
	event := sim.NewEvent(key, nostr.KindCreateChannel, "", nostr.Tag{"h", id}, nostr.Tag{"name", id}, nostr.Tag{"public"})
	if err := c.WriteText(wire.AppendClientEvent(nil, event.AppendJSON(nil))); err != nil {
		return err
	}
	return c.ReadOK()
}
