package member

import (
	"cmp"
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// channelCommands manage NIP-29 channels and their members.
type channelCommands struct {
	List    channelListCmd    `cmd:"" help:"List the channels that you can see."`
	Members channelMembersCmd `cmd:"" help:"List the members of a channel."`
	Set     channelSetCmd     `cmd:"" help:"Rename, describe or archive a channel, or make it an announcement channel."`
	Create  channelCreateCmd  `cmd:"" help:"Create a channel and print its ID."`
	Add     channelAddCmd     `cmd:"" help:"Add a member to a channel, or change a member's role."`
	Remove  channelRemoveCmd  `cmd:"" help:"Remove a member from a channel, effective immediately."`
	Join    channelJoinCmd    `cmd:"" help:"Join an open channel, or a closed one with an invite code."`
	Leave   channelLeaveCmd   `cmd:"" help:"Leave a channel."`
	Delete  channelDeleteCmd  `cmd:"" help:"Delete a channel and all its messages. The operator can restore it for 30 days."`
}

type channelCreateCmd struct {
	sendFlags `embed:""`
	Name      string `arg:"" help:"Name of the channel, which no other channel may have."`
	ID        string `help:"Channel ID, made of letters, digits, - and _. Buzz's clients accept only UUIDs. Default: a random UUID." env:"-"`
	About     string `help:"Description of the channel." env:"-" placeholder:"TEXT"`
	Type      string `help:"Channel type: stream, forum or workflow." enum:"stream,forum,workflow" default:"stream" env:"-"`
	Private   bool   `help:"Hide the channel from non-members." env:"-"`
	JoinRole  string `help:"Role of those who join. With guest, they only read and react, as in an announcement channel." enum:"member,guest" default:"member" env:"-"`
}

func (c *channelCreateCmd) Run(ctx context.Context, env command.Env) error {
	opts := sdk.ChannelOptions{
		ID: c.ID, Name: c.Name, About: c.About, Type: c.Type, Private: c.Private, JoinRole: c.JoinRole, UniqueName: true,
	}
	return c.create(ctx, env, sdk.CreateChannel(opts))
}

// channelFlags are shared by the commands that act on an existing channel.
type channelFlags struct {
	sendFlags `embed:""`
	Channel   command.Channel `arg:"" help:"Channel name or ID."`
}

type channelAddCmd struct {
	channelFlags `embed:""`
	User         command.User `arg:"" help:"Name or public key."`
	Role         string       `help:"Channel role: owner, admin, member, bot, or guest, who only reads. Default: the role of those who join." enum:"owner,admin,member,guest,bot," default:"" env:"-"`
}

func (c *channelAddCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "publish", func(ctx context.Context, relay *sdk.Client) error {
		role := c.Role
		if role == "" {
			// If the channel cannot be read, the relay either refuses the command or chooses the role.
			if ch, err := relay.Channel(ctx, c.Channel.ID); err == nil && ch.JoinRole == "" {
				role = "member"
			}
		}
		receipt, err := relay.Publish(ctx, sdk.AddMember(c.Channel.ID, c.User.Key, role))
		switch {
		case err != nil:
			return err
		case role == "":
			return env.Print(receipt, "added %s to %s", c.User.Text, c.Channel.Text)
		}
		return env.Print(receipt, "added %s to %s as %s", c.User.Text, c.Channel.Text, role)
	})
}

type channelRemoveCmd struct {
	channelFlags `embed:""`
	User         command.User `arg:"" help:"Name or public key."`
}

func (c *channelRemoveCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "publish", func(ctx context.Context, relay *sdk.Client) error {
		receipt, err := relay.Publish(ctx, sdk.RemoveMember(c.Channel.ID, c.User.Key))
		if err != nil {
			return err
		}
		var response struct {
			Agents []string `json:"remaining_agents"`
		}
		receipt.Response(&response)
		for _, agent := range response.Agents {
			env.Notef("the user's agent %s is still a member, because someone else added it", agent)
		}
		return env.Print(receipt, "removed %s from %s", c.User.Text, c.Channel.Text)
	})
}

type channelJoinCmd struct {
	channelFlags `embed:""`
	Code         string `help:"Invite code for the channel, which must then be given by its ID." env:"-"`
}

func (c *channelJoinCmd) Run(ctx context.Context, env command.Env) error {
	channel := c.Channel.ID
	if c.Code != "" {
		channel = c.Channel.Text // a channel named like the hidden one's ID must not receive the code
	}
	return c.execute(ctx, env, sdk.JoinChannel(channel, c.Code), "joined %s", c.Channel.Text)
}

type channelLeaveCmd struct {
	channelFlags `embed:""`
}

func (c *channelLeaveCmd) Run(ctx context.Context, env command.Env) error {
	return c.execute(ctx, env, sdk.LeaveChannel(c.Channel.ID), "left %s", c.Channel.Text)
}

type channelDeleteCmd struct {
	channelFlags `embed:""`
}

func (c *channelDeleteCmd) Run(ctx context.Context, env command.Env) error {
	return c.execute(ctx, env, sdk.DeleteChannel(c.Channel.ID), "deleted %s", c.Channel.Text)
}

type channelListCmd struct {
	command.RequestFlags `embed:""`
	Joined               bool `help:"List only the channels that you have joined." env:"-"`
}

