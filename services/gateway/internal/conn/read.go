package conn

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

const (
	// tailFactor limits how much of an oversized message's tail is passed to the Handler, as a
	// multiple of Config.FrameLimit.
	tailFactor = 7
	// chunkSize is the minimum buffer space for one read, in bytes.
	chunkSize = 4 << 10
	// maxPooledBuffer is the capacity in bytes above which a message buffer is not reused.
	maxPooledBuffer = 64 << 10
)

var messagePool = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// readLoop reads until the peer closes the connection or an error occurs. When it returns, the
// connection is closing.
func (c *Conn) readLoop() {
	defer c.recoverPanic()
	// A cancelable context would add work to every read. Closing the socket ends the loop instead.
	ctx := context.WithoutCancel(c.ctx)
	var err error
	for err == nil {
		err = c.readNext(ctx)
	}
	peerClose, peerClosed := errors.AsType[websocket.CloseError](err)
	switch {
	case c.queue.closeState() != nil:
	case peerClosed:
		c.Abort(peerClose.Code, peerClose.Reason, metrics.OutcomePeer)
	case c.source.failed:
		c.kill(metrics.OutcomePeer)
	default:
		c.handler.AwaitReplies()
		c.Close(websocket.StatusProtocolError, "protocol error", metrics.OutcomePeer)
	}
	if !peerClosed {
		// Closing a socket with unread data sends a TCP reset, which could destroy the last replies.
		_ = discard(&c.source)
	}
}

func discard(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

// readNext handles one message.
func (c *Conn) readNext(ctx context.Context) error {
	typ, r, err := c.ws.Reader(ctx)
	if err != nil {
		return err
	}
	c.source.chargeFrame()
	if c.queue.closeState() != nil {
		return discard(r)
	}
	tooLarge, tail, err := c.readMessage(typ == websocket.MessageText, r)
	if err != nil {
		return err
	}
	if !tooLarge {
		c.waitForPeer()
		return nil
	}
	if tail != nil {
		err = c.readTail(r, tail)
	}
	c.handler.AwaitReplies()
	c.Close(websocket.StatusMessageTooBig, "frame too large", metrics.OutcomeTooBig)
	if err != nil {
		return err
	}
	return discard(r)
}

// readMessage passes a message to the Handler. If it is too large, the
// remainder is left unread, and tail is the Handler's callback for it.
func (c *Conn) readMessage(text bool, r io.Reader) (tooLarge bool, tail func([]byte) bool, err error) {
	buf := messagePool.Get().(*bytes.Buffer)
	defer func() {
		if buf.Cap() <= maxPooledBuffer {
			buf.Reset()
			messagePool.Put(buf)
		}
	}()
	limited := &io.LimitedReader{R: r, N: int64(c.cfg.FrameLimit) + 1}
	for short := false; err == nil; {
		buf.Grow(chunkSize)
		free := buf.AvailableBuffer()
		var n int
		n, err = limited.Read(free[:cap(free)])
		buf.Write(free[:n])
		if short && n > 0 {
			c.source.chargeFrame() // fragments are invisible here, so estimate them by short reads
		}
		short = n < cap(free)
	}
	if !errors.Is(err, io.EOF) {
		return false, nil, err
	}
	if buf.Len() > c.cfg.FrameLimit {
		c.startCloseTimer()
		return true, c.handler.OnTooBig(buf.Bytes()), nil
	}
	c.lastMessage.Store(int64(time.Since(c.opened)))
	c.handler.OnMessage(text, buf.Bytes())
	return false, nil, nil
}

// readTail passes the remainder of an oversized message to tail in chunks.
func (c *Conn) readTail(r io.Reader, tail func([]byte) bool) error {
	r = io.LimitReader(r, int64(c.cfg.FrameLimit)*tailFactor)
	buf := make([]byte, chunkSize)
	var err error
	for done := false; !done; {
		var n int
		n, err = r.Read(buf)
		done = n > 0 && tail(buf[:n])
		if !done && err != nil {
			tail(nil)
			break
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// onPing queues the pong. Returning false suppresses the library's own.
func (c *Conn) onPing(_ context.Context, payload []byte) bool {
	c.source.chargeFrame()
	c.SendControl(wsframe.Pong(payload))
	c.waitForPeer()
	return false
}

func (c *Conn) onPong(context.Context, []byte) {
	c.source.chargeFrame()
	c.missedPongs.Store(0)
}

// waitForPeer pauses reading while the peer is not reading its replies.
func (c *Conn) waitForPeer() { _ = c.waitWritable(c.ctx, control) }
