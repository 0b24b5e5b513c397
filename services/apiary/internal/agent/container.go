package agent

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"time"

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
func (h *host) startContainer(ctx context.Context, t *thread, via *proxy) (*container, error) {
	startCtx, cancel := context.WithTimeout(ctx, containerTimeout)
	defer cancel()
	stdio, err := h.engine.Start(startCtx, &programLog{out: h.Stderr, secrets: h.secrets, turn: h.turnID})
	if err != nil {
		return nil, err
	}
	c := &container{root: engine.Root, proxy: via, isNew: t.isNew, startDir: helper.WorkDir}
	if c.Client, err = helper.NewClient(stdio); err != nil {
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
	if errors.Is(err, helper.ErrEnded) {
		err = errors.New("the container did not start; the harness's log says why")
	}
	if err == nil {
		err = c.restore(ctx, t)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// path returns the container's path of an entry in the thread's files.
func (c *container) path(name ...string) string { return path.Join(c.root, path.Join(name...)) }

// close removes the container, and waits until its use of the model has been counted.
func (c *container) close() {
	c.proxy.close()
	c.Close()
}
