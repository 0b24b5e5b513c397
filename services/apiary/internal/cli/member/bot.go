package member

import (
	"context"
	"fmt"
	"strings"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Bot are the subcommands of "apiary bot".
type Bot struct {
	Create botCreateCmd `cmd:"" help:"Create a bot and print its public key."`
	List   botListCmd   `cmd:"" help:"List the community's bots. Owners and admins also see their channels."`
	Add    botAddCmd    `cmd:"" help:"Add a bot to a channel. Every token of the bot can then post there, and none can read."`
	Delete botDeleteCmd `cmd:"" help:"Delete a bot and its tokens. Its messages remain, and its webhooks and workflows stop."`
	Token  botTokenCmd  `cmd:"" help:"Manage a bot's tokens."`
}

type botTokenCmd struct {
	Create botTokenCreateCmd `cmd:"" help:"Create a token and print its secret."`
	List   botTokenListCmd   `cmd:"" help:"List a bot's tokens."`
	Revoke botTokenRevokeCmd `cmd:"" help:"Revoke a token immediately."`
	Keep   botTokenKeepCmd   `cmd:"" help:"Resume a token that was suspended because the session that created it was revoked."`
}

// botArg is embedded by the commands that operate on one bot.
type botArg struct {
	command.RequestFlags `embed:""`
	Bot                  string `arg:"" help:"Name or public key of the bot."`
}

// withBot is like Do, and first finds the bot.
func (c *botArg) withBot(
	ctx context.Context, env command.Env, what string, fn func(context.Context, *sdk.Client, api.Bot) error,
) error {
	return c.Do(ctx, env, what, func(ctx context.Context, relay *sdk.Client) error {
		bot, err := relay.Bot(ctx, c.Bot)
		if err != nil {
			return err
		}
		return fn(ctx, relay, bot)
	})
}

type botCreateCmd struct {
	command.RequestFlags `embed:""`
	Name                 string `arg:"" help:"Name that is shown as the author of the bot's messages."`
}

func (c *botCreateCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "create bot", func(ctx context.Context, relay *sdk.Client) error {
		bot, err := api.CreateBot.Call(ctx, relay, api.BotRequest{Name: c.Name})
		if err != nil {
			return err
		}
		return env.Print(bot, "%s", bot.PubKey)
	})
}

type botListCmd struct {
	command.RequestFlags `embed:""`
}

func (c *botListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list bots", func(ctx context.Context, relay *sdk.Client) error {
		list, err := api.ListBots.Call(ctx, relay, api.Empty{})
		if err != nil {
			return err
		}
		return command.List(env, list.Bots, []any{"NAME", "PUBLIC KEY", "CHANNELS"}, func(b api.Bot) []any {
			var channels []string
			for _, ch := range b.Channels {
				channels = append(channels, "#"+ch.Name)
			}
			if b.HiddenChannels > 0 {
				channels = append(channels, fmt.Sprintf("%d private", b.HiddenChannels))
			}
			return []any{b.Name, b.PubKey, strings.Join(channels, ", ")}
		})
	})
}

type botAddCmd struct {
	botArg  `embed:""`
	Channel command.Channel `help:"Channel to add the bot to." required:"" env:"-" placeholder:"CHANNEL"`
}

func (c *botAddCmd) Run(ctx context.Context, env command.Env) error {
	return c.withBot(ctx, env, "add bot", func(ctx context.Context, relay *sdk.Client, bot api.Bot) error {
		if _, err := relay.Publish(ctx, sdk.AddMember(c.Channel.ID, bot.PubKey, "")); err != nil {
			return err
		}
		return env.Print(command.Fields{"bot": bot.PubKey, "channel": c.Channel.ID}, "Added %s.", bot.Name)
	})
}

type botDeleteCmd struct {
	botArg `embed:""`
}

func (c *botDeleteCmd) Run(ctx context.Context, env command.Env) error {
	return c.withBot(ctx, env, "delete bot", func(ctx context.Context, relay *sdk.Client, bot api.Bot) error {
		if _, err := api.DeleteBot.Call(ctx, relay, api.BotRef{Bot: bot.PubKey}); err != nil {
			return err
		}
		return env.Print(command.Fields{"bot": bot.PubKey}, "Deleted %s.", bot.Name)
	})
}

type botTokenCreateCmd struct {
	botArg  `embed:""`
	Name    string            `arg:"" help:"Purpose of the token."`
	Scope   []string          `help:"Scopes to grant besides posting in the bot's channels: chat:write.public, channels:write or users:lookup." env:"-"`
	Expires *command.Duration `help:"Lifetime of the token. By default, it does not expire." env:"-"`
}

func (c *botTokenCreateCmd) Run(ctx context.Context, env command.Env) error {
	request := api.BotTokenRequest{Name: c.Name, Scopes: c.Scope}
	if c.Expires != nil {
		request.TTLSeconds = max(int64(time.Duration(*c.Expires)/time.Second), 1)
	}
	if err := request.Validate(); err != nil {
		return command.WithCode(command.Usage, err)
	}
	return c.withBot(ctx, env, "create token", func(ctx context.Context, relay *sdk.Client, bot api.Bot) error {
		request.Bot = bot.PubKey
		token, err := api.CreateBotToken.Call(ctx, relay, request)
		if err != nil {
			return err
		}
		env.Notef("Created token %s. Its secret will not be shown again.", token.ID)
		return env.Print(token, "%s", token.Secret)
	})
}

