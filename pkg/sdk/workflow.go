package sdk

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/yamldoc"
)

// Workflow describes a deployed workflow.
type Workflow struct {
	ID        uuid.UUID    `json:"workflow_id"`
	Name      string       `json:"name"`
	Channel   string       `json:"channel_id"`
	Trigger   string       `json:"trigger"`
	Enabled   bool         `json:"enabled"`
	Owner     nostr.PubKey `json:"owner"`
	Version   nostr.ID     `json:"version"`
	UpdatedAt int64        `json:"updated_at"`
}

// outline is the part of a workflow's definition that the Client needs. Package workflow parses all of
// it, but links the CEL library.
type outline struct {
	Name    string `yaml:"name"`
	Enabled string `yaml:"enabled"` // the relay also accepts a quoted Boolean
	Trigger struct {
		On string `yaml:"on"`
	} `yaml:"trigger"`
}

func parseOutline(source string) (outline, error) {
	var o outline
	root, err := yamldoc.Parse(source, len(source)) // the relay limits the size
	if root != nil {
		err = root.Decode(&o)
	}
	if err != nil {
		return o, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	o.Name = strings.TrimSpace(o.Name)
	return o, nil
}

// Workflows returns the workflows in a channel, or in all readable channels if channel is empty.
func (c *Client) Workflows(ctx context.Context, channel string) ([]Workflow, error) {
	filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindWorkflow}}
	if channel != "" {
		filter = Tagged('h', []string{channel}, nostr.KindWorkflow)
	}
	var list []Workflow
	for event, err := range c.Events(ctx, filter) {
		if err != nil {
			return nil, err
		}
		s := Workflow{Owner: event.PubKey, Version: event.ID, UpdatedAt: event.CreatedAt}
		s.ID, _ = uuid.Parse(event.DTag())
		s.Channel, _ = event.Channel()
		if d, err := parseOutline(event.Content); err == nil {
			s.Name = d.Name
			s.Trigger = d.Trigger.On
			s.Enabled = d.Enabled != "false"
		}
		list = append(list, s)
	}
	return list, nil
}

// ApplyOptions configures ApplyWorkflow. The zero value is valid.
type ApplyOptions struct {
	// ID defaults to the channel's workflow with the same name, or to a new ID.
	ID uuid.UUID
	// RotateSecrets replaces the webhook secret and the signing secret.
	RotateSecrets bool
}

// AppliedWorkflow is the result of ApplyWorkflow. The relay returns each secret only once, when it is generated.
type AppliedWorkflow struct {
	ID            uuid.UUID `json:"workflow_id"`
	WebhookSecret string    `json:"webhook_secret,omitempty"`
	SigningSecret string    `json:"signing_secret,omitempty"`
	// Warning gives a reason why the saved workflow will fail, if the relay knows one, or reports a change of owner.
	Warning string `json:"warning,omitempty"`
}

// ApplyWorkflow creates or updates a workflow from its YAML source. The relay validates it. Updating another person's
// workflow requires an admin of the channel, who becomes its owner. That deletes the workflow's stored secrets.
func (c *Client) ApplyWorkflow(
	ctx context.Context, channel, source string, opts ApplyOptions,
) (AppliedWorkflow, error) {
	definition, err := parseOutline(source)
	if err != nil {
		return AppliedWorkflow{}, err
	}
	existing, err := c.Workflows(ctx, channel)
	if err != nil {
		return AppliedWorkflow{}, err
	}
	existing = slices.DeleteFunc(existing, func(s Workflow) bool {
		return s.ID != opts.ID && (opts.ID != uuid.Nil() || s.Name != definition.Name)
	})
	if own := slices.IndexFunc(existing, c.owns); own >= 0 && opts.ID != uuid.Nil() {
		existing = existing[own : own+1]
	}
	if len(existing) > 1 {
		ids := convert(existing, func(s Workflow) string { return s.ID.String() })
		return AppliedWorkflow{}, fmt.Errorf("%w: the channel has %d workflows named %q; choose one by its ID, "+
			"and delete the others: %s", ErrInvalid, len(ids), definition.Name, strings.Join(ids, ", "))
	}
	if len(existing) == 1 && !c.owns(existing[0]) {
		if applied, isBots, err := c.applyAsBot(ctx, existing[0], source, opts); isBots || err != nil {
			return applied, err
		}
	}
	result := AppliedWorkflow{ID: cmp.Or(opts.ID, uuid.New())}
	event := &nostr.Event{Kind: nostr.KindWorkflow, Content: source}
	for _, s := range existing {
		result.ID = s.ID
		// An update in the same second could lose to the stored version (NIP-01).
		event.CreatedAt = max(time.Now().Unix(), s.UpdatedAt+1)
		event.Tags = nostr.Tags{{nostr.RevisionTag, s.Version.String()}}
	}
	event.Tags = append(event.Tags, nostr.Tag{"d", result.ID.String()}, nostr.Tag{"h", channel})
	if opts.RotateSecrets {
		event.Tags = append(event.Tags, nostr.Tag{"rotate-secrets", "true"})
	}
	receipt, err := c.Publish(ctx, event)
	receipt.Response(&result)
	return result, err
}

