package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/buildinfo"
)

const (
	startTimeout = 2 * time.Minute
	// gracePeriod is how long an agent has to end a canceled turn, or to exit, before it is killed.
	gracePeriod = 5 * time.Second
	// maxLineBytes is the ACP library's limit for one message.
	maxLineBytes = 10 << 20
)

var errNoResponse = errors.New("no response; check that the command speaks ACP on standard input and output")

// process is a running agent program with one session, which serves one turn.
type process struct {
	// kill ends the program and its descendants.
	kill     context.CancelFunc
	proxy    *proxy
	cmd      *exec.Cmd
	stdin    io.Closer
	exited   chan struct{}
	conn     *acp.Connection
	supports acp.AgentCapabilities
	id       acp.SessionId
	session  *session
}

// startProcess starts the program and negotiates the protocol. The caller must call stop. fail is called if the
// turn cannot succeed.
func startProcess(ctx context.Context, h *host, t *thread, claim api.TurnClaim, fail func(error)) (*process, error) {
	via, err := startProxy(ctx, h, claim.Turn.Token, fail)
	if err != nil {
		return nil, err
	}
	lifetime, kill := context.WithCancel(context.WithoutCancel(ctx))
	p := &process{proxy: via, kill: kill, exited: make(chan struct{}), session: &session{log: h.Log}}
	if p.cmd, err = h.command(lifetime, t, via, claim); err == nil {
		err = p.launch(h.Stderr)
	}
	if err != nil {
		kill()
		via.close()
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

func (p *process) launch(stderr io.Writer) error {
	// SIGKILL would keep a sandbox from ending its processes. It follows after WaitDelay.
	p.cmd.Cancel = func() error { return p.signal(syscall.SIGTERM) }
	// A process group shields the agent from Ctrl-C, and lets signals reach its children.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, outputWriter := io.Pipe()
	p.cmd.Stdout = outputWriter
	if stderr != nil {
		// Given a file, exec would pass its descriptor. The program could then read what the owner types.
		p.cmd.Stderr = &programLog{out: stderr}
	}
	p.cmd.WaitDelay = gracePeriod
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
		_ = p.signal(syscall.SIGKILL)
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

// openSession resumes the thread's session. If the program cannot, it starts another and clears t.Session.
func (p *process) openSession(ctx context.Context, t *thread) error {
	servers := []acp.McpServer{p.proxy.mcpServer(p.supports.McpCapabilities)}
	if t.Session != "" && p.supports.LoadSession {
		p.id = t.Session
		_, err := request[acp.LoadSessionResponse](ctx, p, acp.AgentMethodSessionLoad,
			acp.LoadSessionRequest{SessionId: p.id, Cwd: t.dir(workDir), McpServers: servers})
		if err == nil || ctx.Err() != nil {
			return err
		}
		t.isNew = true
	}
	t.Session = ""
	created, err := request[acp.NewSessionResponse](ctx, p, acp.AgentMethodSessionNew,
		acp.NewSessionRequest{Cwd: t.dir(workDir), McpServers: servers})
	p.id = created.SessionId
	return err
}

// prompt runs one turn and records its output in w. When ctx is done, it cancels the turn and waits for it
// to end, so that the program saves its session.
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
		return p.explain(ctx, err)
	}
	w.setUsage(response.Usage)
	if response.StopReason != acp.StopReasonEndTurn {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("the agent stopped early (%s)", response.StopReason))
	}
	return context.Cause(ctx)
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

// stop closes the program's input and waits for it to exit. It can be repeated.
func (p *process) stop() {
	defer time.AfterFunc(gracePeriod, p.kill).Stop()
	p.stdin.Close()
	<-p.exited
	p.proxy.close()
}

func (p *process) signal(signal syscall.Signal) error {
	return syscall.Kill(-p.cmd.Process.Pid, signal)
}
