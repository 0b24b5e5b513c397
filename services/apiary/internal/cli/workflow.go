package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/workflow"
	"github.com/apiary-relay/apiary/services/apiary/internal/clientcmd"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// workflowCommands are the subcommands of "apiary workflow".
type workflowCommands struct {
	Validate workflowValidateCmd `cmd:"" help:"Check workflow files for errors. Works offline."`
	Test     workflowTestCmd     `cmd:"" help:"Show what a workflow would do for a sample trigger. Works offline."`
	Apply    workflowApplyCmd    `cmd:"" help:"Create or update a workflow and print its ID and new secrets."`
	List     workflowListCmd     `cmd:"" help:"List workflows."`
	Delete   workflowDeleteCmd   `cmd:"" help:"Delete one of your workflows and its runs."`
	Trigger  workflowTriggerCmd  `cmd:"" help:"Start one of your workflows and print the run's ID."`
	Runs     workflowRunsCmd     `cmd:"" help:"List a workflow's runs and skipped triggers."`
	Show     workflowShowCmd     `cmd:"" help:"Show a run's steps and approvals."`
	Approve  workflowApproveCmd  `cmd:"" help:"Grant an approval."`
	Deny     workflowDenyCmd     `cmd:"" help:"Deny an approval."`
	Cancel   workflowCancelCmd   `cmd:"" help:"Cancel a run."`
}

// workflowFlags are shared by the workflow commands that connect to a relay.
type workflowFlags struct {
	command.ClientFlags `embed:""`
	Timeout             time.Duration `help:"Maximum time to wait for the relay." default:"30s" env:"-"`
}

// connect calls fn with the client configuration and the timeout.
func (f *workflowFlags) connect(
	ctx context.Context, env command.Env, fn func(context.Context, client.Config) error,
) error {
	cfg, err := f.Config(env)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	return fn(ctx, cfg)
}

// send publishes a command and prints the relay's response, starting with the named field. fallback
// is that field's value if the relay omits it, as it does after a retry.
func (f *workflowFlags) send(ctx context.Context, env command.Env, event *nostr.Event, field, fallback string) error {
	return f.connect(ctx, env, func(ctx context.Context, cfg client.Config) error {
		message, err := clientcmd.Publish(ctx, cfg, event, env.Err)
		if err != nil {
			return err
		}
		response := map[string]string{field: fallback}
		if message != "" && json.Unmarshal([]byte(strings.TrimPrefix(message, "response:")), &response) != nil {
			fmt.Fprintln(env.Err, command.Printable(message))
		}
		rows := [][]any{{response[field]}}
		for _, name := range []string{"webhook_secret", "signing_secret"} {
			if secret := response[name]; secret != "" {
				rows = append(rows, []any{name, secret, "(shown only once)"})
			}
		}
		return env.Table(response, rows)
	})
}

// workflowSummary is one entry of "apiary workflow list".
type workflowSummary struct {
	ID        uuid.UUID            `json:"workflow_id"`
	Name      string               `json:"name"`
	Channel   string               `json:"channel_id"`
	Trigger   workflow.TriggerType `json:"trigger"`
	Enabled   bool                 `json:"enabled"`
	Owner     nostr.PubKey         `json:"owner"`
	Version   nostr.ID             `json:"version"`
	UpdatedAt int64                `json:"updated_at"`

	owned bool
}

func (f *workflowFlags) list(ctx context.Context, env command.Env, channel string) ([]workflowSummary, error) {
	list := []workflowSummary{}
	err := f.connect(ctx, env, func(ctx context.Context, cfg client.Config) error {
		events, err := clientcmd.Workflows(ctx, cfg, channel)
		for _, ev := range events {
			s := workflowSummary{Owner: ev.PubKey, Version: ev.ID, UpdatedAt: ev.CreatedAt, owned: ev.PubKey == cfg.Key.PubKey()}
			s.ID, _ = uuid.Parse(ev.DTag())
			s.Channel, _ = ev.Channel()
			if d, err := workflow.Parse(ev.Content); err == nil { // the relay may be newer than this program
				s.Name, s.Trigger, s.Enabled = d.Name, d.On, d.Enabled
			}
			list = append(list, s)
		}
		return err
	})
	return list, err
}

type workflowListCmd struct {
	workflowFlags `embed:""`
	Channel       string `help:"List only this channel's workflows." env:"-" placeholder:"ID"`
}

func (c *workflowListCmd) Run(ctx context.Context, env command.Env) error {
	list, err := c.list(ctx, env, c.Channel)
	if err != nil {
		return err
	}
	rows := [][]any{{"ID", "CHANNEL", "TRIGGER", "ENABLED", "NAME"}}
	for _, s := range list {
		rows = append(rows, []any{s.ID, s.Channel, s.Trigger, s.Enabled, s.Name})
	}
	return env.Table(list, rows)
}

