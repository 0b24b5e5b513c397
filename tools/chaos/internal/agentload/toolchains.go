package agentload

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

//go:embed projects.txt
var projects string

var (
	toolchains  = []string{"go", "node", "python", "rust", "java"}
	projectFile = regexp.MustCompile(`(?m)^-- (\S+) --\n`)
)

// buildScript prints the end of the log if a step fails.
const buildScript = `(set -ex; sh -e test.sh; echo passed >fix; %s) >../log 2>&1
[ $? = 0 ] && echo pushed || tail -c 3000 ../log`

// startSamples is the number of turns whose start is timed.
const startSamples = 9

func projectFiles(name string) map[string]string {
	files := map[string]string{}
	contents := projectFile.Split(projects, -1)[1:]
	for i, header := range projectFile.FindAllStringSubmatch(projects, -1) {
		if path, ok := strings.CutPrefix(header[1], name+"/"); ok {
			files[path] = contents[i]
		}
	}
	return files
}

// buildWith has an agent install a project's dependencies, run its tests and push a branch.
func (w *world) buildWith(ctx context.Context, toolchain string, t *tally) (err error) {
	p := &place{name: "project-" + toolchain}
	if err := w.addChannel(ctx, p, true, []nostr.PubKey{w.bob.PubKey()}); err != nil {
		return err
	}
	if err := w.addRepository(ctx, p, projectFiles(toolchain)); err != nil {
		return err
	}
	h, err := w.startHarness(ctx, p.name, []string{p.id}, nil, []string{"--allow-registries", "--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	prompt := sdk.NewMessage(p.id, fmt.Sprintf(buildScript, pushCommand))
	if _, err := h.ask(ctx, prompt, "^pushed(\n|$)"); err != nil { // a note names the servers that were stopped
		return err
	}
	repository, err := api.GetRepository.Call(ctx, w.bob, api.RepositoryRef{Owner: w.alice.PubKey(), Name: p.name})
	if !slices.ContainsFunc(repository.Branches, func(name string) bool { return strings.HasPrefix(name, "agent/") }) {
		return errors.Join(err, errors.New("the agent pushed no branch"))
	}
	// The follow-up needs the installed dependencies to be restored. No project ignores its build's files.
	if _, err := h.ask(ctx, sdk.Reply(prompt, "cat fix"), "^passed"+notPushed); err != nil {
		return err
	}
	t.Toolchains++
	return nil
}

func (w *world) cloneURL(p *place) string {
	return w.config().URL + gitrepo.Path(w.alice.PubKey(), p.name)
}

// timeStart reports the time from a mention until the program has the prompt, including a new checkout. It needs the
// container's clock to be this machine's.
func (w *world) timeStart(ctx context.Context, _ *tally) (err error) {
	p := &place{name: "timer"}
	if err := w.addChannel(ctx, p, true, []nostr.PubKey{w.bob.PubKey()}); err != nil {
		return err
	}
	if err := w.addRepository(ctx, p, projectFiles("go")); err != nil {
		return err
	}
	h, err := w.startHarness(ctx, "Timer", []string{p.id}, nil, []string{"--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	var delays []time.Duration
	for i := range startSamples + 1 {
		sent := time.Now()
		reply, err := h.ask(ctx, sdk.NewMessage(p.id, fmt.Sprintf("date -Ins # %d", i)), `^\d`)
		if err != nil {
			return err
		}
		started, err := time.Parse(time.RFC3339Nano, reply.Content)
		if err != nil {
			return err
		}
		delays = append(delays, started.Sub(sent).Round(time.Millisecond))
	}
	delays = delays[1:] // the first includes the harness's own start
	slices.Sort(delays)
	fmt.Fprintf(w.Out, "  From a mention to the program: %s at best, %s at the median\n",
		delays[0], delays[startSamples/2])
	return nil
}
