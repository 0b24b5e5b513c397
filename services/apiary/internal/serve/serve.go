package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/declaration"
)

// adminFile holds the address of the admin listener while the process runs.
const adminFile = "admin.addr"

// Run runs the all-in-one until ctx is done. It writes the startup banner to cmd.Out and logs to
// cmd.Err.
func Run(ctx context.Context, cfg Config, cmd command.Env) (err error) {
	path, err := cfg.Dir()
	if err != nil {
		return err
	}
	if !cfg.Postgres.URL.IsSet() {
		if err := CheckLocalDatabase(path); err != nil {
			return err
		}
	}
	var declared *api.Declaration
	if cfg.Communities != "" {
		loaded, err := declaration.Load(cfg.Communities)
		if err != nil {
			return command.WithCode(command.Usage, err)
		}
		declared = &loaded
	}
	dir, err := datadir.Open(path)
	if err != nil {
		return explainDataDirError(err)
	}
	var p *process
	defer func() { err = errors.Join(err, closeDataDir(dir, p)) }()
	if err := checkListen(ctx, cfg.Services.Gateway.Listen); err != nil {
		return err
	}
	if cfg.Process.Admin.Listen, err = resolveAdminAddress(ctx, cfg.Process.Admin.Listen); err != nil {
		return err
	}
	cfg.Process.QuietFailure = true
	cfg.Process.GCPercent = gcPercent
	loaded := cmd.Loaded
	cmd.Loaded = nil // the process keeps cmd, and must not keep the parser's model of all commands
	return boot.Serve(ctx, "apiary", cfg.Process, loaded, cmd.Err,
		func(env *boot.Process) (_ lifecycle.Service, err error) {
			if p, err = newProcess(cfg, dir, env, cmd); err == nil {
				p.declared = declared
			}
			return p, err
		})
}

// closeDataDir unlocks the directory. After a failed start it also removes the files that were just
// created. p may be nil.
func closeDataDir(dir *datadir.Dir, p *process) error {
	switch {
	case p == nil:
		return dir.Discard()
	case p.locked:
		return dir.Close()
	}
	return errors.Join(p.discard(), dir.Discard())
}

// explainDataDirError adds a remedy to an error from datadir.Open.
func explainDataDirError(err error) error {
	how := howToSet("APIARY_DATA", "make up DATA=dir, apiary serve --data dir")
	if locked, ok := errors.AsType[*datadir.LockedError](err); ok {
		return fmt.Errorf("%w; stop it or choose another directory (%s)", locked, how)
	}
	return fmt.Errorf("%w; choose another directory (%s)", err, how)
}

// howToSet says how to change a setting: by its variable under systemd, and otherwise with one of commands.
func howToSet(variable, commands string) string {
	if os.Getenv("NOTIFY_SOCKET") != "" { //nolint:forbidigo // systemd sets it, so it is not a setting
		return "set " + variable + " in /etc/apiary.env"
	}
	return commands
}

// checkListen fails early if the client address is unavailable.
func checkListen(ctx context.Context, address string) error {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("address %s is already in use; choose another port (%s)",
			address, howToSet("APIARY_GATEWAY_LISTEN", "make up PORT=3001, apiary serve --listen 127.0.0.1:3001"))
	case err != nil:
		return fmt.Errorf("listen for clients: %w", err)
	}
	return listener.Close()
}

// resolveAdminAddress replaces autoAdmin with a free address. If another process binds that address
// first, startup fails.
func resolveAdminAddress(ctx context.Context, listen string) (string, error) {
	if listen != autoAdmin {
		return listen, nil
	}
	for _, candidate := range []string{config.Loopback(config.PortAdmin), config.Loopback(0)} {
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", candidate)
		if err != nil {
			continue
		}
		return listener.Addr().String(), listener.Close()
	}
	return "", errors.New("no free port for the admin server; set --admin.listen")
}

// writeAdminAddress writes adminFile and returns a function that removes it.
func writeAdminAddress(dir *datadir.Dir, addr net.Addr) (remove func() error, err error) {
	text := ""
	if addr != nil {
		text = addr.String()
	}
	path := dir.Path(adminFile)
	return func() error { return os.Remove(path) }, datadir.Replace(path, []byte(text+"\n"))
}

// AdminAddress returns the admin address of the server that runs in the data directory.
func AdminAddress(data string) (string, error) {
	content, err := os.ReadFile(data + "/" + adminFile) //nolint:gosec // the operator's directory
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("no server is running in %s", data)
	}
	if err != nil {
		return "", fmt.Errorf("read admin address: %w", err)
	}
	address := strings.TrimSpace(string(content))
	if address == "" {
		return "", fmt.Errorf("the server in %s has no admin listener (--admin.listen is empty)", data)
	}
	return address, nil
}

func componentLog(env *boot.Process, component string) *slog.Logger {
	return env.Log.With(slog.String("component", component))
}
