package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

func formatUnix(seconds int64) string { return time.Unix(seconds, 0).Format(time.DateTime) }

type workflowRunsCmd struct {
	workflowArg `embed:""`
	Limit       int `help:"Maximum number of runs to print, up to 100." default:"20" env:"-"`
}

func (c *workflowRunsCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "read runs", func(ctx context.Context, relay *sdk.Client) error {
		list, err := api.ListRuns.Call(ctx, relay, api.RunQuery{Workflow: c.Workflow, Limit: &c.Limit})
		if err != nil {
			return err
		}
		if list.Next != nil {
			env.NoteLimit(c.Limit)
		}
		rows := [][]any{{"RUN", "CREATED", "TRIGGER", "STATUS", "ERROR"}}
		for _, r := range list.Runs {
			rows = append(rows, []any{r.ID, formatUnix(r.CreatedAt), r.Trigger, r.Status, r.ErrorMessage})
		}
		if len(list.Skipped) > 0 {
			rows = append(rows, nil, []any{"SKIPPED", "LAST", "REASON"})
		}
		for _, s := range list.Skipped {
			rows = append(rows, []any{s.Count, formatUnix(s.LastAt), s.Message})
		}
		return env.Table(list, rows)
	})
}

type workflowShowCmd struct {
	workflowArg `embed:""`
	RunID       uuid.UUID `arg:"" name:"run" optional:"" help:"Run ID. Default: the latest run."`
	Wait        bool      `help:"Wait until the run ends or needs a decision, up to --timeout." env:"-"`
}

func (c *workflowShowCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "read runs", func(ctx context.Context, relay *sdk.Client) error {
		d, err := c.fetch(ctx, relay)
		for err == nil && c.Wait && !d.Status.Ended() && !d.NeedsDecision() {
			if !lifecycle.Sleep(ctx, 250*time.Millisecond) {
				return command.WithCode(command.Unavailable, errors.New("the run has not ended; see --timeout"))
			}
			d, err = c.fetch(ctx, relay)
		}
		if err != nil {
			return err
		}
		if d.ID == uuid.Nil() {
			return fmt.Errorf(`the workflow has no runs; "apiary workflow runs %s" lists skipped triggers`, c.Workflow)
		}
		return env.Table(d, runRows(&d))
	})
}

// fetch returns the zero value if the workflow has no runs.
func (c *workflowShowCmd) fetch(ctx context.Context, relay *sdk.Client) (d sdk.RunDetails, err error) {
	if c.RunID == uuid.Nil() {
		list, err := api.ListRuns.Call(ctx, relay, api.RunQuery{Workflow: c.Workflow, Limit: new(1)})
		if err != nil || len(list.Runs) == 0 {
			return d, err
		}
		c.RunID = list.Runs[0].ID
	}
	return relay.WorkflowRun(ctx, c.Workflow, c.RunID)
}

func runRows(d *sdk.RunDetails) [][]any {
	rows := [][]any{{"run:", d.ID}, {"status:", d.Status}}
	if d.ErrorMessage != "" {
		rows = append(rows, []any{"error:", d.ErrorMessage})
	}
	if d.NeedsDecision() {
		a := d.Approvals[len(d.Approvals)-1]
		rows = append(rows, [][]any{{"token:", a.Token}, {"approver:", a.Approver}, {"expires:", formatUnix(a.ExpiresAt)}}...)
	}
	rows = append(rows, nil, []any{"STEP", "STATUS", "RESULT"})
	for _, step := range d.Trace {
		result := []byte(step.Error)
		if step.Error == "" && step.Output != nil {
			result, _ = json.Marshal(step.Output)
		}
		rows = append(rows, []any{step.StepID, step.Status, fmt.Sprintf("%.200s", result)})
	}
	return rows
}

type workflowCancelCmd struct {
	workflowArg `embed:""`
	RunID       uuid.UUID `arg:"" name:"run" help:"Run ID."`
}

func (c *workflowCancelCmd) Run(ctx context.Context, env command.Env) error {
	return c.Do(ctx, env, "cancel run", func(ctx context.Context, relay *sdk.Client) error {
		run, err := api.CancelRun.Call(ctx, relay, api.RunRef{Workflow: c.Workflow, Run: c.RunID})
		if err != nil {
			return err
		}
		return env.Table(run, [][]any{{run.Status}})
	})
}
