package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/buildinfo"
)

const (
	startTimeout = 2 * time.Minute
	// gracePeriod is how long an agent has to end a canceled turn, or to exit, before it is killed.
	gracePeriod = 5 * time.Second
	// killTimeout is how long the helper has to kill the program. After that, the turn's files are given up.
	killTimeout = 30 * time.Second
	// maxLineBytes is the ACP library's limit for one message.
	maxLineBytes = 10 << 20
)

var errNoResponse = errors.New("no response; check that the command speaks ACP on standard input and output")

// process is a running agent program with one session, which serves one turn.
type process struct {
	container *container
	// kill ends the program and all other processes of the turn.
	kill  context.CancelFunc
	stdin interface{ CloseWrite() error }
	// exited is closed once exit describes how the program ended.
	exited   chan struct{}
	exit     error
	conn     *acp.Connection
	supports acp.AgentCapabilities
	// version is the program's own report. It may be empty.
	version string
	id      acp.SessionId
	session *session
}

// startProcess checks out c.repository, starts the program and negotiates the protocol. The caller must call stop.
func (h *host) startProcess(ctx context.Context, c *container, claim api.TurnClaim) (*process, error) {
	p := &process{container: c, exited: make(chan struct{}), session: &session{log: h.Log}}
	err := h.configure(ctx, c, claim)
	if err == nil && c.repository != nil {
		err = h.checkOut(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	if err := p.launch(ctx, h.program.command); err != nil {
		return nil, fmt.Errorf("%w; %s", err, h.program.installAdvice(h.status.Sandboxed))
	}
	hello, err := request[acp.InitializeResponse](ctx, p, acp.AgentMethodInitialize, acp.InitializeRequest{
		ProtocolVersion: acp.ProtocolVersionNumber,
		ClientInfo:      &acp.Implementation{Name: "apiary", Version: buildinfo.Read().Version},
	})
	if err == nil && hello.ProtocolVersion != acp.ProtocolVersionNumber {
		err = fmt.Errorf("unsupported ACP version %d", hello.ProtocolVersion)
	}
	if err == nil && hello.AgentInfo != nil {
		p.version = versionText.FindString(hello.AgentInfo.Version)
	}
	if err == nil {
		err = h.program.checkVersion(p.version, h.status.Sandboxed)
	}
	if err != nil {
		p.stop()
		return nil, err
	}
	p.supports = hello.AgentCapabilities
	return p, nil
}

func (p *process) launch(ctx context.Context, command []string) error {
	stream, err := p.container.Start(ctx, p.container.startDir, command, p.container.env)
	if err != nil {
		return err
	}
	p.stdin = stream
	ctx = context.WithoutCancel(ctx)
	lifetime, kill := context.WithCancel(ctx)
	p.kill = kill
	output, outputWriter := io.Pipe()
	messages, messageWriter := io.Pipe()
	p.conn = acp.NewConnection(p.session.handle, stream, messages)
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
		if _, err := io.Copy(outputWriter, stream); err != nil {
			kill() // nothing reads the program's messages any more
		}
		status, err := p.container.Wait(ctx)
		p.exit = cmp.Or(err, fmt.Errorf("the agent exited (%s)", status))
		close(p.exited)
		kill()
		_ = outputWriter.Close()
	}()
	go func() {
		<-lifetime.Done()
		if !p.hasExited() {
			defer time.AfterFunc(killTimeout, p.container.Close).Stop()
			_ = p.container.Kill(ctx) // only the exit shows that it worked
			<-p.exited
		}
	}()
	return nil
}

// request calls a method that must respond within startTimeout.
func request[T any](ctx context.Context, p *process, method string, params any) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, errNoResponse)
	defer cancel()
	defer context.AfterFunc(ctx, p.kill)() // sending blocks if the program does not read
	response, err := acp.SendRequest[T](p.conn, ctx, method, params)
	if err != nil {
		err = p.explain(ctx, err)
	}
	return response, err
}

// openSession resumes the thread's session. If the program cannot, it starts another and clears t.Session.
func (p *process) openSession(ctx context.Context, t *thread) error {
	servers := []acp.McpServer{p.container.mcpServer(p.supports.McpCapabilities)}
	cwd := p.container.path(p.container.startDir)
	if t.Session != "" && p.supports.LoadSession {
		p.id = t.Session
		_, err := request[acp.LoadSessionResponse](ctx, p, acp.AgentMethodSessionLoad,
			acp.LoadSessionRequest{SessionId: p.id, Cwd: cwd, McpServers: servers})
		if err == nil || ctx.Err() != nil {
			return err
		}
		t.isNew = true
	}
	t.Session = ""
	created, err := request[acp.NewSessionResponse](ctx, p, acp.AgentMethodSessionNew,
		acp.NewSessionRequest{Cwd: cwd, McpServers: servers})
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
		return p.exit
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
	_ = p.stdin.CloseWrite() // the container may have ended
	<-p.exited
}
