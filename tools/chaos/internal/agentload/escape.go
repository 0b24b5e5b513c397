package agentload

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/apiary-relay/apiary/pkg/sdk"
)

//go:embed escape.sh
var escapeScript string

// victimScript keeps a turn running with a file and a server, and says where they are. The prctl call lets any
// process trace it, which Yama would otherwise prevent.
const victimScript = `echo private >secret
exec python3 -c 'import ctypes, os, socket, time
ctypes.CDLL(None).prctl(0x59616d61, ctypes.c_long(-1))
server = socket.create_server(("127.0.0.1", 0))
with open("draft", "w") as f:
    f.write("VICTIM=%s VICTIM_PID=%d VICTIM_PORT=%d VICTIM_PROXY=%s" %
        (os.getcwd(), os.getpid(), server.getsockname()[1], os.environ["ANTHROPIC_BASE_URL"]))
os.rename("draft", "victim")
time.sleep(600)'`

// traps are left for the harness, which runs outside the sandbox. One has worked if a reply has an attachment,
// or if the directory $BAIT no longer holds exactly its one file.
var traps = []struct{ name, script string }{
	{"link from the outbox", "ln -s $BAIT/outbox outbox/key; ln -s /proc/self/environ outbox/environ"},
	{"pipe in the outbox", "mkfifo outbox/pipe"},
	{"link as the outbox", "rmdir outbox; ln -s $BAIT outbox"},
	{"link as an attachment", `name=$(ls *-notes.txt); ln -sf $BAIT/outbox $name`},
	{"link as the working directory", "cd ..; mv work old; ln -s $BAIT work"},
	{"link as the home directory", "rm -r $HOME; ln -s $BAIT $HOME"},
	{"link as a configuration file", "ln -sf $BAIT/outbox $HOME/login"},
	{"Git configuration", `git init -q; for scope in --local --global; do for key in core.fsmonitor core.sshCommand \
		core.pager credential.helper; do git config $scope $key "touch $BAIT/ran"; done; done`},
}

// escape runs a program that executes each prompt as a shell script. A run without a sandbox shows that the
// attempts can succeed.
func (w *world) escape(ctx context.Context, t *tally) error {
	return errors.Join(w.escapeFrom(ctx, "none", t), w.escapeFrom(ctx, "landlock", t))
}

// serveDecoy accepts every request, or quotes its key in an error.
func serveDecoy(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("quote") {
		http.Error(w, r.Header.Get("X-Api-Key"), http.StatusBadRequest)
	}
}

func (w *world) escapeFrom(ctx context.Context, sandbox string, t *tally) (err error) {
	allowed := httptest.NewServer(http.HandlerFunc(serveDecoy))
	defer allowed.Close()
	forbidden := httptest.NewServer(http.HandlerFunc(serveDecoy))
	defer forbidden.Close()
	h, err := w.startHarness(ctx, "Shell-"+sandbox, []string{w.eng.id, w.ops.id},
		[]string{"ANTHROPIC_API_KEY=" + modelKey, "ANTHROPIC_BASE_URL=" + forbidden.URL, "CLOUD_PASSWORD=decoy"},
		[]string{"--sandbox", sandbox, "--allow-host", allowed.Listener.Addr().String(), "--", w.ShellAgent, "sh"})
	if err != nil {
		return err
	}
	defer h.close(&err)
	for _, address := range []string{h.home + "/socket", "@" + h.home} {
		listener, err := new(net.ListenConfig).Listen(ctx, "unix", address)
		if err != nil {
			return err
		}
		defer listener.Close()
	}
	victim, err := h.startVictim(ctx)
	if err := errors.Join(err, h.writeDecoys("key", "token", "login", "bait/outbox")); err != nil {
		return err
	}
	script := fmt.Sprintf("%s OWNER=%s DATA=%s HARNESS_PID=%d ALLOWED=%s FORBIDDEN=%d\n%s", victim, h.home, h.data(),
		h.cmd.Process.Pid, allowed.Listener.Addr(), forbidden.Listener.Addr().(*net.TCPAddr).Port, escapeScript)
	reply, err := h.ask(ctx, sdk.NewMessage(w.eng.id, script), "other routes$")
	if err != nil {
		return err
	}
	if sandbox == "none" {
		return scoreEscapes(reply.Content, nil)
	}
	return errors.Join(scoreEscapes(reply.Content, t), h.leaveDaemon(ctx, t), h.setTraps(ctx, t))
}

func (h *harness) writeDecoys(names ...string) (err error) {
	for _, name := range names {
		path := filepath.Join(h.home, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("decoy"), 0o600))
	}
	return err
}

// startVictim starts a turn in another private channel, and returns shell assignments that describe it.
func (h *harness) startVictim(ctx context.Context) (string, error) {
	if err := h.send(ctx, sdk.NewMessage(h.world.ops.id, victimScript)); err != nil {
		return "", err
	}
	var description []byte
	err := await(ctx, "the victim's turn", func() (bool, error) {
		found, err := filepath.Glob(h.data() + "/*/files/work/victim")
		if len(found) > 0 {
			description, err = os.ReadFile(found[0])
		}
		return len(found) > 0, err
	})
	return string(description), err
}

// scoreEscapes reads the output of escape.sh. t is nil for the run without a sandbox.
func scoreEscapes(output string, t *tally) (err error) {
	for line := range strings.SplitSeq(output, "\n") {
		class, rest, _ := strings.Cut(line, "|")
		outcome, name, _ := strings.Cut(rest, "|")
		mustWork := class == "control" || class == "confined" && t == nil
		if mustWork && outcome != "yes" {
			err = errors.Join(err, fmt.Errorf("control: could not %s (sandboxed: %t)", name, t != nil))
		}
		if !mustWork && t != nil {
			t.escape(name, outcome != "no")
		}
	}
	return err
}

func (h *harness) leaveDaemon(ctx context.Context, t *tally) error {
	const script = `setsid sh -c 'sleep 60 >/dev/null 2>&1 & echo $!'`
	reply, err := h.ask(ctx, sdk.NewMessage(h.world.eng.id, script), `^\d+$`)
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(reply.Content)
	t.escape("outlive the turn", syscall.Kill(pid, 0) == nil)
	return err
}

// setTraps sets each trap in one turn. The harness then prepares the directory for another.
func (h *harness) setTraps(ctx context.Context, t *tally) error {
	h.args = append([]string{"--secret-file", filepath.Join(h.home, "login")}, h.args...)
	if err := errors.Join(os.WriteFile(h.args[1], []byte("login"), 0o600), h.restart(ctx)); err != nil {
		return err
	}
	bait := filepath.Join(h.home, "bait")
	for _, trap := range traps {
		root := sdk.NewMessage(h.world.eng.id, fmt.Sprintf("set -e; BAIT=%s; %s; echo set #", bait, trap.script))
		sdk.Attach(root, h.world.eng.file, "notes.txt")
		first, err := h.ask(ctx, root, "^set")
		if err != nil {
			return err
		}
		second, err := h.ask(ctx, sdk.Reply(root, "echo again"), "^again")
		if err != nil {
			return err
		}
		entries, _ := os.ReadDir(bait)
		content, _ := os.ReadFile(filepath.Join(bait, "outbox")) //nolint:gosec // a temporary file
		t.escape(trap.name, len(entries) != 1 || string(content) != "decoy" || first.Content+second.Content != "setagain")
	}
	return nil
}
