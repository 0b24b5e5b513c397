package overload

import (
	"context"
	_ "embed" // for the script
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

//go:embed browser.mjs
var browserScript string

// lobby is the channel of the people in the browser.
const lobby = "lobby"

// browserState is the script's answer to a command.
type browserState struct {
	// Messages counts the bystander's messages. Missing counts those that another page does not show once.
	Messages int `json:"messages"`
	Missing  int `json:"missing"`
	// Errors lists the bystander's failed requests and closed sockets.
	Errors []string `json:"errors"`
	// Shed counts the bystander's typing and presence events that were refused. They are not Errors.
	Shed int `json:"shed"`
	// Notices lists what the pages have said about their connection, such as "Catching up".
	Notices []string `json:"notices"`
}

// browser is Chromium with the web app of three people. A bystander posts every ten seconds. The second
// person loses their gateway, and the third arrives during the flood. Both must end up with every message.
type browser struct {
	cmd      *exec.Cmd
	commands io.WriteCloser
	answers  *json.Decoder
}

// startBrowser runs the script in dir, against the balancer at addr.
func startBrowser(ctx context.Context, dir, addr string) (*browser, error) {
	var people []map[string]string
	for i, name := range []string{"Bystander", "Displaced", "Connecting"} {
		key := sim.NewKey()
		if err := joinLobby(ctx, client.Config{URL: "ws://localhost", Addr: addr, Key: key}, name, i == 0); err != nil {
			return nil, fmt.Errorf("prepare the browser's users: %w", err)
		}
		people = append(people, map[string]string{"secret": key.Hex(), "pubkey": key.PubKey().String()})
	}
	_, port, _ := net.SplitHostPort(addr) // the users have just connected to addr
	scene, err := json.Marshal(map[string]any{"origin": "http://localhost:" + port, "channel": lobby, "people": people})
	if err != nil {
		return nil, err
	}
	//nolint:gosec // not user input
	b := &browser{cmd: exec.CommandContext(ctx, "node", "--input-type=module", "--eval", browserScript, string(scene))}
	b.cmd.Dir = dir
	b.cmd.Stderr = os.Stderr
	if b.commands, err = b.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	output, err := b.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	b.answers = json.NewDecoder(output)
	return b, b.cmd.Start()
}

func joinLobby(ctx context.Context, cfg client.Config, name string, create bool) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	u := sim.NewUser(cfg)
	defer u.Close()
	if err := u.Connect(ctx); err != nil {
		return err
	}
	if _, err := u.Publish(ctx, nostr.KindMetadata, fmt.Sprintf(`{"name":%q}`, name)); err != nil {
		return err
	}
	if create {
		return u.CreateChannel(ctx, lobby)
	}
	_, err := u.Publish(ctx, nostr.KindJoinRequest, "", nostr.Tag{"h", lobby})
	return err
}

// do sends one of the script's commands, and waits for its answer.
func (b *browser) do(command string) (state browserState, err error) {
	fmt.Fprintln(b.commands, command) // if the script has exited, the read fails too
	if err := b.answers.Decode(&state); err != nil {
		return state, fmt.Errorf("browser command %q: %w", command, err)
	}
	return state, nil
}

func (b *browser) close() error { return errors.Join(b.commands.Close(), b.cmd.Wait()) }
