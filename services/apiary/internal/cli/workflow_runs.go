package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/workflow"
	"github.com/apiary-relay/apiary/services/apiary/internal/clientcmd"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

func (c *workflowArg) getRuns(ctx context.Context, cfg client.Config, suffix string, result any) error {
	path := "/workflows/" + c.Workflow.String() + "/runs" + suffix
	return clientcmd.Call(ctx, cfg, "read runs", http.MethodGet, path, result)
}

func formatUnix(seconds int64) string { return time.Unix(seconds, 0).Format(time.DateTime) }

type workflowRunsCmd struct {
	workflowArg `embed:""`
	Limit       int `help:"Maximum number of runs to print, up to 100." default:"20" env:"-"`
}

func (c *workflowRunsCmd) Run(ctx context.Context, env command.Env) error {
	return c.connect(ctx, env, func(ctx context.Context, cfg client.Config) error {
		var list workflow.RunList
		if err := c.getRuns(ctx, cfg, fmt.Sprint("?limit=", c.Limit), &list); err != nil {
			return err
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

type runDetails struct {
	workflow.Run
	workflow.ApprovalList
}

func (d *runDetails) needsDecision() bool {
	return d.Status == workflow.WaitingApproval && len(d.Approvals) > 0 &&
		d.Approvals[len(d.Approvals)-1].Status == workflow.Pending
}

func (c *workflowShowCmd) Run(ctx context.Context, env command.Env) error {
	return c.connect(ctx, env, func(ctx context.Context, cfg client.Config) error {
		d, err := c.fetch(ctx, cfg)
		for err == nil && c.Wait && !d.Status.Ended() && !d.needsDecision() {
			if !lifecycle.Sleep(ctx, 250*time.Millisecond) {
				return fmt.Errorf("wait for the run: %w; see --timeout", ctx.Err())
			}
			d, err = c.fetch(ctx, cfg)
		}
		if err != nil {
			return err
		}
		if d.ID == uuid.Nil {
			return fmt.Errorf(`the workflow has no runs; "apiary workflow runs %s" lists skipped triggers`, c.Workflow)
		}
		return env.Table(d, d.rows())
	})
}

// fetch returns the zero value if the workflow has no runs.
func (c *workflowShowCmd) fetch(ctx context.Context, cfg client.Config) (d runDetails, err error) {
	if c.RunID == uuid.Nil {
		var list workflow.RunList
		if err := c.getRuns(ctx, cfg, "?limit=1", &list); err != nil || len(list.Runs) == 0 {
			return d, err
		}
		c.RunID = list.Runs[0].ID
	}
	if err = c.getRuns(ctx, cfg, "/"+c.RunID.String(), &d.Run); err == nil {
		err = c.getRuns(ctx, cfg, "/"+c.RunID.String()+"/approvals", &d.ApprovalList)
	}
	return d, err
}

func (d *runDetails) rows() [][]any {
	rows := [][]any{{"run:", d.ID}, {"status:", d.Status}}
	if d.ErrorMessage != "" {
		rows = append(rows, []any{"error:", d.ErrorMessage})
	}
	if d.needsDecision() {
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
	return c.connect(ctx, env, func(ctx context.Context, cfg client.Config) error {
		var run workflow.Run
		path := fmt.Sprintf("/workflows/%s/runs/%s/cancel", c.Workflow, c.RunID)
		if err := clientcmd.Call(ctx, cfg, "cancel run", http.MethodPost, path, &run); err != nil {
			return err
		}
		return env.Table(run, [][]any{{run.Status}})
	})
}
