package workflows

import (
	"context"
	"net/http"
	"net/url"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/workflow"
)

// Settings returns the community's workflow settings. sdk.AllowWebhooks changes them.
func (c Client) Settings(ctx context.Context) (settings workflow.Settings, err error) {
	err = c.Call(ctx, http.MethodGet, "/workflows/settings", nil, &settings)
	return settings, err
}

// State reports whether a workflow is suspended, and lists its secrets if the user owns it.
func (c Client) State(ctx context.Context, id uuid.UUID) (api.WorkflowState, error) {
	return c.callState(ctx, http.MethodGet, id, "", nil)
}

// SetSuspended disables a workflow regardless of its definition, or reverses that. It requires an
// admin of the workflow's channel.
func (c Client) SetSuspended(ctx context.Context, id uuid.UUID, suspended bool) (api.WorkflowState, error) {
	path := "/enable"
	if suspended {
		path = "/disable"
	}
	return c.callState(ctx, http.MethodPost, id, path, nil)
}

// SetSecret creates or replaces a secret of one of the user's workflows.
func (c Client) SetSecret(
	ctx context.Context, id uuid.UUID, name string, secret api.SecretValue,
) (api.WorkflowState, error) {
	return c.callState(ctx, http.MethodPut, id, "/secrets/"+url.PathEscape(name), secret)
}

// DeleteSecret deletes a secret of one of the user's workflows, or returns sdk.ErrNotFound.
func (c Client) DeleteSecret(ctx context.Context, id uuid.UUID, name string) (api.WorkflowState, error) {
	return c.callState(ctx, http.MethodDelete, id, "/secrets/"+url.PathEscape(name), nil)
}

func (c Client) callState(
	ctx context.Context, method string, id uuid.UUID, path string, body any,
) (state api.WorkflowState, err error) {
	err = c.Call(ctx, method, "/workflows/"+id.String()+path, body, &state)
	return state, err
}
