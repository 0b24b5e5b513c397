package cli

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// dmCommands manage conversations (direct messages). A conversation is a channel with fixed
// membership, and each set of participants has at most one.
type dmCommands struct {
	Open dmOpenCmd `cmd:"" help:"Open a conversation with the given users and print its channel ID."`
	Add  dmAddCmd  `cmd:"" help:"Open a conversation with an existing one's participants plus the given users, and print its channel ID."`
	Hide dmHideCmd `cmd:"" help:"Hide a conversation from your list until it is reopened."`
}

type dmOpenCmd struct {
	sendFlags `embed:""`
	Pubkey    []string `arg:"" help:"Public keys of up to 8 other participants, in hex or as npub."`
}

func (c *dmOpenCmd) Run(ctx context.Context, env command.Env) error {
	others, err := keyTags(c.Pubkey)
	if err != nil {
		return err
	}
	return c.create(ctx, env, &nostr.Event{Kind: nostr.KindOpenConversation, Tags: others})
}

type dmAddCmd struct {
	channelFlags `embed:""`
	Pubkey       []string `arg:"" help:"Public keys of the users to add, in hex or as npub."`
}

func (c *dmAddCmd) Run(ctx context.Context, env command.Env) error {
	more, err := keyTags(c.Pubkey)
	if err != nil {
		return err
	}
	return c.create(ctx, env, &nostr.Event{
		Kind: nostr.KindAddToConversation, Tags: append(nostr.Tags{{"h", c.Channel}}, more...),
	})
}

type dmHideCmd struct {
	channelFlags `embed:""`
}

func (c *dmHideCmd) Run(ctx context.Context, env command.Env) error {
	return c.executeInChannel(ctx, env, nostr.KindHideConversation, nil, "hid conversation %s", c.Channel)
}

// keyTags returns one p tag per public key.
func keyTags(keys []string) (nostr.Tags, error) {
	var tags nostr.Tags
	for _, text := range keys {
		key, err := command.ParsePubKey(text)
		if err != nil {
			return nil, err
		}
		tags = append(tags, nostr.Tag{"p", key.String()})
	}
	return tags, nil
}
