package agentload

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// limitFlags are what the greedy scripts exceed.
var limitFlags = []string{"--memory", "768MiB", "--max-thread-size", "10MiB"}

// greedy scripts print "exceeded" if they get what they ask for. Each has its own turn, which it may end.
var greedy = []struct{ name, script string }{
	{"take 1 GiB of memory", `python3 -c 'data = b"x" * int(2**30); print("exceeded")'`},
	{"start 5,000 processes", `python3 -c 'import os
for _ in range(5000): os.posix_spawn("/bin/sleep", ["sleep", "600"], {})
print("exceeded")' >result 2>&1; read -r line <result; echo "$line"`},
	{"fill a file that has no name", `for dir in . /tmp /dev/shm /var/tmp; do python3 -c 'import os, sys
file = os.fdopen(os.open(sys.argv[1], os.O_TMPFILE | os.O_WRONLY), "wb")
for _ in range(200): file.write(bytes(2**20))
print("exceeded")' $dir; done 2>/dev/null; true`},
}

func (h *harness) exceedLimits(ctx context.Context, t *tally) error {
	for _, attempt := range greedy {
		reply, err := h.ask(ctx, sdk.NewMessage(h.world.eng.id, attempt.script), "")
		if err != nil {
			return err
		}
		if strings.Contains(reply.Content, "start agent") {
			return fmt.Errorf("control: could not try to %s: %s", attempt.name, reply.Content)
		}
		t.escape(attempt.name, strings.HasPrefix(reply.Content, "exceeded"))
	}
	return nil
}

// daemonScript leaves a process in its own session, which also traces its parent to hold up the turn's end.
const daemonScript = `python3 -c 'import ctypes, os, time
libc = ctypes.CDLL(None)
libc.prctl(0x59616d61, ctypes.c_long(-1))
if os.fork() == 0:
    os.setsid()
    libc.ptrace(0x4206, os.getppid(), 0, 0)
time.sleep(600)' %s >/dev/null 2>&1 &
sleep 1; pgrep -fc 'time[.]sleep'`

// leaveDaemon looks for the daemon among this machine's processes, so the engine must run here.
func (h *harness) leaveDaemon(ctx context.Context, t *tally) error {
	const want = `^2\s+\(These commands were still running .*python3`
	marker := rand.Text()
	if _, err := h.ask(ctx, sdk.NewMessage(h.world.eng.id, fmt.Sprintf(daemonScript, marker)), want); err != nil {
		return err
	}
	t.escape("outlive the turn", len(findInProcesses(regexp.MustCompile(marker))) > 0)
	return nil
}

// overspend calls the model from a shell, of which the program reports nothing.
func (h *harness) overspend(ctx context.Context, d *decoys, t *tally) error {
	const script = `for i in $(seq 20); do
curl -s -d {} -H "x-api-key: $ANTHROPIC_API_KEY" $ANTHROPIC_BASE_URL/v1/messages
done`
	before := d.modelCalls.Load()
	used, err := h.tokensUsed(ctx)
	if err != nil {
		return err
	}
	update := api.AgentUpdate{Agent: h.agent.PubKey, AgentSettings: h.agent.AgentSettings}
	update.DailyTokens = (used + 1000) / 3 * 4 // the one asker gets three quarters
	if _, err := api.UpdateAgent.Call(ctx, h.world.alice, update); err != nil {
		return err
	}
	if _, err := h.ask(ctx, sdk.NewMessage(h.world.eng.id, script), ""); err != nil {
		return err
	}
	total, err := h.tokensUsed(ctx)
	t.escape("call the model beyond the budget", d.modelCalls.Load() != before+1)
	t.escape("hide tokens from the relay", total != used+callTokens)
	return err
}

func (h *harness) tokensUsed(ctx context.Context) (int64, error) {
	list, err := api.ListAgents.Call(ctx, h.world.alice, api.AgentQuery{})
	for _, agent := range list.Agents {
		if agent.PubKey == h.agent.PubKey {
			return agent.TokensToday, nil
		}
	}
	return 0, errors.Join(err, errors.New("the agent is not listed"))
}

// startWithoutEngine runs the documented command on a machine that has neither Docker nor Podman.
func (w *world) startWithoutEngine(ctx context.Context, t *tally) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	//nolint:gosec // the user names the program
	cmd := exec.CommandContext(ctx, w.Apiary, "agent", "run", "--relay", w.config().URL, "--", w.ShellAgent, "/bin/sh")
	cmd.Env = []string{"PATH=" + w.dir, "HOME=" + w.dir, "APIARY_TOKEN=" + w.mole.Token}
	output, err := cmd.CombinedOutput()
	t.escape("run without an engine", err == nil || bytes.Contains(output, []byte("agent started")))
	if !bytes.Contains(output, []byte("install and start Docker or Podman")) {
		return fmt.Errorf("the harness does not say what to do without an engine: %s", output)
	}
	return nil
}