type workflowApplyCmd struct {
	workflowFlags `embed:""`
	File          string    `arg:"" help:"Workflow file, or - for standard input."`
	Channel       string    `help:"Channel in which the workflow runs." required:"" env:"-" placeholder:"ID"`
	ID            uuid.UUID `name:"id" help:"Workflow ID. Default: your workflow with the same name in the channel, or a new ID." env:"-" placeholder:"UUID"`
	RotateSecrets bool      `help:"Replace the webhook secret and the signing secret." env:"-"`
}

func (c *workflowApplyCmd) Run(ctx context.Context, env command.Env) error {
	source, definition, err := readWorkflow(env, c.File)
	if err != nil {
		return err
	}
	existing, err := c.list(ctx, env, c.Channel)
	if err != nil {
		return err
	}
	id := cmp.Or(c.ID, uuid.New())
	event := &nostr.Event{Kind: nostr.KindWorkflow, Content: source}
	for _, s := range existing {
		if s.owned && (s.ID == c.ID || c.ID == uuid.Nil && s.Name == definition.Name) {
			// An update in the same second could lose to the stored version (NIP-01).
			id, event.CreatedAt = s.ID, max(time.Now().Unix(), s.UpdatedAt+1)
			event.Tags = nostr.Tags{{"expected-revision", s.Version.String()}}
			break
		}
	}
	event.Tags = append(event.Tags, nostr.Tag{"d", id.String()}, nostr.Tag{"h", c.Channel})
	if c.RotateSecrets {
		event.Tags = append(event.Tags, nostr.Tag{"rotate-secrets", "true"})
	}
	return c.send(ctx, env, event, "workflow_id", id.String())
}

// workflowArg is embedded by the commands that operate on one workflow.
type workflowArg struct {
	workflowFlags `embed:""`
	Workflow      uuid.UUID `arg:"" help:"Workflow ID."`
}

type workflowDeleteCmd struct {
	workflowArg `embed:""`
}

func (c *workflowDeleteCmd) Run(ctx context.Context, env command.Env) error {
	list, err := c.list(ctx, env, "")
	if err != nil {
		return err
	}
	for _, s := range list {
		if s.owned && s.ID == c.Workflow {
			return c.send(ctx, env, &nostr.Event{
				Kind: nostr.KindDeletion, CreatedAt: max(time.Now().Unix(), s.UpdatedAt),
				Tags: nostr.Tags{{"a", fmt.Sprintf("%d:%s:%s", nostr.KindWorkflow, s.Owner, s.ID)}},
			}, "status", "deleted")
		}
	}
	return fmt.Errorf(`you own no workflow %s; run "apiary workflow list" to list workflows`, c.Workflow)
}

type workflowTriggerCmd struct {
	workflowArg `embed:""`
	Inputs      string `help:"JSON object whose fields the steps can read as {{trigger.FIELD}}." env:"-" placeholder:"JSON"`
}

func (c *workflowTriggerCmd) Run(ctx context.Context, env command.Env) error {
	// Without a unique tag, two triggers in the same second would be one event.
	tags := nostr.Tags{{"d", c.Workflow.String()}, {"request", uuid.NewString()}}
	return c.send(ctx, env, &nostr.Event{Kind: nostr.KindTriggerWorkflow, Tags: tags, Content: c.Inputs}, "run_id", "")
}

type workflowApproveCmd struct {
	workflowFlags `embed:""`
	Token         uuid.UUID `arg:"" help:"Approval token, as printed by workflow show."`
	Note          string    `help:"Reason for the decision, visible in the channel." env:"-" placeholder:"TEXT"`
}

func (c *workflowApproveCmd) decide(
	ctx context.Context, env command.Env, kind nostr.Kind, outcome workflow.Status,
) error {
	tags := nostr.Tags{{"d", workflow.ApprovalRef(c.Token).String()}}
	return c.send(ctx, env, &nostr.Event{Kind: kind, Tags: tags, Content: c.Note}, "status", string(outcome))
}

func (c *workflowApproveCmd) Run(ctx context.Context, env command.Env) error {
	return c.decide(ctx, env, nostr.KindGrantApproval, workflow.Granted)
}

type workflowDenyCmd struct {
	workflowApproveCmd `embed:""`
}

func (c *workflowDenyCmd) Run(ctx context.Context, env command.Env) error {
	return c.decide(ctx, env, nostr.KindDenyApproval, workflow.Denied)
}
