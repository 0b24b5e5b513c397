package agentload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// modelKey is the only key that the scripted models accept.
const modelKey = "key-of-the-scripted-model"

// inherited has the starts of the variables with which a harness finds its engine and the package registries.
var inherited = regexp.MustCompile(
	`^(PATH=|DOCKER_|CONTAINERS?_|XDG_|DBUS_|KUBERNETES_|SSL_CERT_|(?i:https|no)_(?i:proxy)=)`)

// harness is an "apiary agent run" process that can be restarted. It has its own home directory and few
// variables, so no program can find a real model's key or login.
type harness struct {
	world     *world
	agent     api.Agent
	home      string
	env, args []string
	cmd       *exec.Cmd
	log       strings.Builder
	// running ends when the process exits.
	running context.Context
}

// startHarness adds an agent to the channels, and runs it. The caller must call close.
func (w *world) startHarness(ctx context.Context, name string, channels, env, args []string) (h *harness, err error) {
	h = &harness{world: w, home: filepath.Join(w.dir, name), env: env, args: args}
	if h.agent, err = w.addAgent(ctx, name, channels...); err != nil {
		return nil, err
	}
	if err := os.Mkdir(h.home, 0o700); err != nil {
		return nil, err
	}
	return h, h.restart(ctx)
}

func (h *harness) data() string { return filepath.Join(h.home, "data") }

func (h *harness) restart(ctx context.Context) error {
	h.stop()
	w := h.world
	args := slices.Concat([]string{
		"agent", "run", "--relay", w.config().URL, "--data", h.data(),
		"--sandbox", w.Sandbox, "--image", w.Image, "--namespace", w.Namespace,
	}, h.args)
	home, err := os.UserHomeDir()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, w.Apiary, args...) //nolint:gosec // the user names the program
	// The engines keep their settings and images in the user's real home directory.
	engine := []string{"XDG_CONFIG_HOME=" + home + "/.config", "XDG_DATA_HOME=" + home + "/.local/share"}
	if _, err := os.Stat(home + "/.docker/config.json"); err == nil {
		engine = append(engine, "DOCKER_CONFIG="+home+"/.docker")
	}
	outer := slices.DeleteFunc(os.Environ(), func(entry string) bool { return !inherited.MatchString(entry) })
	cmd.Env = slices.Concat(engine, outer, []string{"HOME=" + h.home, "APIARY_TOKEN=" + h.agent.Token}, h.env)
	cmd.Stderr = &h.log
	if err := cmd.Start(); err != nil {
		return err
	}
	running, exited := context.WithCancel(context.WithoutCancel(ctx))
	h.cmd = cmd
	h.running = running
	go func() {
		_ = cmd.Wait() // the log has any error
		exited()
	}()
	return nil
}

func (h *harness) stop() {
	if h.cmd != nil {
		_ = h.cmd.Process.Signal(os.Interrupt)
		<-h.running.Done()
		h.cmd = nil
	}
}

// close stops the process, and adds its log to a failure.
func (h *harness) close(err *error) {
	h.stop()
	if *err != nil {
		*err = fmt.Errorf("%w\n%s's log:\n%s", *err, h.agent.Name, &h.log)
	}
}

// send prompts the agent as Bob, who is not its owner.
func (h *harness) send(ctx context.Context, prompt *nostr.Event) error {
	return publish(ctx, h.world.bob, sdk.Mention(prompt, h.agent.PubKey))
}

func (h *harness) awaitReply(ctx context.Context, prompt *nostr.Event) (reply sdk.Event, err error) {
	channel, _ := prompt.Channel()
	filter := sdk.Tagged('h', []string{channel}, nostr.KindChat)
	filter.Since = new(prompt.CreatedAt - nostr.MaxMessageLead - 1)
	err = await(ctx, "the reply to "+prompt.Content, func() (bool, error) {
		messages, err := h.world.bob.Query(ctx, filter)
		for _, reply = range messages {
			for tag := range reply.Tags.All(kind.AgentReplyTag) {
				if tag.Value() == prompt.ID.String() {
					return true, nil
				}
			}
		}
		return false, errors.Join(err, h.running.Err())
	})
	return reply, err
}

// ask sends a prompt, and fails unless the reply matches a regular expression.
func (h *harness) ask(ctx context.Context, prompt *nostr.Event, want string) (sdk.Event, error) {
	if err := h.send(ctx, prompt); err != nil {
		return sdk.Event{}, err
	}
	return h.expectReply(ctx, prompt, want)
}

// expectReply is like ask for a prompt that has been sent.
func (h *harness) expectReply(ctx context.Context, prompt *nostr.Event, want string) (sdk.Event, error) {
	reply, err := h.awaitReply(ctx, prompt)
	if err == nil && !regexp.MustCompile(want).MatchString(reply.Content) {
		err = fmt.Errorf("the reply to %q is %q, want %q", prompt.Content, reply.Content, want)
	}
	return reply, err
}
