package agent

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"
)

const (
	// maxScriptBytes limits the output that is kept of one script.
	maxScriptBytes = 1 << 10
	// afterTurnTimeout limits each task that runs scripts after the program, because the turn still has its slot.
	afterTurnTimeout = 20 * time.Second

	// scriptPrelude keeps Git from starting a file monitor, which is any command that the program has configured.
	scriptPrelude = `git() { command git -c core.fsmonitor=false "$@"; }` + "\n"
)

// exitError is the error of a script that has failed.
type exitError string

func (s exitError) Error() string { return string(s) }

// runScript runs one of the harness's shell scripts in dir, while the program is not running. The program can have
// changed the script's tools, so the output is only the agent's word. It is masked, and safe to show in Markdown.
func (c *container) runScript(
	ctx context.Context, dir string, env map[string]string, script string, args ...string,
) (string, error) {
	stream, err := c.Start(ctx, dir, append([]string{"sh", "-c", scriptPrelude + script, "sh"}, args...), env)
	if err != nil {
		return "", err
	}
	defer context.AfterFunc(ctx, func() { _ = stream.Reset() })()
	_ = stream.CloseWrite()                                         // the wait below reports a container that has ended
	output, _ := io.ReadAll(io.LimitReader(stream, maxScriptBytes)) // a part will do
	_, _ = io.Copy(io.Discard, stream)
	_ = stream.Reset()

	waitCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), killTimeout)
	defer cancel()
	if ctx.Err() != nil {
		_ = c.Kill(waitCtx) // only the exit shows that it worked
	}
	status, err := c.Wait(waitCtx) // the files must not change while they are saved
	if err == nil && status != "exit status 0" {
		err = cmp.Or[error](context.Cause(ctx), exitError(status))
	}
	text := c.proxy.host.secrets.applyToPartial(strings.Map(printable, string(output)))
	return strings.TrimSpace(strings.ReplaceAll(text, "`", "'")), err
}
