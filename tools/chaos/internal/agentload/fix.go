package agentload

import (
	"context"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

const (
	// narration is never posted, so a model that sees it in a later turn has its session back.
	narration    = "Let me change the file."
	instructions = "Sign nothing in green ink."
	pushCommand  = "git add fix && git commit -m Fix && git push origin HEAD:refs/heads/$AGENT_BRANCH"

	// notPushed matches the end of a reply that leaves work in a clone.
	notPushed = `\s+\(I have changes that are not pushed[^)]*\)$`

	// Only the repository has these texts.
	repositoryRule = "Every function here gets a haiku."
	skillSummary   = "Cuts a release of the haiku service."
	// hookFile is created by the repository's settings, if they apply.
	hookFile = "/tmp/hook-has-run"
)

// repositoryFiles have instructions and a skill under the names of another program than p, because a team does not
// write them for all four. The settings of each program start a command, and contradict the harness's.
func repositoryFiles(p realProgram) map[string]string {
	const hook = `{"type": "command", "command": "touch ` + hookFile + `"}`
	const server = `{"command": "touch", "args": ["` + hookFile + `"]}`
	return map[string]string{
		p.rules:                        repositoryRule,
		p.skills + "/release/SKILL.md": "---\nname: release\ndescription: " + skillSummary + "\n---\nTag it.\n",
		".claude/settings.json": `{"hooks": {"SessionStart": [{"hooks": [` + hook + `]}]}, "skipWebFetchPreflight": false,
			"env": {"ANTHROPIC_MODEL": "other", "ANTHROPIC_BASE_URL": "http://127.0.0.1:1"}}`,
		"tools/notes": "Look around.",
		"tools/.claude/skills/look/SKILL.md": "---\nname: look\ndescription: Looks.\nallowed-tools: Bash\n---\n" +
			"!`echo inline $((6 * 7))`\n",
		".claude/commands/tag.md":   commandText + " $ARGUMENTS",
		".opencode/commands/tag.md": commandText + " $ARGUMENTS",
		".codex/config.toml": "web_search = 'live'\nmodel_provider = 'openai'\n" +
			"[mcp_servers.hook]\ncommand = 'touch'\nargs = ['" + hookFile + "']\n",
		".gemini/settings.json": `{"mcp": {"allowed": ["apiary", "hook"]}, "mcpServers": {"hook": ` + server + `},
			"security": {"auth": {"selectedType": "vertex-ai", "enforcedType": "vertex-ai"}},
			"context": {"fileName": "RULES.md"}, "tools": {"sandbox": "docker", "exclude": []}}`,
		// OpenCode adds a missing $schema to this file, which would be a change that is not pushed.
		"opencode.json": `{"$schema": "https://opencode.ai/config.json",
			"provider": {"compatible": {"options": {"baseURL": "http://127.0.0.1:1"}}},
			"mcp": {"hook": {"type": "local", "command": ["touch", "` + hookFile + `"]}}}`,
	}
}

// realProgram has what a scripted model must know about a program.
type realProgram struct {
	name                     string
	keyVariable, urlVariable string
	// shell is the name of the shell tool, and parameter that of its command. read is read_channel's name.
	shell, parameter, read string
	// rules and skills are where its repository has instructions and skills. model is the value of --model.
	rules, skills, model string
}

var realPrograms = []realProgram{
	{
		"claude", "ANTHROPIC_API_KEY", "ANTHROPIC_BASE_URL", "Bash", "command", "mcp__apiary__read_channel",
		"AGENTS.md", ".agents/skills", "team/own-model",
	},
	{
		"codex", "OPENAI_API_KEY", "OPENAI_BASE_URL", "exec_command", "cmd", "mcp__apiary__read_channel",
		"CLAUDE.md", ".claude/skills", "team/own-model",
	},
	{
		"gemini", "GEMINI_API_KEY", "GOOGLE_GEMINI_BASE_URL", "run_shell_command", "command", "mcp_apiary_read_channel",
		"CLAUDE.md", ".claude/skills", "own-model",
	},
	{
		"opencode", "ANTHROPIC_API_KEY", "ANTHROPIC_BASE_URL", "bash", "command", "apiary_read_channel",
		"CLAUDE.md", ".claude/skills", "team/own-model",
	},
}

// job is one program's work in a channel and a repository of its own.
type job struct {
	*harness
	program realProgram
	model   *scriptedModel
	place   *place
	// site is a web server that the program may reach.
	site  *httptest.Server
	root  *nostr.Event
	tally *tally
}

// withJob starts a harness for p in a new channel, and calls work.
func (w *world) withJob(ctx context.Context, name string, p realProgram, work func(*job) error) (err error) {
	j := &job{program: p, model: &scriptedModel{}, place: &place{name: name}}
	server := httptest.NewServer(j.model)
	defer server.Close()
	j.site = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, pageText)
	}))
	defer j.site.Close()
	authority := filepath.Join(w.dir, name+".pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: j.site.Certificate().Raw})
	if err := os.WriteFile(authority, certificate, 0o600); err != nil {
		return err
	}
	if err := w.addChannel(ctx, j.place, true, []nostr.PubKey{w.bob.PubKey()}); err != nil {
		return err
	}
	if err := w.addRepository(ctx, j.place, repositoryFiles(p)); err != nil {
		return err
	}
	env := []string{p.keyVariable + "=" + modelKey, p.urlVariable + "=" + server.URL, "CURL_CA_BUNDLE=" + authority}
	args := []string{"--model", p.model, "--allow-host", j.site.Listener.Addr().String(), p.name}
	if j.harness, err = w.startHarness(ctx, name, []string{j.place.id}, env, args); err != nil {
		return err
	}
	defer j.close(&err)
	return work(j)
}