func (c *channelListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list channels", func(ctx context.Context, relay *sdk.Client) error {
		channels, err := relay.Channels(ctx)
		if err != nil {
			return err
		}
		if c.Joined {
			joined := map[string]bool{}
			for ch, err := range relay.ListChannels(ctx, api.ChannelQuery{Joined: true}) {
				if err != nil {
					return err
				}
				joined[ch.ID] = true
			}
			channels = slices.DeleteFunc(channels, func(ch sdk.Channel) bool { return !joined[ch.ID] })
		}
		header := []any{"ID", "NAME", "TYPE", "PRIVATE", "ARCHIVED", "JOIN ROLE", "TOPIC"}
		return command.List(env, slices.DeleteFunc(channels, sdk.Channel.IsDM), header, func(ch sdk.Channel) []any {
			joinRole := cmp.Or(ch.JoinRole, "member")
			return []any{ch.ID, ch.Name, ch.Type, ch.Private, ch.Archived, joinRole, cmp.Or(ch.Topic, ch.About)}
		})
	})
}

type channelMembersCmd struct {
	channelFlags `embed:""`
	Search       string `help:"List only the members with a word in their name that starts with this text." env:"-" placeholder:"TEXT"`
}

func (c *channelMembersCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list members", func(ctx context.Context, relay *sdk.Client) error {
		q := api.ChannelMemberQuery{Channel: c.Channel.ID}
		q.Search = c.Search
		members := []api.User{}
		for m, err := range relay.ListChannelMembers(ctx, q) {
			if err != nil {
				return err
			}
			members = append(members, m)
		}
		members, err := relay.Labeled(ctx, members)
		if err != nil {
			return err
		}
		return command.List(env, members, []any{"PUBKEY", "ROLE", "NAME"}, func(m api.User) []any {
			if m.Deactivated {
				m.Role += " (deactivated)"
			}
			return []any{m.PubKey, m.Role, m.Name}
		})
	})
}

type channelSetCmd struct {
	channelFlags `embed:""`
	Name         *string `help:"Display name." env:"-"`
	About        *string `help:"Description of the channel." env:"-"`
	Topic        *string `help:"Current topic." env:"-"`
	Purpose      *string `help:"Purpose of the channel." env:"-"`
	Archived     *bool   `help:"Archive the channel, or restore it with --archived=false." env:"-"`
	JoinRole     *string `help:"Role of those who join from now on. With guest, they only read and react, as in an announcement channel." enum:"member,guest" env:"-"`
	MakeReaders  bool    `help:"Give the role guest to those who have the role member, except you and the community's bots." env:"-"`
}

func (c *channelSetCmd) Run(ctx context.Context, env command.Env) error {
	update := sdk.ChannelUpdate{
		Name: c.Name, About: c.About, Topic: c.Topic, Purpose: c.Purpose, Archived: c.Archived, JoinRole: c.JoinRole,
	}
	edits := update != sdk.ChannelUpdate{}
	if !edits && !c.MakeReaders {
		return command.Usagef(
			"nothing to change; specify --name, --about, --topic, --purpose, --archived, --join-role or --make-readers")
	}
	update.UniqueName = c.Name != nil
	return c.Do(ctx, env, "publish", func(ctx context.Context, relay *sdk.Client) (err error) {
		var result any = command.Fields{"channel": c.Channel.ID}
		if edits {
			if result, err = relay.Publish(ctx, sdk.UpdateChannel(c.Channel.ID, update)); err != nil {
				return err
			}
		}
		if err := c.offerReaders(ctx, env, relay); err != nil {
			return err
		}
		return env.Print(result, "updated %s", c.Channel.Text)
	})
}

// offerReaders carries out --make-readers, or suggests it if the channel has become an announcement channel.
func (c *channelSetCmd) offerReaders(ctx context.Context, env command.Env, relay *sdk.Client) error {
	if !c.MakeReaders && (c.JoinRole == nil || *c.JoinRole != "guest") {
		return nil
	}
	posters, err := relay.Posters(ctx, c.Channel.ID)
	switch {
	case err != nil, len(posters) == 0:
		return err
	case !c.MakeReaders:
		env.Notef("members who can still post: %d; to make them readers, add --make-readers", len(posters))
		return nil
	}
	if err := relay.MakeReaders(ctx, c.Channel.ID, posters...); err != nil {
		return err
	}
	env.Notef("members who became readers: %d", len(posters))
	return nil
}

type canvasCommands struct {
	Get canvasGetCmd `cmd:"" help:"Print a channel's canvas."`
	Set canvasSetCmd `cmd:"" help:"Replace a channel's canvas."`
}

type canvasGetCmd struct {
	channelFlags `embed:""`
}

func (c *canvasGetCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "read canvas", func(ctx context.Context, relay *sdk.Client) error {
		canvas, err := relay.Canvas(ctx, c.Channel.ID)
		if err != nil {
			return err
		}
		return env.Print(canvas, "%s", printableLines(canvas.Text, ""))
	})
}

type canvasSetCmd struct {
	channelFlags `embed:""`
	Text         string `arg:"" help:"Markdown text, or - to read standard input."`
	Revision     string `help:"Fail unless this is the current revision, as canvas get --json prints it." placeholder:"ID"`
}

func (c *canvasSetCmd) Run(ctx context.Context, env command.Env) error {
	text, err := env.ReadText(c.Text)
	if err != nil {
		return err
	}
	return c.send(ctx, env, func(ctx context.Context, relay *sdk.Client) (sdk.Receipt, error) {
		canvas, err := relay.Canvas(ctx, c.Channel.ID)
		if err != nil {
			return sdk.Receipt{}, err
		}
		canvas.Revision = cmp.Or(c.Revision, canvas.Revision)
		return relay.Publish(ctx, canvas.Edit(text))
	})
}
