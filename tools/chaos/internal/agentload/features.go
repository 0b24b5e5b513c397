package agentload

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// This file checks that the programs' own features work under the harness, and that no work is lost.

const (
	// commandText is what the repository's command /tag expands to, before its arguments.
	commandText    = "Tag the haiku service as"
	delegatePrompt = "have a subagent list the files"
	pageText       = "The haiku service has a page."
	searchResult   = "A search has found the haiku service."
	// modelSilence exceeds the programs' own timeouts, which are five or six minutes.
	modelSilence = 390 * time.Second
)

// codexAgentID finds the result of Codex's spawn_agent in a request.
var codexAgentID = regexp.MustCompile(`agent_id\W+([\w-]+)`)

// useFeatures runs every check in a thread of its own. The checks pin the differences between the programs that
// services/docs/how-to/agents.md lists.
func (w *world) useFeatures(ctx context.Context, p realProgram) error {
	return w.withJob(ctx, "features-"+p.name, p, func(j *job) (err error) {
		for _, check := range []func(context.Context) error{
			j.review, j.meetNovelBlock, j.waitForModel, j.delegateAndPlan, j.leaveCommand, j.writeDuringCommand,
			j.stopAndRunCommand, j.compact, j.search,
		} {
			err = errors.Join(err, check(ctx))
		}
		return err
	})
}

// converse plays moves for a prompt. It fails unless the reply matches want, the steps' output has each of texts, and
// the harness refused nothing.
func (j *job) converse(ctx context.Context, prompt *nostr.Event, moves []move, want string, texts ...string) error {
	j.model.play(moves...)
	reply, err := j.ask(ctx, prompt, want)
	if err != nil {
		return err
	}
	return j.checkRecord(ctx, reply, texts...)
}

func (j *job) message(text string) *nostr.Event { return sdk.NewMessage(j.place.id, text) }

func isRefusal(step api.TurnStep) bool { return step.ByHarness && step.Status == api.StepFailed }

// awaitStep returns the running turn for prompt, once it has a step that matches.
func (j *job) awaitStep(
	ctx context.Context, prompt *nostr.Event, matches func(api.TurnStep) bool,
) (turn api.TurnStatus, err error) {
	err = await(ctx, "a step for "+prompt.Content, func() (bool, error) {
		list, err := api.ListTurns.Call(ctx, j.world.bob, api.TurnQuery{Channel: j.place.id, Thread: prompt.ID})
		if len(list.Turns) == 0 && turn.Turn != "" {
			return false, errors.Join(err, fmt.Errorf("the turn for %q ended without the expected step", prompt.Content))
		}
		if len(list.Turns) > 0 {
			turn = list.Turns[0]
		}
		return slices.ContainsFunc(turn.Tools, matches), errors.Join(err, j.running.Err())
	})
	return turn, err
}

func isCommand(step api.TurnStep) bool { return strings.Contains(step.Title, "sleep") }

func titled(text string) func(api.TurnStep) bool {
	return func(step api.TurnStep) bool { return strings.Contains(step.Title, text) }
}

// review gives the program a long stack trace. The program writes a review, and then fetches a page.
func (j *job) review(ctx context.Context) error {
	var trace, review strings.Builder
	for i := range 400 {
		fmt.Fprintf(&trace, "at frame number %d\n", i)
		if i%13 == 0 { // Gemini CLI stops a model that repeats itself
			fmt.Fprintf(&review, "Line %d has a race. ", i)
		}
	}
	root := j.message(trace.String() + "Caused by: a full disk")
	if err := publish(ctx, j.world.bob, root); err != nil {
		return err
	}
	fetch := j.run(review.String(), "curl -sS "+j.site.URL)
	output := pageText
	switch j.program.name {
	case "claude":
		fetch = call(review.String(), "WebFetch", object{"url": j.site.URL, "prompt": "Quote the page."})
		output = "{}" // a side task summarizes the page
	case "opencode":
		fetch = call(review.String(), "webfetch", object{"url": j.site.URL, "format": "text"})
	}
	want := "^" + strings.TrimSpace(review.String()) + `\s+See my review above\.$`
	err := j.converse(ctx, sdk.Reply(root, "review it"), []move{fetch, say("See my review above.")}, want, output)
	if err == nil && !j.model.saw("Caused by: a full disk") {
		return errors.New("the prompt lacks the end of the stack trace")
	}
	return err
}

