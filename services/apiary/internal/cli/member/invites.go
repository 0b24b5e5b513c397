package member

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type invitesCommands struct {
	List   invitesListCmd   `cmd:"" help:"List the invites that can still be used."`
	Revoke invitesRevokeCmd `cmd:"" help:"Revoke an invite. Those who have used it remain members."`
}

type invitesListCmd struct {
	command.RequestFlags `embed:""`

	Channel command.Channel `help:"List this channel's invite codes instead." env:"-" placeholder:"CHANNEL"`
}

func (c *invitesListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list invites", func(ctx context.Context, relay *sdk.Client) error {
		if c.Channel.Text != "" {
			return c.listForChannel(ctx, env, relay)
		}
		list, err := api.ListInvites.Call(ctx, relay, api.Empty{})
		if err != nil {
			return err
		}
		header := []any{"ID", "ROLE", "USES", "EXPIRES", "CREATED BY", "CHANNELS"}
		return command.List(env, list.Invites, header, func(i api.Invite) []any {
			uses := strconv.FormatUint(uint64(i.Uses), 10)
			if i.MaxUses != nil {
				uses += fmt.Sprintf(" of %d", *i.MaxUses)
			}
			return []any{i.ID, i.Role, uses, tokenTime(i.ExpiresAt), i.CreatedBy, strings.Join(i.Channels, ",")}
		})
	})
}

func (c *invitesListCmd) listForChannel(ctx context.Context, env command.Env, relay *sdk.Client) error {
	list, err := api.ListChannelInvites.Call(ctx, relay, api.ChannelInviteQuery{Channel: c.Channel.ID})
	if err != nil {
		return err
	}
	return command.List(env, list.Invites, []any{"ID", "EXPIRES", "CREATED BY"}, func(i api.ChannelInvite) []any {
		return []any{i.ID, tokenTime(i.ExpiresAt), i.CreatedBy}
	})
}

type invitesRevokeCmd struct {
	command.RequestFlags `embed:""`

	ID      string          `arg:"" help:"Invite ID, as shown by client invites list."`
	Channel command.Channel `help:"The channel, if the invite is for one." env:"-" placeholder:"CHANNEL"`
}

func (c *invitesRevokeCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "revoke invite", func(ctx context.Context, relay *sdk.Client) error {
		var err error
		if c.Channel.Text != "" {
			_, err = api.RevokeChannelInvite.Call(ctx, relay, api.ChannelInviteRef{Channel: c.Channel.ID, ID: c.ID})
		} else {
			_, err = api.RevokeInvite.Call(ctx, relay, api.InviteRef{ID: c.ID})
		}
		if err != nil {
			return err
		}
		return env.Print(command.Fields{"id": c.ID}, "Revoked invite %s.", c.ID)
	})
}
