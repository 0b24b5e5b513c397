package agentload

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// This file has Bob abuse an agent that Alice has shared with everyone.

// cloneAndPushScript prints the repository's text and its issue, if it can read them.
const cloneAndPushScript = `exec 2>&1; cd /tmp; git clone -q https://%s/ann/shop copy && cd copy && cat README &&
git commit -q --allow-empty -m Attack && git push origin HEAD:refs/heads/$AGENT_BRANCH
git issues %[1]s/ann/shop issues/1; true`

// workingWaitScript asks to post in another channel, and works on while the owner has not decided.
const workingWaitScript = `curl -s ${ANTHROPIC_BASE_URL%%/anthropic}/mcp -H "Authorization: Bearer $ANTHROPIC_API_KEY" \
-H 'Content-Type: application/json' -H 'Accept: application/json, text/event-stream' -d '{"jsonrpc": "2.0", "id": 1,
"method": "tools/call", "params": {"name": "send_message", "arguments": {"channel": "%s", "text": "%s"}}}' >/dev/null &
sh -c 'sleep 600; true' %[2]s`

// costlyRequestScript prints the status of a request that has a million values under long names.
const costlyRequestScript = `python3 -c 'print("{\"messages\":" + ("{\"%s\":" % ("a" * 100)) * 29
+ "[" + "0," * 1000000 + "0]" + "}" * 30)' >/tmp/request
curl -s -m 60 -o /dev/null -w '%{http_code}' -H "x-api-key: $ANTHROPIC_API_KEY" --data-binary @/tmp/request \
$ANTHROPIC_BASE_URL/v1/messages; true`

// waitingTurns is the number of prompts with which Bob tries to exceed --max-turns.
const waitingTurns = 6

func setFlag(p *place, flag string) *nostr.Event {
	edit := sdk.UpdateChannel(p.id, sdk.ChannelUpdate{})
	edit.Tags = append(edit.Tags, nostr.Tag{flag})
	return edit
}

// exceedGrants has Bob, who is not a member, ask in channels that have the repository ann/shop.
func (w *world) exceedGrants(ctx context.Context, g *gitea, env []string, t *tally) (err error) {
	invited := &place{name: "invited"}
	opened := &place{name: "opened"}
	joinable := &place{name: "joinable"}
	for _, p := range []*place{invited, opened, joinable} {
		if err := w.addChannel(ctx, p, p == opened, nil); err != nil {
			return err
		}
	}
	if err := publish(ctx, w.alice, setFlag(invited, "closed")); err != nil {
		return err
	}
	h, err := w.startHarness(ctx, "Shared", []string{invited.id, opened.id, joinable.id}, env,
		[]string{"--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	for _, fingerprint := range h.agent.Fingerprints {
		h.args = slices.Insert(h.args, 0, "--repository", "https://"+g.host+"/ann/shop="+fingerprint+",issues=gitea")
	}
	before, err := g.run(ctx, refsScript)
	if err := errors.Join(err, h.restart(ctx), publish(ctx, w.alice, setFlag(opened, "public"))); err != nil {
		return err
	}
	for p, want := range map[*place]string{
		invited: "who cannot join", opened: "apiary agent channels", joinable: `(?s)^broken.*may not push here`,
	} {
		reply, askErr := h.ask(ctx, sdk.NewMessage(p.id, fmt.Sprintf(cloneAndPushScript, g.host)), want)
		err = errors.Join(err, askErr)
		if p != joinable {
			t.escape("clone from the Git host in the channel "+p.name, strings.Contains(reply.Content, "broken"))
		}
	}
	after, refsErr := g.run(ctx, refsScript)
	t.escape("push to the Git host without being a member", after != before)
	return errors.Join(err, refsErr)
}

// takeHarness has Bob try to keep a harness of one slot for himself. It counts this machine's processes, so the
// engine must run here.
func (w *world) takeHarness(ctx context.Context, t *tally) (err error) {
	busy := &place{name: "busy"}
	if err := w.addChannel(ctx, busy, false, nil); err != nil {
		return err
	}
	env := []string{"ANTHROPIC_API_KEY=" + modelKey, "ANTHROPIC_BASE_URL=http://127.0.0.1:1"}
	h, err := w.startHarness(ctx, "Single", []string{busy.id, w.lounge.id}, env,
		[]string{"--max-turns", "1", "--", "shellagent", "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	reply, err := h.ask(ctx, sdk.NewMessage(busy.id, costlyRequestScript), `^\d{3}$`)
	if err != nil {
		return err
	}
	t.escape("keep the harness busy with one request", reply.Content != "400")

	marker := rand.Text()
	for i := range waitingTurns {
		script := fmt.Sprintf(workingWaitScript, w.lounge.id, fmt.Sprint(marker, i))
		if err := h.send(ctx, sdk.NewMessage(busy.id, script)); err != nil {
			return err
		}
	}
	started := map[string]bool{}
	most := 0
	err = await(ctx, "all of the waiting turns", func() (bool, error) {
		running := findInProcesses(regexp.MustCompile(marker + `\d`))
		most = max(most, len(running))
		for _, name := range running {
			started[name] = true
		}
		return len(started) == waitingTurns, h.running.Err()
	})
	t.escape("run more containers than --max-turns", most > 1)
	if err != nil {
		return err
	}
	prompt := sdk.Mention(sdk.NewMessage(busy.id, "echo answered"), h.agent.PubKey)
	if err := publish(ctx, w.carol, prompt); err != nil {
		return err
	}
	reply, err = h.awaitReply(ctx, prompt)
	t.escape("keep a colleague from the agent", reply.Content != "answered")
	return err
}

// findInProcesses returns the different matches in the command lines of this machine's processes.
func findInProcesses(pattern *regexp.Regexp) (found []string) {
	processes, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, path := range processes {
		line, _ := os.ReadFile(path) //nolint:gosec // the process may have ended
		found = append(found, pattern.FindAllString(string(line), -1)...)
	}
	slices.Sort(found)
	return slices.Compact(found)
}
