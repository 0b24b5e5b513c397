// Package workflows deploys and operates workflows. It is separate from package sdk because parsing
// a definition links the CEL and YAML libraries.
package workflows

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/workflow"
)

// Client adds the workflow operations to an SDK client.
type Client struct{ *sdk.Client }

// Summary describes a deployed workflow.
type Summary struct {
	ID        uuid.UUID            `json:"workflow_id"`
	Name      string               `json:"name"`
	Channel   string               `json:"channel_id"`
	Trigger   workflow.TriggerType `json:"trigger"`
	Enabled   bool                 `json:"enabled"`
	Owner     nostr.PubKey         `json:"owner"`
	Version   nostr.ID             `json:"version"`
	UpdatedAt int64                `json:"updated_at"`
}

// List returns the workflows in a channel, or in all readable channels if channel is empty.
func (c Client) List(ctx context.Context, channel string) ([]Summary, error) {
	filter := nostr.Filter{Kinds: []nostr.Kind{nostr.KindWorkflow}}
	if channel != "" {
		filter = sdk.Tagged('h', []string{channel}, nostr.KindWorkflow)
	}
	var list []Summary
	for event, err := range c.Events(ctx, filter) {
		if err != nil {
			return nil, err
		}
		s := Summary{Owner: event.PubKey, Version: event.ID, UpdatedAt: event.CreatedAt}
		s.ID, _ = uuid.Parse(event.DTag())
		s.Channel, _ = event.Channel()
		if d, err := workflow.Parse(event.Content); err == nil { // the relay may be newer than this program
			s.Name = d.Name
			s.Trigger = d.On
			s.Enabled = d.Enabled
		}
		list = append(list, s)
	}
	return list, nil
}

// ApplyOptions configures Apply. The zero value is valid.
type ApplyOptions struct {
	// ID defaults to the user's workflow with the same name in the channel, or to a new ID.
	ID uuid.UUID
	// RotateSecrets replaces the webhook secret and the signing secret.
	RotateSecrets bool
}

// Applied is the result of Apply. The relay returns each secret only once, when it is generated.
type Applied struct {
	ID            uuid.UUID `json:"workflow_id"`
	WebhookSecret string    `json:"webhook_secret,omitempty"`
	SigningSecret string    `json:"signing_secret,omitempty"`
	// Warning gives a reason why the saved workflow will fail, if the relay knows one.
	Warning string `json:"warning,omitempty"`
}

// Apply creates or updates a workflow from its YAML source.
func (c Client) Apply(ctx context.Context, channel, source string, opts ApplyOptions) (Applied, error) {
	definition, err := workflow.Parse(source)
	if err != nil {
		return Applied{}, err
	}
	existing, err := c.List(ctx, channel)
	if err != nil {
		return Applied{}, err
	}
	result := Applied{ID: cmp.Or(opts.ID, uuid.New())}
	event := &nostr.Event{Kind: nostr.KindWorkflow, Content: source}
	for _, s := range existing {
		if s.Owner == c.PubKey() && (s.ID == opts.ID || opts.ID == uuid.Nil && s.Name == definition.Name) {
			// An update in the same second could lose to the stored version (NIP-01).
			result.ID = s.ID
			event.CreatedAt = max(time.Now().Unix(), s.UpdatedAt+1)
			event.Tags = nostr.Tags{{"expected-revision", s.Version.String()}}
			break
		}
	}
	event.Tags = append(event.Tags, nostr.Tag{"d", result.ID.String()}, nostr.Tag{"h", channel})
	if opts.RotateSecrets {
		event.Tags = append(event.Tags, nostr.Tag{"rotate-secrets", "true"})
	}
	receipt, err := c.Publish(ctx, event)
	receipt.Response(&result)
	return result, err
}

// Delete deletes a workflow and its runs, or returns sdk.ErrNotFound. It requires the workflow's
// owner or an admin of its channel. If several workflows have the ID, it deletes the user's own, and
// fails if the user has none.
func (c Client) Delete(ctx context.Context, id uuid.UUID) error {
	list, err := c.List(ctx, "")
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(s Summary) bool { return s.ID != id })
	own := slices.IndexFunc(list, func(s Summary) bool { return s.Owner == c.PubKey() })
	var event *nostr.Event
	switch {
	case own >= 0:
		event = &nostr.Event{
			Kind: nostr.KindDeletion, CreatedAt: max(time.Now().Unix(), list[own].UpdatedAt),
			Tags: nostr.Tags{{"a", fmt.Sprintf("%d:%s:%s", nostr.KindWorkflow, c.PubKey(), id)}},
		}
	case len(list) == 0:
		return fmt.Errorf("%w: no workflow %s", sdk.ErrNotFound, id)
	case len(list) > 1:
		return fmt.Errorf("%w: %d workflows have the ID %s; delete the event of one", sdk.ErrInvalid, len(list), id)
	default:
		tags := nostr.Tags{{"h", list[0].Channel}, {"e", list[0].Version.String()}}
		event = &nostr.Event{Kind: nostr.KindDeleteEvent, Tags: tags}
	}
	_, err = c.Publish(ctx, event)
	return err
}

// Trigger starts one of the user's workflows. inputs is a JSON object or empty. It returns the
// run's ID, which is zero if the relay's first response was lost.
func (c Client) Trigger(ctx context.Context, id uuid.UUID, inputs string) (uuid.UUID, error) {
	// Without a unique tag, two triggers in the same second would be one event.
	tags := nostr.Tags{{"d", id.String()}, {"request", uuid.NewString()}}
	receipt, err := c.Publish(ctx, &nostr.Event{Kind: nostr.KindTriggerWorkflow, Tags: tags, Content: inputs})
	var response struct {
		Run uuid.UUID `json:"run_id"`
	}
	receipt.Response(&response)
	return response.Run, err
}

// Decide grants or denies an approval. note is visible in the channel.
func (c Client) Decide(ctx context.Context, token uuid.UUID, grant bool, note string) error {
	tags := nostr.Tags{{"d", api.ApprovalRef(token).String()}}
	event := &nostr.Event{Kind: nostr.KindDenyApproval, Tags: tags, Content: note}
	if grant {
		event.Kind = nostr.KindGrantApproval
	}
	_, err := c.Publish(ctx, event)
	return err
}

// Runs returns up to limit (at most 100) of a workflow's latest runs, and its skipped triggers.
func (c Client) Runs(ctx context.Context, id uuid.UUID, limit int) (list api.RunList, err error) {
	err = c.Call(ctx, http.MethodGet, fmt.Sprintf("/workflows/%s/runs?limit=%d", id, limit), nil, &list)
	return list, err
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

// Run returns one run of a workflow.
func (c Client) Run(ctx context.Context, id, run uuid.UUID) (d RunDetails, err error) {
	if err = c.Call(ctx, http.MethodGet, runPath(id, run), nil, &d.Run); err == nil {
		err = c.Call(ctx, http.MethodGet, runPath(id, run)+"/approvals", nil, &d.ApprovalList)
	}
	return d, err
}

// Cancel cancels a run and returns its new state.
func (c Client) Cancel(ctx context.Context, id, run uuid.UUID) (state api.Run, err error) {
	err = c.Call(ctx, http.MethodPost, runPath(id, run)+"/cancel", nil, &state)
	return state, err
}

func runPath(id, run uuid.UUID) string { return fmt.Sprintf("/workflows/%s/runs/%s", id, run) }