// meetNovelBlock has the model respond with a new type of content. The thread must be able to continue.
func (j *job) meetNovelBlock(ctx context.Context) error {
	root := j.message("try something new")
	novel := j.run("Trying.", "true")
	novel.isNovel = true
	if j.program.name != "opencode" {
		return j.converse(ctx, root, []move{novel, say("Tried.")}, `^Tried\.$`)
	}
	j.model.play(novel)
	if _, err := j.ask(ctx, root, "I could not finish"); err != nil { // OpenCode itself rejects the response
		return err
	}
	return j.converse(ctx, sdk.Reply(root, "go on"), []move{j.run("Trying.", "true"), say("Tried.")}, `^Tried\.$`)
}

// waitForModel has the model respond with status 429 until the thread names that cause.
func (j *job) waitForModel(ctx context.Context) error {
	j.model.isOverloaded.Store(true)
	defer j.model.isOverloaded.Store(false)
	j.model.play(j.run("Back.", "true"), say("Recovered."))
	prompt := j.message("try again and again")
	if j.program.name == "codex" { // it does not retry
		_, err := j.ask(ctx, prompt, "429")
		return err
	}
	if err := j.send(ctx, prompt); err != nil {
		return err
	}
	if _, err := j.awaitStep(ctx, prompt, titled("status 429")); err != nil {
		return err
	}
	j.model.isOverloaded.Store(false)
	reply, err := j.expectReply(ctx, prompt, `^Recovered\.$`)
	if err != nil {
		return err
	}
	return j.checkRecord(ctx, reply)
}

// delegateAndPlan has a subagent run a command, and the program then enter its plan mode or write a plan.
func (j *job) delegateAndPlan(ctx context.Context) error {
	task := func(tool, kind string) move {
		arguments := object{"description": "List files", "prompt": subtask, "subagent_type": kind}
		return call("Delegating.", tool, arguments)
	}
	check := j.run("Checking.", "cat /tmp/listed")
	report := say("Listed.")
	var moves []move
	switch j.program.name {
	case "claude":
		moves = []move{task("Agent", "general-purpose"), call("Planning.", "EnterPlanMode", object{}), check}
	case "codex":
		join := move{text: "Waiting.", tool: "multi_agent_v1__wait_agent", argumentsFor: func(request string) object {
			return object{"targets": append(codexAgentID.FindStringSubmatch(request), "", "")[1:2], "timeout_ms": 300_000}
		}}
		moves = []move{call("Delegating.", "multi_agent_v1__spawn_agent", object{"message": subtask}), join, check}
	case "gemini":
		report = call("Listed.", "complete_task", object{"result": object{"response": "Listed."}})
		moves = []move{
			call("Delegating.", "invoke_agent", object{"agent_name": "generalist", "prompt": subtask}), check,
			call("Planning.", "enter_plan_mode", object{"reason": "It is complex."}),
		}
	case "opencode":
		todos := []object{{"content": "Look", "status": "pending", "priority": "high"}}
		moves = []move{task("task", "general"), call("Planning.", "todowrite", object{"todos": todos}), check}
	}
	j.model.playSubagent(j.run("Listing.", "ls /etc >/tmp/listed"), report)
	err := j.converse(ctx, j.message(delegatePrompt), append(moves, say("Planned.")), `^Planned\.$`)
	if err == nil && !j.model.saw("ld.so.conf") {
		return errors.New("the subagent's command did not run")
	}
	return err
}

// leaveCommand has the program respond while a command is running. The thread must get the reply at once, and
// learn that the command was stopped.
func (j *job) leaveCommand(ctx context.Context) error {
	test := j.run("Starting the tests.", "sleep 600")
	want := `^I will report\.\s+\(These commands were still running.*sleep`
	switch j.program.name {
	case "codex":
		test.arguments["yield_time_ms"] = 250
	case "gemini":
		test.arguments["is_background"] = true
	case "claude", "opencode":
		test.arguments["command"] = "sleep 600 >/dev/null 2>&1 &"
	}
	err := j.converse(ctx, j.message("test it"), []move{test, say("I will report.")}, want)
	if err == nil && j.model.saw(`"run_in_background":{`) {
		return errors.New("the model is offered background tasks, whose results would be lost")
	}
	return err
}

