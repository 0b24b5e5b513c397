package member

import (
	"context"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Webhook are the subcommands of "apiary webhook".
type Webhook struct {
	Create webhookCreateCmd `cmd:"" help:"Create a URL for Slack clients, Alertmanager, Grafana or GitHub, and print it."`
	List   webhookListCmd   `cmd:"" help:"List a channel's webhooks, or all of the community's."`
	Move   webhookMoveCmd   `cmd:"" help:"Move a webhook to a bot, and resume it if it has stopped. Its URL stays."`
	Rotate webhookRotateCmd `cmd:"" help:"Replace a webhook's secret, and print its new URL. Its threads continue."`
	Revoke webhookRevokeCmd `cmd:"" help:"Revoke a webhook immediately. Its messages remain."`
}

type webhookCreateCmd struct {
	command.RequestFlags `embed:""`
	Channel              command.Channel `help:"Channel that you own or administer." required:"" env:"-" placeholder:"CHANNEL"`
	Name                 string          `arg:"" help:"Name that is shown as the author of the messages."`
}

func (c *webhookCreateCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "create webhook", func(ctx context.Context, relay *sdk.Client) error {
		created, err := api.CreateWebhook.Call(ctx, relay, api.WebhookRequest{Channel: c.Channel.ID, Name: c.Name})
		if err != nil {
			return err
		}
		env.Notef("Created webhook %s. Its URL ends with its secret, and will not be shown again.", created.ID)
		return env.Print(created, "%s", created.URL)
	})
}

type webhookListCmd struct {
	command.RequestFlags `embed:""`
	Channel              command.Channel `help:"Channel that you own or administer. Without it, an admin of the community gets all webhooks." env:"-" placeholder:"CHANNEL"`
}

func (c *webhookListCmd) fetch(ctx context.Context, relay *sdk.Client) ([]api.Webhook, error) {
	webhooks := []api.Webhook{}
	query := api.WebhookQuery{Channel: c.Channel.ID}
	for {
		page, err := api.ListWebhooks.Call(ctx, relay, query)
		webhooks = append(webhooks, page.Webhooks...)
		if err != nil || page.Next == uuid.Nil() {
			return webhooks, err
		}
		query.After = page.Next
	}
}

func (c *webhookListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list webhooks", func(ctx context.Context, relay *sdk.Client) error {
		webhooks, err := c.fetch(ctx, relay)
		if err != nil {
			return err
		}
		header := []any{"ID", "NAME", "CREATOR", "STATE", "LAST MESSAGE", "LAST PROBLEM", "CHANNEL", "ISSUED BY"}
		return command.List(env, webhooks, header, func(w api.Webhook) []any {
			issuer := "-"
			if !w.IssuedBy.IsZero() {
				issuer = w.IssuedBy.String()[:8]
			}
			if w.Hidden {
				return []any{w.ID, "-", w.Creator.String()[:8], "-", "-", "-", "(private)", issuer}
			}
			state := "active"
			if w.Paused {
				state = "paused"
			}
			last := "never"
			if w.LastPostedAt != 0 {
				last = time.Unix(w.LastPostedAt, 0).Format(time.DateTime)
			}
			problem := "none"
			if w.LastProblemAt != 0 {
				problem = time.Unix(w.LastProblemAt, 0).Format(time.DateTime) + " " + w.LastProblem
			}
			return []any{w.ID, w.Name, w.Creator.String()[:8], state, last, problem, w.ChannelName, issuer}
		})
	})
}

type webhookRevokeCmd struct {
	command.RequestFlags `embed:""`
	ID                   uuid.UUID `arg:"" help:"Webhook ID, as shown by webhook list."`
}

func (c *webhookRevokeCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "revoke webhook", func(ctx context.Context, relay *sdk.Client) error {
		if _, err := api.RevokeWebhook.Call(ctx, relay, api.WebhookRef{ID: c.ID}); err != nil {
			return err
		}
		return env.Print(command.Fields{"id": c.ID}, "Revoked webhook %s.", c.ID)
	})
}
