package sdk

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Pin is an entry of a channel's pin list (NIP-29). Exactly one field is set.
type Pin struct {
	ID nostr.ID `json:"id,omitzero"`
	// Address is the "kind:pubkey:d" address of an addressable event.
	Address string `json:"address,omitempty"`
}

func (p Pin) tag() nostr.Tag {
	if p.Address != "" {
		return nostr.Tag{"a", p.Address}
	}
	return nostr.Tag{"e", p.ID.String()}
}

// String returns the ID in hex, or the address.
func (p Pin) String() string { return p.tag().Value() }

// SetPins builds a command that replaces a channel's pin list with up to 250 pins, in display order.
// It requires a channel owner or admin, or a participant of a conversation.
func SetPins(channel string, pins ...Pin) *nostr.Event {
	event := newCommand(nostr.KindUpdatePinList, "h", channel)
	event.Tags = append(event.Tags, convert(pins, Pin.tag)...)
	return event
}

// Pins returns a channel's pin list in display order, or ErrNotFound. It can refer to missing events.
func (c *Client) Pins(ctx context.Context, channel string) ([]Pin, error) {
	list, found, err := c.latest(ctx, Tagged('d', []string{channel}, nostr.KindChannelPins))
	if !found {
		if err == nil {
			_, err = c.Channel(ctx, channel)
		}
		return nil, err
	}
	var pins []Pin
	for _, tag := range list.Tags {
		switch id, err := nostr.ParseID(tag.Value()); {
		case tag.Key() == "e" && err == nil:
			pins = append(pins, Pin{ID: id})
		case tag.Key() == "a":
			pins = append(pins, Pin{Address: tag.Value()})
		}
	}
	return pins, nil
}

// Pin puts pin first in a channel's pin list. Any member who posts can pin a message. Other events and
// addresses go through [SetPins], which can undo a concurrent change.
func (c *Client) Pin(ctx context.Context, channel string, pin Pin) (Receipt, error) {
	if pin.Address == "" {
		event, err := c.Event(ctx, pin.ID)
		if err != nil {
			return Receipt{}, err
		}
		if kind.IsMessage(event.Kind) {
			return c.Publish(ctx, newCommand(nostr.KindPinMessage, "h", channel, "e", pin.ID.String()))
		}
	}
	pins, err := c.Pins(ctx, channel)
	if err != nil {
		return Receipt{}, err
	}
	return c.Publish(ctx, SetPins(channel, append([]Pin{pin}, without(pins, pin)...)...))
}

// Unpin removes pin from a channel's pin list, or returns ErrNotFound.
func (c *Client) Unpin(ctx context.Context, channel string, pin Pin) (Receipt, error) {
	pins, err := c.Pins(ctx, channel)
	if err != nil {
		return Receipt{}, err
	}
	if !slices.Contains(pins, pin) {
		return Receipt{}, c.notFound("pin", pin)
	}
	if pin.Address == "" {
		return c.Publish(ctx, newCommand(nostr.KindUnpinMessage, "h", channel, "e", pin.ID.String()))
	}
	return c.Publish(ctx, SetPins(channel, without(pins, pin)...))
}

func without(pins []Pin, pin Pin) []Pin {
	return slices.DeleteFunc(pins, func(p Pin) bool { return p == pin })
}

// Pinned is a pin with the message that it refers to.
type Pinned struct {
	Pin
	// Message is nil for an address, and for an event that was deleted or that the user cannot read.
	Message *Message `json:"message,omitempty"`
}

// PinnedMessages is like Pins but also reads the pinned messages.
func (c *Client) PinnedMessages(ctx context.Context, channel string) ([]Pinned, error) {
	pins, err := c.Pins(ctx, channel)
	if err != nil || len(pins) == 0 {
		return []Pinned{}, err
	}
	byID, err := c.messagesByID(ctx, convert(pins, func(p Pin) nostr.ID { return p.ID }))
	if err != nil {
		return nil, err
	}
	return convert(pins, func(p Pin) Pinned { return Pinned{p, byID[p.ID]} }), nil
}