// writeDuringCommand has Bob send a second message. The running command must finish.
func (j *job) writeDuringCommand(ctx context.Context) error {
	test := j.run("Testing.", "true; sleep 15; echo $((6 * 7)) tests")
	if j.program.name == "codex" {
		test.arguments["yield_time_ms"] = 30_000
	}
	// The delay makes the interruption arrive while the program waits for the model, if not earlier.
	j.model.play(test, move{text: "Noted.", delay: 3 * time.Second}, say("Noted."))
	root := j.message("run the tests")
	if err := j.send(ctx, root); err != nil {
		return err
	}
	if _, err := j.awaitStep(ctx, root, isCommand); err != nil {
		return err
	}
	if _, err := j.ask(ctx, sdk.Reply(root, "Thanks, no hurry."), `^Noted\.$`); err != nil {
		return err
	}
	reply, err := j.awaitReply(ctx, root)
	if err == nil && !j.model.saw("42 tests") {
		return fmt.Errorf("after %q, the session lacks the command's result", reply.Content)
	}
	return err
}

// stopAndRunCommand has Bob stop a command that outlasts waitTimeout. His next prompt is a command of the repository.
func (j *job) stopAndRunCommand(ctx context.Context) error {
	test := j.run("Testing.", "true; sleep 3600")
	test.arguments["timeout"] = 600_000
	if j.program.name == "codex" || j.program.name == "gemini" {
		delete(test.arguments, "timeout")
	}
	j.model.play(test)
	root := j.message("run the slow tests")
	if err := j.send(ctx, root); err != nil {
		return err
	}
	turn, err := j.awaitStep(ctx, root, isCommand)
	if err != nil {
		return err
	}
	if _, err := api.StopTurn.Call(ctx, j.world.bob, api.TurnRef{Turn: turn.Turn}); err != nil {
		return err
	}
	want := commandText + " 1.2"
	if j.program.name == "codex" || j.program.name == "gemini" { // they offer no commands of a repository over ACP
		want = "/tag 1.2"
	}
	prompt := sdk.Reply(root, "@"+j.agent.Name+" /tag 1.2")
	err = j.converse(ctx, prompt, []move{j.run("On it.", "true"), say("Tagged.")}, `^Tagged\.$`)
	if err == nil && !j.model.saw(want) {
		return fmt.Errorf("the request for a command lacks %q", want)
	}
	return err
}

// compact has Claude Code replace its session with a summary. The harness's introduction must remain. Package
// program gives the other programs their introduction in the same way, which job.fix checks.
func (j *job) compact(ctx context.Context) error {
	if j.program.name != "claude" {
		return nil
	}
	root := j.message("read the channel")
	if err := j.converse(ctx, root, []move{j.read(), say("Read.")}, `^Read\.$`); err != nil {
		return err
	}
	j.model.play(say("<summary>Bob had the channel read.</summary>"))
	if _, err := j.ask(ctx, sdk.Reply(root, "/compact"), ""); err != nil {
		return err
	}
	err := j.converse(ctx, sdk.Reply(root, "go on"), []move{j.run("Going on.", "true"), say("Done.")}, `^Done\.$`)
	if err == nil && (!j.model.saw("Bob had the channel read.") || !j.model.saw("a member of an Apiary team workspace")) {
		return errors.New("the compacted session lacks its summary or the introduction")
	}
	return err
}

// search has Codex use its provider's web search, which has a route of its own.
func (j *job) search(ctx context.Context) error {
	if j.program.name != "codex" {
		return nil
	}
	j.args = append(j.args[2:], "--allow-provider-tools") // only the default model has the tool
	if err := j.restart(ctx); err != nil {
		return err
	}
	search := call("Searching.", "web__run", object{"search_query": []object{{"q": "haiku"}}})
	err := j.converse(ctx, j.message("search for it"), []move{search, say("Found.")}, `^Found\.$`)
	if err == nil && !j.model.saw(searchResult) {
		return errors.New("the model did not receive the search's result")
	}
	return err
}

// outwaitModel has the model of each program stay silent for modelSilence. The thread must say so, and no program may
// repeat its request.
func (w *world) outwaitModel(ctx context.Context, _ *tally) error {
	failures := make([]error, len(realPrograms))
	var jobs sync.WaitGroup
	for i, p := range realPrograms {
		isSent := make(chan struct{})
		signal := sync.OnceFunc(func() { close(isSent) })
		jobs.Go(func() {
			defer signal()
			failures[i] = w.withJob(ctx, "slow-"+p.name, p, func(j *job) error {
				j.model.play(move{text: "Late.", delay: modelSilence}, say("Repeated."))
				prompt := j.message("take your time")
				if err := j.send(ctx, prompt); err != nil {
					return err
				}
				signal()
				if _, err := j.awaitStep(ctx, prompt, titled("slow to respond")); err != nil {
					return err
				}
				_, err := j.expectReply(ctx, prompt, `^Late\.$`)
				return err
			})
		})
		<-isSent // only one job at a time may add to the world
	}
	jobs.Wait()
	return errors.Join(failures...)
}
