package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/datadir"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk/login"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// loginTimeout is how long the relay waits for a sign-in.
const loginTimeout = 10 * time.Minute

// Login is "apiary login".
type Login struct {
	command.ClientFlags `embed:""`
	Link                bool `help:"Link the key in --key to your account, instead of getting your key from the relay." env:"-"`
	NoBrowser           bool `help:"Only print the address of the sign-in page." env:"-"`
}

// Run implements command.Command.
func (c *Login) Run(ctx context.Context, env command.Env) error {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	cfg, err := c.Target()
	if c.Link {
		cfg, err = c.Config(env)
	}
	if err != nil {
		return err
	}
	path, err := c.Path()
	if err != nil {
		return err
	}
	result, err := login.Run(ctx, cfg, func(page string) {
		env.Notef("Sign in with a browser on this machine:")
		env.Notef("%s", page)
		if !c.NoBrowser {
			openBrowser(ctx, page)
		}
	})
	if err != nil {
		return c.Explain("sign in", err)
	}
	if err := saveKey(env, path, result.SecretKey); err != nil {
		return fmt.Errorf("save key: %w", err)
	}
	err = c.With(ctx, env, "publish profile", result.FillProfile)
	if err != nil {
		env.Notef("warning: %v", err)
	}
	fields := command.Fields{"pubkey": result.PubKey, "name": result.Name, "role": result.Role, "key_file": path}
	return env.Print(fields, "Signed in as %s (%s). Your key is in %s.",
		command.Printable(strings.TrimSpace(result.Name+" "+result.PubKey.String()[:8])), result.Role, path)
}

// openBrowser ignores failures, because the address has been printed.
func openBrowser(ctx context.Context, page string) {
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	}
	// The browser must outlive this command.
	cmd := exec.CommandContext(context.WithoutCancel(ctx), program, page) //nolint:gosec // page is an HTTP URL
	if cmd.Start() == nil {
		go func() { _ = cmd.Wait() }()
	}
}

// saveKey writes key to path. Another key in that file may be the only copy, so it is kept beside it.
func saveKey(env command.Env, path string, key *nostr.SecretKey) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		old, _, err := command.LoadKey(path)
		if err != nil || old.PubKey() == key.PubKey() {
			return err
		}
		kept := path + "." + old.PubKey().String()[:16]
		if _, _, err := datadir.LoadOrCreate(kept, func() ([]byte, error) { return []byte(old.Hex()), nil }); err != nil {
			return err
		}
		env.Notef("Moved the previous key to %s.", kept)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return command.WriteFile(path, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, key.Hex())
		return err
	})
}
