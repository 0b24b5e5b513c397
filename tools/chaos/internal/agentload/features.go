package agentload

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// This file checks that the programs' own features work under the harness, and that no work is lost.

// commandText is what the repository's command /tag expands to, before its arguments.
const commandText = "Tag the haiku service as"

// useFeatures runs each check that applies to the program, in a thread of its own.
func (j *job) useFeatures(ctx context.Context) error {
	checks := map[string][]func(context.Context) error{
		"claude":   {j.runCommand, j.plan, j.reportLater},
		"opencode": {j.runCommand, j.delegate},
	}
	err := j.writeDuringCommand(ctx)
	for _, check := range checks[j.program.name] {
		err = errors.Join(err, check(ctx))
	}
	return err
}

// converse plays moves in a new thread. It fails unless the reply matches want, and the harness refused nothing.
func (j *job) converse(ctx context.Context, prompt, want string, moves ...move) error {
	j.model.play(moves...)
	reply, err := j.ask(ctx, sdk.NewMessage(j.place.id, prompt), want)
	if err != nil {
		return err
	}
	return j.checkRecord(ctx, reply)
}

func isRefusal(step api.TurnStep) bool { return step.ByHarness && step.Status == api.StepFailed }

func (j *job) runCommand(ctx context.Context) error {
	err := j.converse(ctx, "@"+j.agent.Name+" /tag 1.2", `^Tagged\.$`, j.run("On it.", "true"), move{text: "Tagged."})
	if err == nil && !j.model.saw(commandText+" 1.2") {
		return errors.New("the repository's command was not expanded")
	}
	return err
}

func (j *job) plan(ctx context.Context) error {
	return j.converse(ctx, "plan it", `Planned\.$`,
		move{"I will plan.", "EnterPlanMode", object{}}, j.run("Looking.", "ls"), move{text: "Planned."})
}

func (j *job) reportLater(ctx context.Context) error {
	test := j.run("Starting the tests.", "sleep 15; echo passed")
	test.arguments["run_in_background"] = true
	return j.converse(ctx, "test it", `^They pass\.$`, test, move{text: "I will report."}, move{text: "They pass."})
}

func (j *job) delegate(ctx context.Context) error {
	task := object{"description": "List files", "prompt": "List /etc.", "subagent_type": "general"}
	return j.converse(ctx, "delegate it", `^Delegated\.$`,
		move{"I will delegate.", "task", task}, j.run("Listing.", "ls /etc"), move{text: "Listed."}, move{text: "Delegated."})
}

// writeDuringCommand has Bob send a second message. The running command must finish.
func (j *job) writeDuringCommand(ctx context.Context) error {
	j.model.play(j.run("Testing.", "sleep 8; echo $((6 * 7)) tests"), move{text: "Noted."}, move{text: "Noted."})
	root := sdk.NewMessage(j.place.id, "run the tests")
	if err := j.send(ctx, root); err != nil {
		return err
	}
	err := await(ctx, "the command", func() (bool, error) {
		list, err := api.ListTurns.Call(ctx, j.world.bob, api.TurnQuery{Channel: j.place.id})
		hasStep := func(turn api.TurnStatus) bool {
			return slices.ContainsFunc(turn.Tools, func(step api.TurnStep) bool { return !step.ByHarness })
		}
		return slices.ContainsFunc(list.Turns, hasStep), errors.Join(err, j.running.Err())
	})
	if err != nil {
		return err
	}
	if _, err := j.ask(ctx, sdk.Reply(root, "Thanks, no hurry."), `^Noted\.$`); err != nil {
		return err
	}
	reply, err := j.awaitReply(ctx, root)
	if err == nil {
		err = j.checkRecord(ctx, reply, "42 tests")
	}
	if err == nil && !j.model.saw("42 tests") {
		return fmt.Errorf("after %q, the session lacks the command's result", reply.Content)
	}
	return err
}