type botTokenListCmd struct {
	botArg `embed:""`
}

func (c *botTokenListCmd) Run(ctx context.Context, env command.Env) error {
	return c.withBot(ctx, env, "list tokens", func(_ context.Context, _ *sdk.Client, bot api.Bot) error {
		header := []any{"ID", "NAME", "SCOPES", "STATE", "EXPIRES", "LAST USED", "LAST PROBLEM"}
		return command.List(env, bot.Tokens, header, func(t api.BotToken) []any {
			state := "active"
			switch {
			case t.Suspended:
				state = "suspended"
			case t.IssuerLeft:
				state = "issuer left"
			}
			problem := ""
			if t.LastProblem != "" {
				problem = tokenTime(t.LastProblemAt) + " " + t.LastProblem
			}
			return []any{
				t.ID, t.Name, strings.Join(t.Scopes, ","), state, tokenTime(t.ExpiresAt), tokenTime(t.LastUsedAt), problem,
			}
		})
	})
}

type botTokenRevokeCmd struct {
	command.RequestFlags `embed:""`
	ID                   string `arg:"" help:"Token ID, as shown by bot token list."`
}

func (c *botTokenRevokeCmd) Run(ctx context.Context, env command.Env) error {
	if strings.HasPrefix(c.ID, api.TokenPrefix) {
		return command.Usagef(`pass the token's ID, not its secret; run "apiary bot token list" to find it`)
	}
	return c.Do(ctx, env, "revoke token", func(ctx context.Context, relay *sdk.Client) error {
		if _, err := api.RevokeToken.Call(ctx, relay, api.TokenRef{ID: c.ID}); err != nil {
			return err
		}
		return env.Print(command.Fields{"id": c.ID}, "Revoked token %s.", c.ID)
	})
}

type botTokenKeepCmd struct {
	botArg `embed:""`
	ID     string `arg:"" help:"Token ID, as shown by bot token list."`
}

func (c *botTokenKeepCmd) Run(ctx context.Context, env command.Env) error {
	return c.withBot(ctx, env, "keep token", func(ctx context.Context, relay *sdk.Client, bot api.Bot) error {
		ref := api.BotTokenRef{BotRef: api.BotRef{Bot: bot.PubKey}, ID: c.ID}
		if _, err := api.KeepBotToken.Call(ctx, relay, ref); err != nil {
			return err
		}
		return env.Print(command.Fields{"id": c.ID}, "Kept token %s.", c.ID)
	})
}

// moveArgs is embedded by the commands that move a webhook or a workflow to a bot.
type moveArgs struct {
	ID     uuid.UUID `arg:"" help:"ID, as shown by the list command."`
	botArg `embed:""`
}

type webhookMoveCmd struct {
	moveArgs `embed:""`
}

func (c *webhookMoveCmd) Run(ctx context.Context, env command.Env) error {
	return c.withBot(ctx, env, "move webhook", func(ctx context.Context, relay *sdk.Client, bot api.Bot) error {
		if _, err := api.MoveWebhook.Call(ctx, relay, api.WebhookMove{ID: c.ID, Bot: bot.PubKey}); err != nil {
			return err
		}
		return env.Print(command.Fields{"id": c.ID, "bot": bot.PubKey}, "Moved webhook %s to %s.", c.ID, bot.Name)
	})
}

type workflowMoveCmd struct {
	moveArgs `embed:""`
}

func (c *workflowMoveCmd) Run(ctx context.Context, env command.Env) error {
	return c.withBot(ctx, env, "move workflow", func(ctx context.Context, relay *sdk.Client, bot api.Bot) error {
		moved, err := api.MoveWorkflow.Call(ctx, relay, api.WorkflowMove{ID: c.ID, Bot: bot.PubKey})
		if err != nil {
			return err
		}
		if moved.Warning != "" {
			env.Notef("%s", moved.Warning)
		}
		out := command.Fields{"id": c.ID, "bot": bot.PubKey}
		if moved.SigningSecret == "" {
			return env.Print(out, "Moved workflow %s to %s.", c.ID, bot.Name)
		}
		out["signing_secret"] = moved.SigningSecret
		return env.Print(out, "Moved workflow %s to %s.\nsigning_secret  %s  (shown only once)",
			c.ID, bot.Name, moved.SigningSecret)
	})
}

type webhookRotateCmd struct {
	command.RequestFlags `embed:""`
	ID                   uuid.UUID `arg:"" help:"Webhook ID, as shown by webhook list."`
}

func (c *webhookRotateCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "rotate webhook", func(ctx context.Context, relay *sdk.Client) error {
		rotated, err := api.RotateWebhook.Call(ctx, relay, api.WebhookRef{ID: c.ID})
		if err != nil {
			return err
		}
		env.Notef("The old URL has stopped working. The new one ends with its secret, and will not be shown again.")
		return env.Print(rotated, "%s", rotated.URL)
	})
}