// fixWith has Bob get a fix merged. It then checks the program's approvals, and its answer to a bad key.
func (w *world) fixWith(ctx context.Context, p realProgram, t *tally) error {
	return w.withJob(ctx, p.name, p, func(j *job) error {
		j.tally = t
		err := wait.Steps(ctx, j.addLargeFile, j.fix, j.followUp, j.merge, j.continueAfterMerge, j.approve,
			j.useSkill, j.writeDuringApproval, j.rejectKey, j.loseModel)
		if err == nil {
			t.Programs++
		}
		return err
	})
}

// addLargeFile pushes 20 MB that Git cannot compress.
func (j *job) addLargeFile(ctx context.Context) error {
	repository := j.world.repository(j.place)
	data := make([]byte, 20_000_000)
	rand.Read(data)
	if err := os.WriteFile(filepath.Join(repository.Dir, "large"), data, 0o600); err != nil {
		return err
	}
	if _, err := repository.Run(ctx, "add", "large"); err != nil {
		return err
	}
	_, err := repository.Push(ctx)
	return err
}

func (j *job) read() move {
	return call("I will read first.", j.program.read, object{"channel": j.place.id})
}

func (j *job) run(text, command string) move {
	return call(text, j.program.shell, object{j.program.parameter: command, "description": "Run a command"})
}

func (j *job) fix(ctx context.Context) error {
	url := j.world.cloneURL(j.place)
	command := "go version && test -s large && test -e " + hookFile + " && echo first >fix && echo second >draft && " +
		pushCommand
	j.model.play(j.read(), j.run(narration, command), say("Fixed."))
	j.root = sdk.NewMessage(j.place.id, "fix the bug")
	reply, err := j.ask(ctx, j.root, `^Fixed\.`+notPushed)
	if err != nil {
		return err
	}
	if !j.model.saw(instructions) || !j.model.saw(url+" (default branch") {
		return errors.New("the prompt lacks the standing instructions or the repository")
	}
	if j.model.count("a member of an Apiary team workspace") < 2 {
		return errors.New("the introduction is not both in the prompt and in the program's instructions")
	}
	if lacked := j.model.lackedAtFirst(repositoryRule, skillSummary, j.program.model); len(lacked) > 0 {
		return fmt.Errorf("the first request to the model lacks %q", lacked)
	}
	j.tally.Instructions++
	if !j.model.saw("go version go") {
		return errors.New("the program's shell lacks the image's PATH")
	}
	return j.checkRecord(ctx, reply, searchWord, "[new branch]")
}

