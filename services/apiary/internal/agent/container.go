package agent

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/engine"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

const (
	// containerTimeout limits a start, which can include pulling the image and waiting for a node.
	containerTimeout = 10 * time.Minute
	// transferTimeout limits each copy of a thread's files.
	transferTimeout = 5 * time.Minute
)

// container is where one turn runs. With --sandbox none, it is only a helper process and a temporary directory.
type container struct {
	*helper.Client
	helper.Ready
	inEngine engine.Container
	// root is the container's path of the thread's files.
	root  string
	proxy *proxy
	// isNew is true if the container has no files of an earlier turn.
	isNew bool
	// repository is the one to check out, or nil. checkoutNote tells the model about the result.
	repository   *repository
	checkoutNote string
	// startDir is the program's directory, relative to root. env has its variables.
	startDir string
	env      map[string]string
	// deleted has a sentence for each kind of file that was deleted to make room.
	deleted []string
}

// startContainer starts a container that has passed its tests, and restores the thread's files in it. The
// caller must call close.
func (h *host) startContainer(ctx context.Context, t *thread, via *proxy) (c *container, err error) {
	startCtx, cancel := context.WithTimeout(ctx, containerTimeout)
	defer cancel()
	c = &container{root: engine.Root, proxy: via, isNew: t.isNew, startDir: helper.WorkDir}
	stderr := &programLog{out: h.Stderr, secrets: h.secrets, turn: h.turnID}
	c.inEngine, err = h.engine.Start(startCtx, stderr, func(wait engine.Wait) {
		h.Log.WarnContext(ctx, "container is waiting", slog.String("for", wait.For), slog.String("details", wait.Details))
		via.work.setWait(wait.For)
	})
	via.work.setWait("")
	if err != nil {
		return nil, err
	}
	if c.Client, err = helper.NewClient(c.inEngine); err != nil {
		c.inEngine.Remove()
		return nil, err
	}
	if !h.status.Sandboxed {
		// Programs find a session by its directory, so the path is the same for all of a thread's turns.
		c.root = path.Join(os.TempDir(), fmt.Sprintf("apiary-turn-%.10x", sha256.Sum256([]byte(t.path))))
	}
	via.serve(ctx, c.Listener())
	c.Ready, err = c.Setup(startCtx, helper.Setup{
		Root: c.root, Isolation: h.engine.Isolation(), Hosts: h.allowed, Secret: via.secret,
	})
	if errors.As(err, new(helper.Error)) { // it can have the cluster's addresses
		err = &engine.Error{Reason: engine.ErrNotStarted, Details: err.Error()}
	}
	if err == nil {
		err = c.restore(ctx, t)
	}
	if err != nil {
		defer c.close()
		return nil, c.explain(ctx, err)
	}
	return c, nil
}

// explain replaces a failure with its cause, if the container has ended or has run out of memory. If the program has
// survived the lack of memory, the turn gets a step instead. The caller must not have called close.
func (c *container) explain(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return err
	}
	if err != nil && c.HasEnded() {
		c.Close() // it waits for the streams
		err = c.inEngine.Explain(ctx)
	}
	if !c.RanOutOfMemory() && !errors.Is(err, engine.ErrOutOfMemory) {
		return err
	}
	limit := fmt.Sprintf("its limit is %s, which the agent's owner can raise with --memory",
		humanize.IBytes(uint64(c.proxy.host.MemoryBytes)))
	if err == nil {
		c.proxy.work.block("A process was killed because the turn ran out of memory; " + limit)
		return nil
	}
	c.proxy.host.Log.WarnContext(ctx, "container ran out of memory", slog.Any("error", err))
	return fmt.Errorf("%w; %s", engine.ErrOutOfMemory, limit)
}

// path returns the container's path of an entry in the thread's files.
func (c *container) path(name ...string) string { return path.Join(c.root, path.Join(name...)) }

// close removes the container, and waits until its use of the model has been counted.
func (c *container) close() {
	c.proxy.close()
	c.Close()
	c.inEngine.Remove()
}
