package clientcmd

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
		pins, err := relay.PinnedMessages(ctx, c.Channel)
		if err != nil {
			return err
		}
		return command.List(env, pins, []any{"EVENT", "AUTHOR", "TEXT"}, func(p sdk.Pinned) []any {
			switch m := p.Message; {
			case m != nil:
				return []any{p.Pin, formatUser(m.Author, m.AuthorName), abbreviate(m.Text)}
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
	Event        string `arg:"" help:"Event ID, in hex or as note or nevent, or event address, as KIND:PUBKEY:D or naddr."`
}

func (f *pinFlags) pin() (sdk.Pin, error) {
	id, err := command.ParseID(f.Event)
	if err == nil {
		return sdk.Pin{ID: id}, nil
	}
	if tag, tagErr := parseTag("a=" + f.Event); tagErr == nil && strings.Count(tag.Value(), ":") >= 2 {
		return sdk.Pin{Address: tag.Value()}, nil
	}
	return sdk.Pin{}, err
}

type pinAddCmd struct {
	pinFlags `embed:""`
}

func (c *pinAddCmd) Run(ctx context.Context, env command.Env) error {
	pin, err := c.pin()
	if err != nil {
		return err
	}
	return c.send(ctx, env, func(ctx context.Context, relay *sdk.Client) (sdk.Receipt, error) {
		if pin.Address == "" { // the relay would accept a mistyped ID
			if _, err := relay.Event(ctx, pin.ID); err != nil {
				return sdk.Receipt{}, err
			}
		}
		return relay.Pin(ctx, c.Channel, pin)
	})
}

type pinRemoveCmd struct {
	pinFlags `embed:""`
}

func (c *pinRemoveCmd) Run(ctx context.Context, env command.Env) error {
	pin, err := c.pin()
	if err != nil {
		return err
	}
	return c.send(ctx, env, func(ctx context.Context, relay *sdk.Client) (sdk.Receipt, error) {
		return relay.Unpin(ctx, c.Channel, pin)
	})
}