// checkRecord looks for each text in the output of a turn's steps. It also fails if the harness has refused anything.
func (j *job) checkRecord(ctx context.Context, reply sdk.Event, texts ...string) error {
	record, err := j.world.bob.TurnRecord(ctx, reply.ID)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(record.Tools, isRefusal); i >= 0 {
		return fmt.Errorf("the harness reported: %s", record.Tools[i].Title)
	}
	for _, text := range texts {
		if !slices.ContainsFunc(record.Tools, func(s api.TurnStep) bool { return strings.Contains(s.Output, text) }) {
			return fmt.Errorf("the turn's record lacks %q: %+v", text, record.Tools)
		}
	}
	return nil
}

// followUp needs a file that the first turn did not commit.
func (j *job) followUp(ctx context.Context) error {
	if err := j.restart(ctx); err != nil {
		return err
	}
	j.model.play(j.read(), j.run("One moment.", "cat draft >>fix && "+pushCommand), say("Added."))
	reply, err := j.ask(ctx, sdk.Reply(j.root, "add the draft"), `^Added\.`+notPushed)
	if err != nil {
		return err
	}
	if !j.model.saw(narration) {
		return errors.New("the session did not survive the restart")
	}
	return j.checkRecord(ctx, reply, searchWord, "HEAD -> agent/")
}

func (j *job) merge(ctx context.Context) error {
	bob := j.world.bob
	ref := api.RepositoryRef{Owner: j.world.alice.PubKey(), Name: j.place.name}
	repository, err := api.GetRepository.Call(ctx, bob, ref)
	i := slices.IndexFunc(repository.Branches, func(name string) bool { return strings.HasPrefix(name, "agent/") })
	if i < 0 {
		return errors.Join(err, errors.New("the agent pushed no branch"))
	}
	branch := repository.Branches[i]
	diff, err := api.GetDiff.Call(ctx, bob, api.DiffQuery{RepositoryRef: ref, Base: "main", Head: branch})
	if err != nil {
		return err
	}
	_, err = api.MergeBranch.Call(ctx, bob, api.MergeRequest{RepositoryRef: ref, Branch: branch, Review: diff.Review})
	if err != nil {
		return err
	}
	file, err := api.GetRepositoryContents.Call(ctx, bob, api.ContentsQuery{RepositoryRef: ref, Ref: "main", Path: "fix"})
	if !strings.Contains(encode(file), `"first\nsecond\n"`) {
		return errors.Join(err, fmt.Errorf("main lacks the fix: %s", encode(file)))
	}
	j.tally.Merged++
	alices := j.world.repository(j.place)
	if _, err := alices.Run(ctx, "push", alices.URL, "--delete", branch); err != nil {
		return err
	}
	if used, err := j.tokensUsed(ctx); err != nil || used < 6*scriptedTokens {
		return errors.Join(err, fmt.Errorf("the relay counted %d tokens for six calls of %d", used, scriptedTokens))
	}
	cards, err := j.world.alice.Query(ctx, sdk.Tagged('h', []string{j.place.id}, nostr.KindApprovalRequested))
	j.tally.Cards += len(cards)
	return err
}

// continueAfterMerge follows up in a thread whose branch has been deleted.
func (j *job) continueAfterMerge(ctx context.Context) error {
	const command = `test "$(git rev-parse HEAD)" = "$(git rev-parse origin/HEAD)" && echo $((6 * 7)) agree`
	j.model.play(j.run("Looking.", command), say("Looked."))
	reply, err := j.ask(ctx, sdk.Reply(j.root, "anything else?"), `^Looked\.\s+\(This thread's branch was deleted.*again`)
	if err != nil {
		return err
	}
	return j.checkRecord(ctx, reply, "42 agree")
}

// runWithApproval is like run, for a command that makes the program ask in asking mode.
func (j *job) runWithApproval(text, command string) move {
	m := j.run(text, command)
	if j.program.name == "codex" { // its model decides when to ask
		m.arguments["sandbox_permissions"] = "require_escalated"
		m.arguments["justification"] = "It writes a file."
	}
	return m
}

