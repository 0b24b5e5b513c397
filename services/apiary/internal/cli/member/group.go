package member

import (
	"context"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Group are the subcommands of "apiary group".
type Group struct {
	List   groupListCmd   `cmd:"" help:"List the community's groups."`
	Show   groupShowCmd   `cmd:"" help:"Print a group's members and linked channels."`
	Create groupCreateCmd `cmd:"" help:"Create a group."`
	Rename renameCmd      `cmd:"" help:"Change a group's name. Its handle remains."`
	Slack  slackIDCmd     `cmd:"" name:"slack-id" help:"Give a group its ID from Slack, so that <!subteam^ID> in a bot's or webhook's message mentions it."`
	Add    addCmd         `cmd:"" help:"Add members to a group and its linked channels."`
	Remove groupRemoveCmd `cmd:"" help:"Remove members from a group and from the channels that it gave them."`
	Link   linkCmd        `cmd:"" help:"Add a group's present and future members to a channel."`
	Unlink unlinkCmd      `cmd:"" help:"Remove a group from a channel, with the members that it added."`
	Delete groupDeleteCmd `cmd:"" help:"Delete a group and the channel memberships that it gave."`
	SCIM   scimCmd        `cmd:"" name:"scim" help:"Print the SCIM URL, and how many people the identity provider has provisioned."`
}

// groupArg is shared by the commands that name a group.
type groupArg struct {
	command.RequestFlags `embed:""`
	Handle               string `arg:"" help:"Handle of the group, such as design."`
}

func (a *groupArg) handle() string { return strings.TrimPrefix(a.Handle, "@") }

// changeGroup calls an operation, and prints done with the handle in place of its verb.
func changeGroup[In any](
	ctx context.Context, env command.Env, a *groupArg, done string, op api.Operation[In, api.Empty], in In,
) error {
	return a.Do(ctx, env, "change group", func(ctx context.Context, relay *sdk.Client) error {
		if _, err := op.Call(ctx, relay, in); err != nil {
			return err
		}
		return env.Print(command.Fields{"handle": a.handle()}, done, a.handle())
	})
}

func (a *groupArg) update(ctx context.Context, env command.Env, u api.GroupUpdate) error {
	u.Handle = a.handle()
	return changeGroup(ctx, env, a, "Updated @%s.", api.UpdateGroup, u)
}

type groupListCmd struct {
	command.RequestFlags `embed:""`
	Channel              command.Channel `help:"List only the groups that are linked to this channel." env:"-" placeholder:"CHANNEL"`
}

func (c *groupListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list groups", func(ctx context.Context, relay *sdk.Client) error {
		list, err := api.ListGroups.Call(ctx, relay, api.GroupQuery{Channel: c.Channel.ID})
		if err != nil {
			return err
		}
		return command.List(env, list.Groups, []any{"HANDLE", "NAME", "SOURCE", "MEMBERS"}, func(g api.Group) []any {
			return []any{g.Handle, g.Name, g.Source, g.MemberCount}
		})
	})
}

type groupShowCmd struct {
	groupArg `embed:""`
}

func (c *groupShowCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "read group", func(ctx context.Context, relay *sdk.Client) error {
		g, err := api.GetGroup.Call(ctx, relay, api.GroupRef{Handle: c.handle()})
		if err != nil {
			return err
		}
		rows := [][]any{{"name:", g.Name}, {"source:", strings.TrimSpace(string(g.Source) + " " + g.Claim)}}
		if g.SlackID != "" {
			rows = append(rows, []any{"slack id:", g.SlackID})
		}
		label := command.ChannelLabels(ctx, env, relay, g.Channels)
		for _, id := range g.Channels {
			rows = append(rows, []any{"channel:", label(id)})
		}
		for _, key := range g.Members {
			rows = append(rows, []any{"member:", key})
		}
		return env.Table(g, rows)
	})
}

type groupCreateCmd struct {
	groupArg `embed:""`
	Name     string `help:"Name to display. Default: the handle." env:"-"`
	Claim    string `help:"Take the members from the identity provider: everyone whose groups claim has this value." env:"-" placeholder:"VALUE"`
}

func (c *groupCreateCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "create group", func(ctx context.Context, relay *sdk.Client) error {
		g, err := api.CreateGroup.Call(ctx, relay, api.GroupRequest{Handle: c.handle(), Name: c.Name, Claim: c.Claim})
		if err != nil {
			return err
		}
		return env.Print(g, "Created @%s.", g.Handle)
	})
}

type renameCmd struct {
	groupArg `embed:""`
	Name     string `arg:"" help:"New name."`
}

func (c *renameCmd) Run(ctx context.Context, env command.Env) error {
	return c.update(ctx, env, api.GroupUpdate{Name: c.Name})
}

type slackIDCmd struct {
	groupArg `embed:""`
	ID       string `arg:"" help:"Slack's ID of the user group, such as S0614TZR7. An empty string removes it."`
}

func (c *slackIDCmd) Run(ctx context.Context, env command.Env) error {
	return c.update(ctx, env, api.GroupUpdate{SlackID: &c.ID})
}

type addCmd struct {
	groupArg `embed:""`
	User     []command.User `arg:"" help:"Names or public keys, up to 100."`
}

func (c *addCmd) Run(ctx context.Context, env command.Env) error {
	return c.update(ctx, env, api.GroupUpdate{Add: command.UserKeys(c.User)})
}

type groupRemoveCmd addCmd

func (c *groupRemoveCmd) Run(ctx context.Context, env command.Env) error {
	return c.update(ctx, env, api.GroupUpdate{Remove: command.UserKeys(c.User)})
}

type linkCmd struct {
	groupArg `embed:""`
	Channel  command.Channel `arg:"" help:"Channel that you own or administer."`
}

func (c *linkCmd) Run(ctx context.Context, env command.Env) error {
	link := api.GroupLink{Handle: c.handle(), Channel: c.Channel.ID}
	return changeGroup(ctx, env, &c.groupArg, "Linked @%s.", api.LinkGroup, link)
}

type unlinkCmd linkCmd

func (c *unlinkCmd) Run(ctx context.Context, env command.Env) error {
	link := api.GroupLink{Handle: c.handle(), Channel: c.Channel.ID}
	return changeGroup(ctx, env, &c.groupArg, "Unlinked @%s.", api.UnlinkGroup, link)
}

type groupDeleteCmd struct {
	groupArg `embed:""`
}

func (c *groupDeleteCmd) Run(ctx context.Context, env command.Env) error {
	return changeGroup(ctx, env, &c.groupArg, "Deleted @%s.", api.DeleteGroup, api.GroupRef{Handle: c.handle()})
}

type scimCmd struct {
	command.RequestFlags `embed:""`
}

func (c *scimCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "read SCIM status", func(ctx context.Context, relay *sdk.Client) error {
		s, err := api.GetProvisioning.Call(ctx, relay, api.Empty{})
		if err != nil {
			return err
		}
		return env.Table(s, [][]any{
			{"URL:", s.URL},
			{"groups:", s.Groups},
			{"users:", s.Users},
			{"users who have signed in:", s.Matched},
			{"signed in but not provisioned:", s.Unmatched},
		})
	})
}
