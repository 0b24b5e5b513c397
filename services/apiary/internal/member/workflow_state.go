package member

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/workflows"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// printState prints the state that call returns.
func (a *workflowArg) printState(
	ctx context.Context, env command.Env, op string, call func(context.Context, workflows.Client) (api.WorkflowState, error),
) error {
	return a.do(ctx, env, op, func(ctx context.Context, api workflows.Client) error {
		state, err := call(ctx, api)
		if err != nil {
			return err
		}
		rows := [][]any{{"disabled by an admin", state.Suspended}}
		for _, secret := range state.Secrets {
			rows = append(rows, []any{"secret " + secret.Name, secret.Origin})
		}
		return env.Table(state, rows)
	})
}

type workflowStateCmd struct {
	workflowArg `embed:""`
}

func (c *workflowStateCmd) Run(ctx context.Context, env command.Env) error {
	return c.printState(ctx, env, "read state", func(ctx context.Context, api workflows.Client) (api.WorkflowState, error) {
		return api.State(ctx, c.Workflow)
	})
}

type workflowDisableCmd struct {
	workflowArg `embed:""`
}

func (c *workflowDisableCmd) Run(ctx context.Context, env command.Env) error {
	return c.printState(ctx, env, "disable", func(ctx context.Context, api workflows.Client) (api.WorkflowState, error) {
		return api.SetSuspended(ctx, c.Workflow, true)
	})
}

type workflowEnableCmd struct {
	workflowArg `embed:""`
}

func (c *workflowEnableCmd) Run(ctx context.Context, env command.Env) error {
	return c.printState(ctx, env, "enable", func(ctx context.Context, api workflows.Client) (api.WorkflowState, error) {
		return api.SetSuspended(ctx, c.Workflow, false)
	})
}

type secretCommands struct {
	Set    secretSetCmd    `cmd:"" help:"Create or replace a secret with the value on standard input."`
	Delete secretDeleteCmd `cmd:"" help:"Delete a secret."`
}

// secretArgs are shared by the commands that operate on one secret.
type secretArgs struct {
	workflowArg `embed:""`
	Name        string `arg:"" help:"Name of the secret, as in {{secrets.NAME}}."`
}

type secretSetCmd struct {
	secretArgs `embed:""`
	Origin     string `help:"The only origin to which the secret is sent, such as https://api.example.com." required:"" env:"-" placeholder:"URL"`
}

// Run accepts the value only on standard input, because other users can see a process's arguments.
func (c *secretSetCmd) Run(ctx context.Context, env command.Env) error {
	value, err := env.ReadText("-")
	if err != nil {
		return err
	}
	return c.printState(ctx, env, "set secret", func(ctx context.Context, api workflows.Client) (api.WorkflowState, error) {
		return api.SetSecret(ctx, c.Workflow, c.Name, api.SecretValue{Origin: c.Origin, Value: value})
	})
}

type secretDeleteCmd struct {
	secretArgs `embed:""`
}

func (c *secretDeleteCmd) Run(ctx context.Context, env command.Env) error {
	return c.printState(ctx, env, "delete secret",
		func(ctx context.Context, api workflows.Client) (api.WorkflowState, error) {
			return api.DeleteSecret(ctx, c.Workflow, c.Name)
		})
}

type workflowWebhooksCmd struct {
	workflowFlags `embed:""`
	Action        string `arg:"" help:"One of show, on and off. A change requires a community admin." enum:"show,on,off" default:"show"`
}

func (c *workflowWebhooksCmd) Run(ctx context.Context, env command.Env) error {
	return c.do(ctx, env, "configure webhooks", func(ctx context.Context, api workflows.Client) error {
		if c.Action != "show" {
			if _, err := api.Publish(ctx, sdk.AllowWebhooks(c.Action == "on")); err != nil {
				return err
			}
		}
		settings, err := api.Settings(ctx)
		if err != nil {
			return err
		}
		if settings.OutgoingWebhooks {
			return env.Print(settings, "outgoing webhooks are on")
		}
		return env.Print(settings, "outgoing webhooks are off")
	})
}
