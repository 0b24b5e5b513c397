package member

import (
	"context"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Workflow are the subcommands of "apiary workflow".
type Workflow struct {
	Validate workflowValidateCmd `cmd:"" help:"Check workflow files for errors. Works offline."`
	Test     workflowTestCmd     `cmd:"" help:"Show what a workflow would do for a sample trigger. Works offline."`
	Apply    workflowApplyCmd    `cmd:"" help:"Create or update a workflow and print its ID and new secrets. A channel admin who updates another person's workflow becomes its owner."`
	List     workflowListCmd     `cmd:"" help:"List workflows."`
	Delete   workflowDeleteCmd   `cmd:"" help:"Delete a workflow and its runs, as its owner or a channel admin."`
	Trigger  workflowTriggerCmd  `cmd:"" help:"Start one of your workflows and print the run's ID."`
	Runs     workflowRunsCmd     `cmd:"" help:"List a workflow's runs and skipped triggers."`
	Show     workflowShowCmd     `cmd:"" help:"Show a run's steps and approvals."`
	Approve  workflowApproveCmd  `cmd:"" help:"Grant an approval."`
	Deny     workflowDenyCmd     `cmd:"" help:"Deny an approval."`
	Cancel   workflowCancelCmd   `cmd:"" help:"Cancel a run."`
	State    workflowStateCmd    `cmd:"" help:"Show whether an admin has disabled a workflow, and list its secrets."`
	Disable  workflowDisableCmd  `cmd:"" help:"Stop any workflow in a channel that you administer."`
	Enable   workflowEnableCmd   `cmd:"" help:"Reverse workflow disable."`
	Move     workflowMoveCmd     `cmd:"" help:"Move a workflow to a bot, and resume it if it has stopped. Another person's workflow loses its stored secrets."`
	Secret   secretCommands      `cmd:"" help:"Manage the secrets that a workflow sends in webhooks."`
}

type workflowListCmd struct {
	command.RequestFlags `embed:""`
	Channel              command.Channel `help:"List only this channel's workflows." env:"-" placeholder:"CHANNEL"`
}

func (c *workflowListCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "list workflows", func(ctx context.Context, relay *sdk.Client) error {
		list, err := relay.Workflows(ctx, c.Channel.ID)
		if err != nil {
			return err
		}
		var channels []string
		for _, s := range list {
			channels = append(channels, s.Channel)
		}
		name := command.ChannelLabels(ctx, env, relay, channels)
		header := []any{"ID", "CHANNEL", "TRIGGER", "ENABLED", "NAME"}
		return command.List(env, list, header, func(s sdk.Workflow) []any {
			return []any{s.ID, name(s.Channel), s.Trigger, s.Enabled, s.Name}
		})
	})
}

type workflowApplyCmd struct {
	command.RequestFlags `embed:""`
	File                 string          `arg:"" help:"Workflow file, or - for standard input."`
	Channel              command.Channel `help:"Channel in which the workflow runs." required:"" env:"-" placeholder:"CHANNEL"`
	ID                   uuid.UUID       `name:"id" help:"Workflow ID. Default: the channel's workflow with the same name, or a new ID." env:"-" placeholder:"UUID"`
	RotateSecrets        bool            `help:"Replace the webhook secret and the signing secret." env:"-"`
}

func (c *workflowApplyCmd) Run(ctx context.Context, env command.Env) error {
	source, _, err := readWorkflow(env, c.File)
	if err != nil {
		return err
	}
	return c.Do(ctx, env, "publish", func(ctx context.Context, relay *sdk.Client) error {
		opts := sdk.ApplyOptions{ID: c.ID, RotateSecrets: c.RotateSecrets}
		applied, err := relay.ApplyWorkflow(ctx, c.Channel.ID, source, opts)
		if err != nil {
			return err
		}
		if applied.Warning != "" {
			env.Notef("%s", applied.Warning)
		}
		rows := [][]any{{applied.ID}}
		if applied.WebhookSecret != "" {
			rows = append(rows, []any{"webhook_secret", applied.WebhookSecret, "(shown only once)"})
		}
		if applied.SigningSecret != "" {
			rows = append(rows, []any{"signing_secret", applied.SigningSecret, "(shown only once)"})
		}
		return env.Table(applied, rows)
	})
}

// workflowArg is embedded by the commands that operate on one workflow.
type workflowArg struct {
	command.RequestFlags `embed:""`
	Workflow             uuid.UUID `arg:"" help:"Workflow ID."`
}

type workflowDeleteCmd struct {
	workflowArg `embed:""`
}

func (c *workflowDeleteCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "publish", func(ctx context.Context, relay *sdk.Client) error {
		if err := relay.DeleteWorkflow(ctx, c.Workflow); err != nil {
			return err
		}
		return env.Print(command.Fields{"status": "deleted"}, "deleted")
	})
}

type workflowTriggerCmd struct {
	workflowArg `embed:""`
	Inputs      string `help:"JSON object whose fields the steps can read as {{trigger.FIELD}}, or - to read standard input." env:"-" placeholder:"JSON"`
}

func (c *workflowTriggerCmd) Run(ctx context.Context, env command.Env) error {
	inputs, err := env.ReadText(c.Inputs)
	if err != nil {
		return err
	}
	return c.Do(ctx, env, "publish", func(ctx context.Context, relay *sdk.Client) error {
		run, err := relay.TriggerWorkflow(ctx, c.Workflow, inputs)
		if err != nil {
			return err
		}
		return env.Print(command.Fields{"run_id": run}, "%s", run)
	})
}

type workflowApproveCmd struct {
	command.RequestFlags `embed:""`
	Token                uuid.UUID `arg:"" help:"Approval token, as printed by workflow show."`
	Note                 string    `help:"Reason for the decision, visible in the channel." env:"-" placeholder:"TEXT"`
}

func (c *workflowApproveCmd) Run(ctx context.Context, env command.Env) error {
	return c.decide(ctx, env, api.StatusGranted)
}

func (c *workflowApproveCmd) decide(ctx context.Context, env command.Env, outcome api.RunStatus) error {
	return c.Do(ctx, env, "publish", func(ctx context.Context, relay *sdk.Client) error {
		if err := relay.DecideApproval(ctx, c.Token, outcome == api.StatusGranted, c.Note); err != nil {
			return err
		}
		return env.Print(command.Fields{"status": outcome}, "%s", outcome)
	})
}

type workflowDenyCmd struct {
	workflowApproveCmd `embed:""`
}

func (c *workflowDenyCmd) Run(ctx context.Context, env command.Env) error {
	return c.decide(ctx, env, api.StatusDenied)
}
