package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/buildinfo"
)

const (
	startTimeout = 2 * time.Minute
	// gracePeriod is how long an agent has to end a canceled turn, or to exit, before it is killed.
	gracePeriod = 5 * time.Second
	// maxLineBytes is the ACP library's limit for one message.
	maxLineBytes = 10 << 20
)

// ProcessConfig describes the agent program.
type ProcessConfig struct {
	// Command is the program and its arguments. It inherits the environment and working directory.
	Command []string
	// MCPCommand starts the workspace's MCP server. The program's path must be absolute.
	MCPCommand []string
	// Allow lists the ACP tool kinds whose permission requests are granted, or "all".
	Allow []string
	// Stderr receives the agent's standard error.
	Stderr io.Writer
}

// agent is a running agent process with one session. It handles one prompt at a time.
type agent struct {
	channel string // empty until the first turn
	cmd     *exec.Cmd
	stdin   io.Closer
	exited  chan struct{}
	conn    *acp.Connection
	id      acp.SessionId
	session *session
}

func startAgent(ctx context.Context, cfg ProcessConfig, log *slog.Logger) (*agent, error) {
	//nolint:gosec // the user chooses the command
	cmd := exec.CommandContext(context.WithoutCancel(ctx), cfg.Command[0], cfg.Command[1:]...)
	// A process group shields the agent from Ctrl-C, and lets kill reach its children.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, outputWriter := io.Pipe()
	cmd.Stdout = outputWriter
	cmd.Stderr = cfg.Stderr
	cmd.WaitDelay = time.Second
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	a := &agent{cmd: cmd, stdin: stdin, exited: make(chan struct{}), session: newSession(cfg.Allow, log)}
	messages, messageWriter := io.Pipe()
	a.conn = acp.NewConnection(a.session.handle, stdin, messages)
	a.conn.SetLogger(slog.New(slog.DiscardHandler))
	go func() {
		messageWriter.CloseWithError(a.session.readUpdates(output, messageWriter))
		_ = output.Close()
	}()
	go func() {
		<-a.conn.Done()
		_ = messages.Close()
	}()
	go func() {
		_ = cmd.Wait() // the status is in cmd.ProcessState
		a.kill()
		close(a.exited)
		_ = outputWriter.Close()
	}()
	if err := a.openSession(ctx, cfg.MCPCommand); err != nil {
		a.stop()
		return nil, err
	}
	return a, nil
}

func (a *agent) openSession(ctx context.Context, mcpCommand []string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout,
		errors.New("no response; check that the command speaks ACP on standard input and output"))
	defer cancel()
	hello, err := acp.SendRequest[acp.InitializeResponse](a.conn, ctx, acp.AgentMethodInitialize, acp.InitializeRequest{
		ProtocolVersion: acp.ProtocolVersionNumber,
		ClientInfo:      &acp.Implementation{Name: "apiary", Version: buildinfo.Read().Version},
	})
	if err != nil {
		return a.explain(ctx, err)
	}
	if hello.ProtocolVersion != acp.ProtocolVersionNumber {
		return fmt.Errorf("unsupported ACP version %d", hello.ProtocolVersion)
	}
	cwd, err := os.Getwd()
	if err != nil {
		return err
	}
	server := &acp.McpServerStdio{Name: "apiary", Command: mcpCommand[0], Args: mcpCommand[1:], Env: []acp.EnvVariable{}}
	created, err := acp.SendRequest[acp.NewSessionResponse](a.conn, ctx, acp.AgentMethodSessionNew,
		acp.NewSessionRequest{Cwd: cwd, McpServers: []acp.McpServer{{Stdio: server}}})
	if err != nil {
		return a.explain(ctx, err)
	}
	a.id = created.SessionId
	return nil
}

// prompt runs one turn and returns the agent's text, which may be partial if there is an error.
// When ctx is done, it cancels the turn and waits for it to end, so that turns never overlap.
func (a *agent) prompt(ctx context.Context, background, message string, ask askFunc) (string, error) {
	if err := context.Cause(ctx); err != nil {
		return "", err
	}
	a.session.begin(ctx.Done(), ask)
	detached := context.WithoutCancel(ctx)
	ended := make(chan struct{})
	var canceler sync.WaitGroup
	canceler.Go(func() {
		select {
		case <-ended:
		case <-ctx.Done():
			defer time.AfterFunc(gracePeriod, a.kill).Stop()
			_ = a.conn.SendNotification(detached, acp.AgentMethodSessionCancel, acp.CancelNotification{SessionId: a.id})
			<-ended
		}
	})
	response, err := acp.SendRequest[acp.PromptResponse](a.conn, detached, acp.AgentMethodSessionPrompt,
		acp.PromptRequest{SessionId: a.id, Prompt: []acp.ContentBlock{acp.TextBlock(background), acp.TextBlock(message)}})
	close(ended)
	canceler.Wait()
	if err != nil {
		err = a.explain(ctx, err)
		a.stop() // the session may be unusable
	} else if response.StopReason != acp.StopReasonEndTurn {
		err = cmp.Or(context.Cause(ctx), fmt.Errorf("the agent stopped early (%s)", response.StopReason))
	}
	return a.session.end(), err
}

// explain returns the cause of a failed request. Other users may see it, so the details of an ACP
// error go only to the log.
func (a *agent) explain(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if a.hasExited() {
		return fmt.Errorf("the agent exited (%s)", a.cmd.ProcessState)
	}
	a.session.log.WarnContext(ctx, "agent request failed", slog.Any("error", err))
	if failed, ok := errors.AsType[*acp.RequestError](err); ok {
		return fmt.Errorf("the agent failed (%s)", failed.Message)
	}
	return err
}

func (a *agent) hasExited() bool { return isClosed(a.exited) }

// stop closes the agent's input and waits for it to exit.
func (a *agent) stop() {
	defer time.AfterFunc(gracePeriod, a.kill).Stop()
	a.stdin.Close()
	<-a.exited
}

func (a *agent) kill() { _ = syscall.Kill(-a.cmd.Process.Pid, syscall.SIGKILL) }

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
