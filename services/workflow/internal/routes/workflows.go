package routes

import (
	"cmp"
	"context"
	"errors"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/workflow/internal/engine"
)

func (s *server) handleWorkflows(m *httpapi.Mux) {
	m.Handle(api.ValidateWorkflow, validate)
	m.Handle(api.ListCommands, s.engine.ListCommands)
	m.Handle(api.ListWorkflowStatuses, s.engine.ListStatuses)
	m.Handle(api.GetWorkflow, s.getWorkflow)
	m.Handle(api.DisableWorkflow, s.suspend(true))
	m.Handle(api.EnableWorkflow, s.suspend(false))
	m.Handle(api.SetSecret, s.setSecret)
	m.Handle(api.DeleteSecret, s.deleteSecret)
	m.Handle(api.ListRuns, s.listRuns)
	m.Handle(api.GetRun, ofRun(s, (*engine.History).Run))
	m.Handle(api.ListApprovals, ofRun(s, (*engine.History).Approvals))
	m.Handle(api.CancelRun, ofRun(s, (*engine.History).Cancel))
}

func validate(_ context.Context, _ httpapi.Caller, source api.Verbatim[string]) (api.Validation, error) {
	out := api.Validation{Problems: []api.Problem{}}
	d, err := workflow.Parse(string(source))
	if err == nil {
		err = d.Unset()
	}
	if e, ok := errors.AsType[*workflow.Error](err); ok {
		out.Problems = append(out.Problems, api.Problem{Line: e.Line, Column: e.Column, Message: e.Message})
	}
	return out, nil
}

// change applies a change to a workflow that the caller can see, and returns the resulting state.
func (s *server) change(
	ctx context.Context, c httpapi.Caller, id uuid.UUID, apply func(*engine.History) error,
) (api.WorkflowState, error) {
	history, err := s.engine.OpenHistory(ctx, c.Community, id, c.PubKey)
	if err == nil {
		err = apply(history)
	}
	if err != nil {
		return api.WorkflowState{}, err
	}
	return history.State(ctx)
}

func (s *server) getWorkflow(ctx context.Context, c httpapi.Caller, in api.WorkflowRef) (api.WorkflowState, error) {
	return s.change(ctx, c, in.ID, func(*engine.History) error { return nil })
}

func (s *server) suspend(suspended bool) httpapi.Handler[api.WorkflowRef, api.WorkflowState] {
	return func(ctx context.Context, c httpapi.Caller, in api.WorkflowRef) (api.WorkflowState, error) {
		state, err := s.change(ctx, c, in.ID, func(h *engine.History) error { return h.Suspend(ctx, suspended) })
		if suspended && errors.Is(err, engine.ErrNotFound) {
			return s.engine.SuspendHidden(ctx, c.Community, in.ID, c.PubKey)
		}
		return state, err
	}
}

func (s *server) setSecret(ctx context.Context, c httpapi.Caller, in api.SecretValue) (api.WorkflowState, error) {
	return s.change(ctx, c, in.Workflow, func(h *engine.History) error { return h.SetSecret(ctx, in.Name, in) })
}

func (s *server) deleteSecret(ctx context.Context, c httpapi.Caller, in api.SecretRef) (api.WorkflowState, error) {
	return s.change(ctx, c, in.Workflow, func(h *engine.History) error { return h.DeleteSecret(ctx, in.Name) })
}

func (s *server) listRuns(ctx context.Context, c httpapi.Caller, in api.RunQuery) (api.RunList, error) {
	history, err := s.engine.OpenHistory(ctx, c.Community, in.Workflow, c.PubKey)
	if err != nil {
		return api.RunList{}, err
	}
	size := *cmp.Or(in.Limit, new(api.DefaultRunLimit))
	return history.Runs(ctx, api.RunCursor{Before: in.Before, BeforeID: in.BeforeID}, size)
}

// ofRun serves a History method that takes a run ID.
func ofRun[Out any](
	s *server, method func(*engine.History, context.Context, uuid.UUID) (Out, error),
) httpapi.Handler[api.RunRef, Out] {
	return func(ctx context.Context, c httpapi.Caller, in api.RunRef) (out Out, err error) {
		history, err := s.engine.OpenHistory(ctx, c.Community, in.Workflow, c.PubKey)
		if err != nil {
			return out, err
		}
		return method(history, ctx, in.Run)
	}
}
