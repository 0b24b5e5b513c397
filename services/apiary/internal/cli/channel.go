package cli

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// channelCommands manage NIP-29 channels and their members.
type channelCommands struct {
	Create channelCreateCmd `cmd:"" help:"Create a channel and print its ID."`
	Add    channelAddCmd    `cmd:"" help:"Add a member to a channel, or change a member's role."`
	Remove channelRemoveCmd `cmd:"" help:"Remove a member from a channel, effective immediately."`
	Join   channelJoinCmd   `cmd:"" help:"Join an open channel, or a closed one with an invite code."`
	Leave  channelLeaveCmd  `cmd:"" help:"Leave a channel."`
	Delete channelDeleteCmd `cmd:"" help:"Delete a channel and all its messages."`
}

type channelCreateCmd struct {
	sendFlags `embed:""`
	ID        string `arg:"" optional:"" help:"Channel ID, made of letters, digits, - and _. Default: a random ID."`
	Name      string `help:"Display name." env:"-" required:""`
	About     string `help:"Description of the channel." env:"-" placeholder:"TEXT"`
	Private   bool   `help:"Hide the channel from non-members." env:"-"`
}

func (c *channelCreateCmd) Run(ctx context.Context, env command.Env) error {
	tags := nostr.Tags{{"name", c.Name}}
	if c.ID != "" {
		tags = append(tags, nostr.Tag{"h", c.ID})
	}
	if c.About != "" {
		tags = append(tags, nostr.Tag{"about", c.About})
	}
	if c.Private {
		tags = append(tags, nostr.Tag{"private"})
	}
	return c.create(ctx, env, &nostr.Event{Kind: nostr.KindCreateGroup, Tags: tags})
}

// channelFlags are shared by the commands that act on an existing channel.
type channelFlags struct {
	sendFlags `embed:""`
	Channel   string `arg:"" help:"Channel ID."`
}

// executeInChannel is like execute but adds the channel's h tag.
func (f *channelFlags) executeInChannel(
	ctx context.Context, env command.Env, kind nostr.Kind, tags nostr.Tags, format string, args ...any,
) error {
	return f.execute(ctx, env, kind, append(nostr.Tags{{"h", f.Channel}}, tags...), format, args...)
}

type channelAddCmd struct {
	channelFlags `embed:""`
	Pubkey       string `arg:"" help:"Public key, in hex or as npub."`
	Role         string `help:"Channel role: owner, admin, member, guest or bot." enum:"owner,admin,member,guest,bot" default:"member" env:"-"`
}

func (c *channelAddCmd) Run(ctx context.Context, env command.Env) error {
	key, err := command.ParsePubKey(c.Pubkey)
	if err != nil {
		return err
	}
	tags := nostr.Tags{{"p", key.String()}, {"role", c.Role}}
	return c.executeInChannel(ctx, env, nostr.KindPutUser, tags, "added %s to %s as %s", c.Pubkey, c.Channel, c.Role)
}

type channelRemoveCmd struct {
	channelFlags `embed:""`
	Pubkey       string `arg:"" help:"Public key, in hex or as npub."`
}

func (c *channelRemoveCmd) Run(ctx context.Context, env command.Env) error {
	key, err := command.ParsePubKey(c.Pubkey)
	if err != nil {
		return err
	}
	tags := nostr.Tags{{"p", key.String()}}
	return c.executeInChannel(ctx, env, nostr.KindRemoveUser, tags, "removed %s from %s", c.Pubkey, c.Channel)
}

type channelJoinCmd struct {
	channelFlags `embed:""`
	Code         string `help:"Invite code for the channel." env:"-"`
}

func (c *channelJoinCmd) Run(ctx context.Context, env command.Env) error {
	var tags nostr.Tags
	if c.Code != "" {
		tags = nostr.Tags{{"code", c.Code}}
	}
	return c.executeInChannel(ctx, env, nostr.KindJoinRequest, tags, "joined %s", c.Channel)
}

type channelLeaveCmd struct {
	channelFlags `embed:""`
}

func (c *channelLeaveCmd) Run(ctx context.Context, env command.Env) error {
	return c.executeInChannel(ctx, env, nostr.KindLeaveRequest, nil, "left %s", c.Channel)
}

type channelDeleteCmd struct {
	channelFlags `embed:""`
}

func (c *channelDeleteCmd) Run(ctx context.Context, env command.Env) error {
	return c.executeInChannel(ctx, env, nostr.KindDeleteGroup, nil, "deleted %s", c.Channel)
}