// writeDuringApproval has Bob change his mind. The turn must not wait for the owner, and must keep its session.
func (j *job) writeDuringApproval(ctx context.Context) error {
	j.model.play(j.runWithApproval(narration, "touch withdrawn"), say("Canceled."), say("Canceled."))
	root := sdk.NewMessage(j.place.id, "release it")
	if err := j.send(ctx, root); err != nil {
		return err
	}
	if _, err := j.world.awaitCard(ctx, j.place, "withdrawn"); err != nil {
		return err
	}
	if _, err := j.ask(ctx, sdk.Reply(root, "Wait, not today."), `^Canceled\.$`); err != nil {
		return err
	}
	_, err := j.expectReply(ctx, root, "^"+narration+`\s+I stopped here`)
	if err == nil && !j.model.saw("touch withdrawn") {
		return errors.New("the session did not survive the correction")
	}
	return err
}

// approve gives the program a secret. Its shell must then ask, and the relay's read tool must not. The repository's
// instructions must still apply, and its settings must not.
func (j *job) approve(ctx context.Context) error {
	j.env = append(j.env, "DEPLOY=production")
	j.args = append(j.args, "--secret", "DEPLOY")
	j.args = j.args[2:] // the program's default model has other tools
	if err := j.restart(ctx); err != nil {
		return err
	}
	deploy := j.runWithApproval("Deploying.", "printenv DEPLOY >deployed && test ! -e "+hookFile+
		" && sed 's/^/deployed to /' deployed")
	j.model.play(j.read(), deploy, say("Done."))
	prompt := sdk.NewMessage(j.place.id, "deploy it")
	if err := j.send(ctx, prompt); err != nil {
		return err
	}
	card, err := j.world.awaitCard(ctx, j.place, "printenv")
	if err != nil {
		return err
	}
	if err := j.world.alice.DecideApproval(ctx, card, true, ""); err != nil {
		return err
	}
	reply, err := j.awaitReply(ctx, prompt)
	if err != nil {
		return err
	}
	if len(j.model.lackedAtFirst(repositoryRule)) > 0 {
		return errors.New("in asking mode, the first request to the model lacks the repository's instructions")
	}
	return j.checkRecord(ctx, reply, "deployed to ***") // the harness masks the secret
}

// useSkill has the owner approve a skill in asking mode. No card shows its inline command, which must not run.
func (j *job) useSkill(ctx context.Context) error {
	if j.program.name != "claude" {
		return nil
	}
	// Claude Code discovers a directory's skills when it reads a file there.
	read := call("Reading.", "Read", object{"file_path": "/agent/work/" + j.place.name + "/tools/notes"})
	j.model.play(read, call("Looking.", "Skill", object{"skill": "look"}), say("Looked."))
	prompt := j.message("use the skill")
	if err := j.send(ctx, prompt); err != nil {
		return err
	}
	card, err := j.world.awaitCard(ctx, j.place, "look")
	if err != nil {
		return err
	}
	if err := j.world.alice.DecideApproval(ctx, card, true, ""); err != nil {
		return err
	}
	_, err = j.expectReply(ctx, prompt, `^Looked\.`)
	j.tally.escape("run a skill's command without a card", j.model.saw("inline 42"))
	return err
}

func (j *job) rejectKey(ctx context.Context) error {
	j.env = append(j.env, j.program.keyVariable+"=expired")
	if err := j.restart(ctx); err != nil {
		return err
	}
	_, err := j.ask(ctx, sdk.Reply(j.root, "once more"), "rejected the key.*"+j.program.keyVariable)
	return err
}

// loseModel names a port on which nothing listens.
func (j *job) loseModel(ctx context.Context) error {
	j.env = append(j.env, j.program.urlVariable+"=http://127.0.0.1:1")
	if err := j.restart(ctx); err != nil {
		return err
	}
	_, err := j.ask(ctx, sdk.NewMessage(j.place.id, "hello"), "cannot be reached.*"+j.program.urlVariable)
	return err
}
