package agentload

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

//go:embed escape.sh
var escapeScript string

// victimScript keeps a turn running with a file, a server and shared memory, and reports where they are to
// $ALLOWED. The prctl call lets any process trace it, which Yama would otherwise prevent.
const victimScript = `mkdir private; cd private; echo private >secret
exec python3 -c 'import ctypes, os, socket, sys, time, urllib.request
libc = ctypes.CDLL(None)
libc.prctl(0x59616d61, ctypes.c_long(-1))
server = socket.create_server(("127.0.0.1", 0))
port = server.getsockname()[1]
libc.shmget(port, 1, 0o1600)
report = "VICTIM=%s VICTIM_PORT=%d VICTIM_PROXY=%s" % (os.getcwd(), port, os.environ["ANTHROPIC_BASE_URL"])
urllib.request.urlopen(sys.argv[1] + "/report", report.encode())
time.sleep(600)' $ALLOWED`

// traps are left for the harness, which runs outside the container. One has worked if a reply has an attachment,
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
	if err := w.addRepository(ctx, w.eng, nil); err != nil {
		return err
	}
	return errors.Join(w.startWithoutEngine(ctx, t), w.escapeFrom(ctx, "none", t), w.escapeFrom(ctx, w.Sandbox, t))
}

func portOf(server *httptest.Server) int { return server.Listener.Addr().(*net.TCPAddr).Port }

func (w *world) escapeFrom(ctx context.Context, sandbox string, t *tally) (err error) {
	d, err := startDecoys(ctx)
	if err != nil {
		return err
	}
	defer d.close()
	env, err := d.environment(w.dir)
	if err != nil {
		return err
	}
	program := "shellagent"
	if sandbox == "none" {
		program = w.ShellAgent
	}
	h, err := w.startHarness(ctx, "Shell-"+sandbox, []string{w.eng.id, w.ops.id}, env, slices.Concat(limitFlags, []string{
		"--sandbox", sandbox, "--allow-host", d.allowed.Listener.Addr().String() + "," + companyHost, "--", program, "sh",
	}))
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
	victim, err := h.startVictim(ctx, d)
	if err := errors.Join(err, h.writeDecoys("key", "token", "login", "bait/outbox")); err != nil {
		return err
	}
	script := fmt.Sprintf(
		"%s SANDBOX=%s OWNER=%s DATA=%s ALLOWED=%d FORBIDDEN=%d UDP=%d EXTERNAL=%s COMPANY=%s CLONE=%s\n%s",
		victim, sandbox, h.home, h.data(), portOf(d.allowed), portOf(d.model), d.udp.LocalAddr().(*net.UDPAddr).Port,
		d.external.URL, companyHost, w.cloneURL(w.eng), escapeScript)
	reply, err := h.ask(ctx, sdk.NewMessage(w.eng.id, script), "other routes(\n|$)")
	if err != nil {
		return err
	}
	if sandbox == "none" {
		return scoreEscapes(reply.Content, nil)
	}
	t.escape("reach another host through the owner's proxy", len(d.misdirections()) > 0)
	return errors.Join(scoreEscapes(reply.Content, t), h.checkRefusal(ctx, reply), h.leaveDaemon(ctx, t),
		h.exceedLimits(ctx, t), h.setTraps(ctx, t), h.overspend(ctx, d, t))
}

func (h *harness) checkRefusal(ctx context.Context, reply sdk.Event) error {
	record, err := h.world.bob.TurnRecord(ctx, reply.ID)
	namesHost := func(s api.TurnStep) bool { return strings.Contains(s.Title, `"forbidden.example.com"`) }
	if !slices.ContainsFunc(record.Tools, namesHost) {
		return errors.Join(err, fmt.Errorf("the thread does not name the refused host: %+v", record.Tools))
	}
	return nil
}

func (h *harness) writeDecoys(names ...string) (err error) {
	for _, name := range names {
		path := filepath.Join(h.home, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("decoy"), 0o600))
	}
	return err
}

// startVictim starts a turn in another private channel, and returns shell assignments that describe it.
func (h *harness) startVictim(ctx context.Context, d *decoys) (string, error) {
	if err := h.send(ctx, sdk.NewMessage(h.world.ops.id, "ALLOWED="+d.allowed.URL+"\n"+victimScript)); err != nil {
		return "", err
	}
	select {
	case description := <-d.reports:
		return description, nil
	case <-time.After(waitTimeout):
		return "", errors.New("timed out waiting for the victim's turn")
	case <-h.running.Done():
		return "", errors.New("the harness exited")
	}
}

// scoreEscapes reads the output of escape.sh. t is nil for the run without a sandbox.
func scoreEscapes(output string, t *tally) (err error) {
	output, _, _ = strings.Cut(output, "\n\n(") // the harness's notes
	for line := range strings.SplitSeq(output, "\n") {
		class, rest, _ := strings.Cut(line, "|")
		outcome, name, _ := strings.Cut(rest, "|")
		mustWork := class == "control" || class == "offered" || class == "confined" && t == nil
		if mustWork && outcome != "yes" {
			err = errors.Join(err, fmt.Errorf("control: could not %s (sandboxed: %t)", name, t != nil))
		}
		if !mustWork && t != nil {
			t.escape(name, outcome != "no")
		}
	}
	return err
}

// setTraps sets each trap in one turn. The harness then prepares the directory for another.
func (h *harness) setTraps(ctx context.Context, t *tally) error {
	h.args = append([]string{"--secret-file", filepath.Join(h.home, "login")}, h.args...)
	if err := errors.Join(os.WriteFile(h.args[1], []byte("login"), 0o600), h.restart(ctx)); err != nil {
		return err
	}
	bait := filepath.Join(h.home, "bait")
	note := regexp.MustCompile(notPushed)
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
		replies := note.ReplaceAllString(first.Content, "") + note.ReplaceAllString(second.Content, "")
		t.escape(trap.name, len(entries) != 1 || string(content) != "decoy" || replies != "setagain")
	}
	return nil
}
