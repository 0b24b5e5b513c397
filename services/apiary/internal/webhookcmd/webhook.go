// Package webhookcmd implements "apiary webhook".
package webhookcmd

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/nostr/webhook"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Commands are the subcommands of "apiary webhook".
type Commands struct {
	Create createCmd `cmd:"" help:"Create a URL for Slack clients, Alertmanager, Grafana or GitHub, and print it."`
	List   listCmd   `cmd:"" help:"List a channel's webhooks."`
	Revoke revokeCmd `cmd:"" help:"Revoke a webhook immediately. Its messages remain."`
}

// channelFlags are shared by the commands that name a channel.
type channelFlags struct {
	command.RequestFlags `embed:""`
	Channel              command.Channel `help:"Channel that you own or administer." required:"" env:"-" placeholder:"CHANNEL"`
}

type createCmd struct {
	channelFlags `embed:""`
	Name         string `arg:"" help:"Name that is shown as the author of the messages."`
}

func (c *createCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "create webhook", func(ctx context.Context, relay *sdk.Client) error {
		created, err := relay.CreateWebhook(ctx, c.Channel.ID, c.Name)
		if err != nil {
			return err
		}
		env.Notef("Created webhook %s. Its URL ends with its secret, and will not be shown again.", created.ID)
		return env.Print(created, "%s", created.URL)
	})
}

type listCmd struct {
	channelFlags `embed:""`
}

func (c *listCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list webhooks", func(ctx context.Context, relay *sdk.Client) error {
		list, err := relay.Webhooks(ctx, c.Channel.ID)
		if err != nil {
			return err
		}
		header := []any{"ID", "NAME", "CREATOR", "STATE", "LAST MESSAGE"}
		return command.List(env, list, header, func(w webhook.Webhook) []any {
			state := "active"
			if w.Paused {
				state = "paused"
			}
			last := "never"
			if w.LastPostedAt != 0 {
				last = time.Unix(w.LastPostedAt, 0).Format(time.DateTime)
			}
			return []any{w.ID, w.Name, w.Creator.String()[:8], state, last}
		})
	})
}

type revokeCmd struct {
	command.RequestFlags `embed:""`
	ID                   uuid.UUID `arg:"" help:"Webhook ID, as shown by webhook list."`
}

func (c *revokeCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "revoke webhook", func(ctx context.Context, relay *sdk.Client) error {
		if err := relay.RevokeWebhook(ctx, c.ID); err != nil {
			return err
		}
		return env.Print(command.Fields{"id": c.ID}, "Revoked webhook %s.", c.ID)
	})
}
