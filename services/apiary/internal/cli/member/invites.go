package member

import (
	"context"
	"fmt"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/command"
)

type invitesCommands struct {
	List   invitesListCmd   `cmd:"" help:"List the invites that can still be used."`
	Revoke invitesRevokeCmd `cmd:"" help:"Revoke an invite. Those who have used it remain members."`
}

type invitesListCmd struct {
	command.RequestFlags `embed:""`
}

func (c *invitesListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list invites", func(ctx context.Context, relay *sdk.Client) error {
		list, err := api.ListInvites.Call(ctx, relay, api.Empty{})
		if err != nil {
			return err
		}
		header := []any{"ID", "ROLE", "USES", "EXPIRES", "CREATED BY"}
		return command.List(env, list.Invites, header, func(i api.Invite) []any {
			uses := strconv.FormatUint(uint64(i.Uses), 10)
			if i.MaxUses > 0 {
				uses += fmt.Sprintf(" of %d", i.MaxUses)
			}
			return []any{i.ID, i.Role, uses, tokenTime(i.ExpiresAt), i.CreatedBy}
		})
	})
}

type invitesRevokeCmd struct {
	command.RequestFlags `embed:""`

	ID string `arg:"" help:"Invite ID, as shown by client invites list."`
}

func (c *invitesRevokeCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "revoke invite", func(ctx context.Context, relay *sdk.Client) error {
		if _, err := api.RevokeInvite.Call(ctx, relay, api.InviteRef{ID: c.ID}); err != nil {
			return err
		}
		return env.Print(command.Fields{"id": c.ID}, "Revoked invite %s.", c.ID)
	})
}
