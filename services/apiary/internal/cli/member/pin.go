package member

import (
	"context"
	"strings"

	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// pinCommands manage a channel's pin list (NIP-29).
type pinCommands struct {
	List   pinListCmd   `cmd:"" help:"List a channel's pinned events."`
	Add    pinAddCmd    `cmd:"" help:"Pin an event at the top of a channel's list."`
	Remove pinRemoveCmd `cmd:"" help:"Unpin an event."`
}

type pinListCmd struct {
	channelFlags `embed:""`
}

func (c *pinListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list pins", func(ctx context.Context, relay *sdk.Client) error {
		pins, err := relay.PinnedMessages(ctx, c.Channel.ID)
		if err != nil {
			return err
		}
		return command.List(env, pins, []any{"EVENT", "AUTHOR", "TEXT"}, func(p sdk.Pinned) []any {
			switch m := p.Message; {
			case m != nil:
				return []any{p.Pin, formatAuthor(*m), formatPreview(*m)}
			case p.Address != "":
				return []any{p.Address, "", ""}
			default:
				return []any{p.Pin, "", "(deleted or not visible)"}
			}
		})
	})
}

type pinFlags struct {
	channelFlags `embed:""`
	Event        pinArg `arg:"" help:"Event ID or its first 8 digits, a note or nevent, or an event address, as KIND:PUBKEY:D or naddr."`
}

// pinArg is an event ID or an address.
type pinArg struct {
	Event   command.EventID
	address string
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *pinArg) UnmarshalText(text []byte) error {
	if tag, err := parseTag("a=" + string(text)); err == nil && strings.Count(tag.Value(), ":") >= 2 {
		a.address = tag.Value()
		return nil
	}
	return a.Event.UnmarshalText(text)
}

func (a *pinArg) pin() sdk.Pin { return sdk.Pin{ID: a.Event.ID, Address: a.address} }

type pinAddCmd struct {
	pinFlags `embed:""`
}

func (c *pinAddCmd) Run(ctx context.Context, env command.Env) error {
	pin := c.Event.pin()
	return c.send(ctx, env, func(ctx context.Context, relay *sdk.Client) (sdk.Receipt, error) {
		return relay.Pin(ctx, c.Channel.ID, pin)
	})
}

type pinRemoveCmd struct {
	pinFlags `embed:""`
}

func (c *pinRemoveCmd) Run(ctx context.Context, env command.Env) error {
	pin := c.Event.pin()
	return c.send(ctx, env, func(ctx context.Context, relay *sdk.Client) (sdk.Receipt, error) {
		return relay.Unpin(ctx, c.Channel.ID, pin)
	})
}
