package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// readWorkflow reads and validates a workflow file, or standard input if path is "-".
func readWorkflow(env command.Env, path string) (string, *workflow.Definition, error) {
	source, err := env.ReadFile(path, 1) // Parse has the exact limit
	if err != nil {
		return "", nil, err
	}
	definition, err := workflow.Parse(source)
	if err != nil {
		return "", nil, fmt.Errorf("%s: %w", path, err)
	}
	return source, definition, nil
}

// checkWorkflow is readWorkflow for the offline commands. It prints the warnings that a save gets from the relay.
func checkWorkflow(env command.Env, path string) (*workflow.Definition, error) {
	_, definition, err := readWorkflow(env, path)
	if err != nil {
		return nil, err
	}
	if err := definition.Unset(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, warning := range definition.Warnings() {
		env.Notef("warning: %s: %s", path, warning)
	}
	return definition, nil
}

type workflowValidateCmd struct {
	Files []string `arg:"" help:"Workflow files, or - for standard input."`
}

func (c *workflowValidateCmd) Run(_ context.Context, env command.Env) error {
	var errs []error
	for _, path := range c.Files {
		if _, err := checkWorkflow(env, path); err != nil {
			errs = append(errs, err)
		} else {
			errs = append(errs, env.Print(command.Fields{"file": path, "valid": true}, "%s: valid", path))
		}
	}
	return errors.Join(errs...)
}

type workflowTestCmd struct {
	File    string `arg:"" help:"Workflow file, or - for standard input."`
	Text    string `help:"Text of the triggering message." env:"-"`
	Emoji   string `help:"Emoji of the triggering reaction." env:"-"`
	Author  string `help:"Hex public key of the trigger's author." env:"-" placeholder:"PUBKEY"`
	Channel string `help:"ID of the workflow's channel." default:"general" env:"-"`
	Reply   bool   `help:"Treat the triggering message as a thread reply." env:"-"`
	Inputs  string `help:"JSON body of the webhook request or manual trigger." env:"-" placeholder:"JSON"`
	Outputs string `help:"Step outputs to assume, such as {\"call\":{\"status\":500}}. By default, every step succeeds." default:"{}" env:"-" placeholder:"JSON"`
}

// sampleHex stands in for keys and event IDs in a dry run.
var sampleHex = strings.Repeat("a", 64)

func (c *workflowTestCmd) Run(_ context.Context, env command.Env) error {
	definition, err := checkWorkflow(env, c.File)
	if err != nil {
		return err
	}
	trigger, err := c.trigger(definition.On)
	if err == nil && definition.Command != nil {
		err = readCommand(definition, trigger)
	}
	if err != nil {
		return err
	}
	var outputs map[string]map[string]any
	if json.Unmarshal([]byte(c.Outputs), &outputs) != nil {
		return command.Usagef("--outputs must be a JSON object that maps step IDs to objects")
	}
	for id := range outputs {
		if !slices.ContainsFunc(definition.Steps, func(s *workflow.Step) bool { return s.ID == id }) {
			return command.Usagef("--outputs: the workflow has no step %q", id)
		}
	}
	switch matches, err := definition.Matches(trigger); {
	case err != nil:
		return fmt.Errorf("trigger filter: %w", err)
	case !matches:
		return errors.New("the sample trigger does not match the workflow's filter or emoji; set --text or --emoji")
	case definition.Schedule != nil:
		env.Notef("next run: %s", definition.Schedule.Next(time.Now()).Format(time.RFC1123))
	}
	rows, err := dryRun(definition, trigger, outputs)
	columns := func(s stepPreview) []any { return []any{s.Step, s.Action, s.Detail} }
	return errors.Join(command.List(env, rows, nil, columns), err)
}

func (c *workflowTestCmd) trigger(on workflow.TriggerType) (*workflow.Trigger, error) {
	inputs, err := workflow.ParseInputs([]byte(c.Inputs))
	if err != nil {
		return nil, command.Usagef("--inputs: %w", err)
	}
	t := &workflow.Trigger{Channel: c.Channel, Timestamp: time.Now().Unix(), Text: c.Text, Emoji: c.Emoji, Inputs: inputs}
	if on != workflow.OnSchedule && on != workflow.OnWebhook {
		t.Author = cmp.Or(c.Author, sampleHex)
	}
	if on.IsEvent() {
		t.MessageID = sampleHex
	}
	if c.Reply {
		t.ParentID = sampleHex
	}
	return t, nil
}

// readCommand sets a sample trigger's inputs from its text.
func readCommand(d *workflow.Definition, t *workflow.Trigger) (err error) {
	if !d.IsCalledBy(t.Text) {
		return command.Usagef("--text must call the command: %s", d.Command.Usage)
	}
	if t.Inputs, err = d.ReadArguments(t.Text); err != nil {
		return command.Usagef("--text: %w; usage: %s", err, d.Command.Usage)
	}
	return nil
}

type stepPreview struct {
	Step   string          `json:"step"`
	Action workflow.Action `json:"action"`
	Detail string          `json:"detail"`
}

// dryRun evaluates each step without executing it, and returns one row per step reached.
func dryRun(d *workflow.Definition, t *workflow.Trigger, outputs map[string]map[string]any) ([]stepPreview, error) {
	var rows []stepPreview
	var trace []api.StepResult
	for _, step := range d.Steps {
		result := api.StepResult{StepID: step.ID, Status: api.StatusSkipped}
		scope := workflow.NewScope(t, trace)
		detail := "skipped: the condition is false"
		enabled, err := step.If.Eval(scope)
		if enabled {
			var args workflow.Args
			args, err = step.Render(scope)
			result.Status = api.StatusCompleted
			result.Output = sampleOutput(step)
			detail = describeArgs(step, args)
			maps.Copy(result.Output, outputs[step.ID])
		}
		if approved, decided := result.Output["approved"].(bool); decided && !approved {
			err = errors.New("the approval was denied")
		}
		if status, ok := result.Output["status"].(float64); ok && !step.AcceptsStatus(int(status)) {
			err = fmt.Errorf("the server responded with status %v", status)
		}
		if err != nil {
			if !step.ContinueOnError {
				return rows, fmt.Errorf("step %s: %w", step.ID, err)
			}
			result.Status = api.StatusFailed
			result.Error = err.Error()
			detail = "failed: " + err.Error()
		}
		trace = append(trace, result)
		rows = append(rows, stepPreview{step.ID, step.Action, detail})
	}
	return rows, nil
}

func describeArgs(step *workflow.Step, args workflow.Args) string {
	switch step.Action {
	case workflow.Delay:
		return step.Wait.String()
	case workflow.CallWebhook:
		return args.Request.Method + " " + args.Request.URL + " " + args.Request.Body
	case workflow.SendDM:
		return fmt.Sprintf("%q to %s", args.Text, args.To)
	case workflow.RequestApproval:
		return fmt.Sprintf("%q from %s", args.Text, args.From)
	default:
		return strconv.Quote(args.Text)
	}
}

func sampleOutput(step *workflow.Step) map[string]any {
	return map[workflow.Action]map[string]any{
		workflow.SendMessage:     {"sent": true, "event_id": sampleHex, "not_in_channel": ""},
		workflow.SendDM:          {"sent": true, "event_id": sampleHex},
		workflow.SetChannelTopic: {"updated": true},
		workflow.AddReaction:     {"added": true},
		workflow.CallWebhook:     {"status": http.StatusOK, "body": "", "truncated": false},
		workflow.RequestApproval: {"approved": true, "status": "granted", "approver": sampleHex, "note": ""},
		workflow.Delay:           {"slept_secs": step.Wait.Seconds()},
	}[step.Action]
}