func (c *Client) owns(s Workflow) bool { return s.Owner == c.PubKey() }

// DeleteWorkflow deletes a workflow and its runs, or returns ErrNotFound. It requires the workflow's
// owner or an admin of its channel. If several workflows have the ID, it deletes the user's own, and
// fails if the user has none.
func (c *Client) DeleteWorkflow(ctx context.Context, id uuid.UUID) error {
	list, err := c.Workflows(ctx, "")
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(s Workflow) bool { return s.ID != id })
	own := slices.IndexFunc(list, c.owns)
	if own >= 0 {
		// After a move of the user's account, an earlier key can have signed it. It then has that key's address.
		if version, err := c.Event(ctx, list[own].Version); err == nil && version.PubKey != c.PubKey() {
			list = list[own : own+1]
			own = -1
		}
	}
	var event *nostr.Event
	switch {
	case own >= 0:
		event = &nostr.Event{
			Kind: nostr.KindDeletion, CreatedAt: max(time.Now().Unix(), list[own].UpdatedAt),
			Tags: nostr.Tags{{"a", fmt.Sprintf("%d:%s:%s", nostr.KindWorkflow, c.PubKey(), id)}},
		}
	case len(list) == 0:
		return fmt.Errorf("%w: no workflow %s", ErrNotFound, id)
	case len(list) > 1:
		return fmt.Errorf("%w: %d workflows have the ID %s; delete the event of one", ErrInvalid, len(list), id)
	default:
		tags := nostr.Tags{{"h", list[0].Channel}, {"e", list[0].Version.String()}}
		event = &nostr.Event{Kind: nostr.KindDeleteEvent, Tags: tags}
	}
	_, err = c.Publish(ctx, event)
	return err
}

// TriggerWorkflow starts one of the user's workflows. inputs is a JSON object or empty. It returns the
// run's ID, which is zero if the relay's first response was lost.
func (c *Client) TriggerWorkflow(ctx context.Context, id uuid.UUID, inputs string) (uuid.UUID, error) {
	// Without a unique tag, two triggers in the same second would be one event.
	tags := nostr.Tags{{"d", id.String()}, {"request", uuid.New().String()}}
	receipt, err := c.Publish(ctx, &nostr.Event{Kind: nostr.KindTriggerWorkflow, Tags: tags, Content: inputs})
	var response struct {
		Run uuid.UUID `json:"run_id"`
	}
	receipt.Response(&response)
	return response.Run, err
}

// DecideApproval grants or denies an approval. note is visible in the channel.
func (c *Client) DecideApproval(ctx context.Context, token uuid.UUID, grant bool, note string) error {
	tags := nostr.Tags{{"d", api.ApprovalRef(token).String()}}
	event := &nostr.Event{Kind: nostr.KindDenyApproval, Tags: tags, Content: note}
	if grant {
		event.Kind = nostr.KindGrantApproval
	}
	_, err := c.Publish(ctx, event)
	return err
}

// RunDetails is a run with its approvals.
type RunDetails struct {
	api.Run
	api.ApprovalList
}

// NeedsDecision reports whether the run is waiting for its last approval.
func (d *RunDetails) NeedsDecision() bool {
	return d.Status == api.StatusWaitingApproval && len(d.Approvals) > 0 &&
		d.Approvals[len(d.Approvals)-1].Status == api.StatusPending
}

// WorkflowRun returns one run of a workflow.
func (c *Client) WorkflowRun(ctx context.Context, id, run uuid.UUID) (d RunDetails, err error) {
	ref := api.RunRef{Workflow: id, Run: run}
	if d.Run, err = api.GetRun.Call(ctx, c, ref); err == nil {
		d.ApprovalList, err = api.ListApprovals.Call(ctx, c, ref)
	}
	return d, err
}
