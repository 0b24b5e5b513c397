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
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/buildinfo"
)

const (
	startTimeout = 2 * time.Minute
	// gracePeriod is how long an agent has to end a canceled turn, or to exit, before it is killed.
	gracePeriod = 5 * time.Second
	// maxLineBytes is the ACP library's limit for one message.
	maxLineBytes = 10 << 20
)

var errNoResponse = errors.New("no response; check that the command speaks ACP on standard input and output")

// process is a running agent program with one session, which serves one thread. Threads share no process,
// so none can use another's credential, and a crash or a forced stop affects only one turn.
type process struct {
	// last is the latest turn, or nil.
	last *api.Turn
	// dir is a temporary directory for the thread's files.
	dir      string
	proxy    *proxy
	cmd      *exec.Cmd
	stdin    io.Closer
	exited   chan struct{}
	conn     *acp.Connection
	supports acp.AgentCapabilities
	id       acp.SessionId
	session  *session
}

// startProcess starts the program and negotiates the protocol. The caller must call stop.
func startProcess(ctx context.Context, cfg Config) (_ *process, err error) {
	p := &process{exited: make(chan struct{}), session: &session{log: cfg.Log}}
	if p.proxy, err = startProxy(ctx, cfg.Relay); err != nil {
		return nil, err
	}
	if p.dir, err = os.MkdirTemp("", "apiary-agent-"); err == nil {
		err = p.launch(ctx, cfg)
	}
	if err != nil {
		p.release()
		return nil, err
	}
	hello, err := request[acp.InitializeResponse](ctx, p, acp.AgentMethodInitialize, acp.InitializeRequest{
		ProtocolVersion: acp.ProtocolVersionNumber,
		ClientInfo:      &acp.Implementation{Name: "apiary", Version: buildinfo.Read().Version},
	})
	if err == nil && hello.ProtocolVersion != acp.ProtocolVersionNumber {
		err = fmt.Errorf("unsupported ACP version %d", hello.ProtocolVersion)
	}
	if err != nil {
		p.stop()
		return nil, err
	}
	p.supports = hello.AgentCapabilities
	return p, nil
}

func (p *process) launch(ctx context.Context, cfg Config) error {
	//nolint:gosec // the user chooses the command
	p.cmd = exec.CommandContext(context.WithoutCancel(ctx), cfg.Command[0], cfg.Command[1:]...)
	p.cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "APIARY_") })
	// Otherwise the apiary program would act as the owner, with the key or session in their home directory.
	p.cmd.Env = append(p.cmd.Env, "APIARY_KEY="+filepath.Join(p.dir, "client.key"))
	// A process group shields the agent from Ctrl-C, and lets kill reach its children.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, outputWriter := io.Pipe()
	p.cmd.Stdout = outputWriter
	p.cmd.Stderr = cfg.Stderr
	p.cmd.WaitDelay = time.Second
	stdin, err := p.cmd.StdinPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		return err
	}
	p.stdin = stdin
	messages, messageWriter := io.Pipe()
	p.conn = acp.NewConnection(p.session.handle, stdin, messages)
	p.conn.SetLogger(slog.New(slog.DiscardHandler))
	go func() {
		messageWriter.CloseWithError(p.session.readUpdates(output, messageWriter))
		_ = output.Close()
	}()
	go func() {
		<-p.conn.Done()
		_ = messages.Close()
	}()
	go func() {
		_ = p.cmd.Wait() // the status is in cmd.ProcessState
		p.kill()
		close(p.exited)
		_ = outputWriter.Close()
	}()
	return nil
}

// request calls a method that must respond within startTimeout.
func request[T any](ctx context.Context, p *process, method string, params any) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, errNoResponse)
	defer cancel()
	response, err := acp.SendRequest[T](p.conn, ctx, method, params)
	if err != nil {
		err = p.explain(ctx, err)
	}
	return response, err
}

// openSession must be called during a turn, because the agent connects to the MCP server.
func (p *process) openSession(ctx context.Context, cfg Config) error {
	created, err := request[acp.NewSessionResponse](ctx, p, acp.AgentMethodSessionNew, acp.NewSessionRequest{
		Cwd:        cmp.Or(cfg.WorkDir, p.dir),
		McpServers: []acp.McpServer{p.proxy.mcpServer(p.supports.McpCapabilities, cfg.Apiary)},
	})
	p.id = created.SessionId
	return err
}

// prompt runs one turn and records its output in w. When ctx is done, it cancels the turn and waits for it
// to end, so that turns never overlap.
func (p *process) prompt(ctx context.Context, blocks []acp.ContentBlock, w *work) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	p.session.work.Store(w)
	defer p.session.work.Store(nil)
	detached := context.WithoutCancel(ctx)
	ended := make(chan struct{})
	var canceler sync.WaitGroup
	canceler.Go(func() {
		select {
		case <-ended:
		case <-ctx.Done():
			defer time.AfterFunc(gracePeriod, p.kill).Stop()
			_ = p.conn.SendNotification(detached, acp.AgentMethodSessionCancel, acp.CancelNotification{SessionId: p.id})
			<-ended
		}
	})
	response, err := acp.SendRequest[acp.PromptResponse](p.conn, detached, acp.AgentMethodSessionPrompt,
		acp.PromptRequest{SessionId: p.id, Prompt: blocks})
	close(ended)
	canceler.Wait()
	if err != nil {
		err = p.explain(ctx, err)
		p.stop() // the session may be unusable
		return err
	}
	w.setUsage(response.Usage)
	if response.StopReason != acp.StopReasonEndTurn {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("the agent stopped early (%s)", response.StopReason))
	}
	return nil
}

// explain returns the cause of a failed request. Other users may see it, so the details of an ACP
// error go only to the log.
func (p *process) explain(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if p.hasExited() {
		return fmt.Errorf("the agent exited (%s)", p.cmd.ProcessState)
	}
	p.session.log.WarnContext(ctx, "agent request failed", slog.Any("error", err))
	if failed, ok := errors.AsType[*acp.RequestError](err); ok {
		return fmt.Errorf("the agent failed (%s)", failed.Message)
	}
	return err
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// stop closes the program's input, waits for it to exit and removes its files. It can be repeated.
func (p *process) stop() {
	defer time.AfterFunc(gracePeriod, p.kill).Stop()
	p.stdin.Close()
	<-p.exited
	p.release()
}

func (p *process) release() {
	p.proxy.close()
	os.RemoveAll(p.dir)
}

func (p *process) kill() { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) }
