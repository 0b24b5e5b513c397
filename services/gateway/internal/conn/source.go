package conn

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// frameCost is charged to the throttle for each frame, in addition to its size. It expresses the
// fixed CPU cost of a frame in bytes.
const frameCost = 1 << 10

// errDisconnected replaces all socket errors, so that io.EOF cannot be mistaken for the end of a
// message.
var errDisconnected = errors.New("client disconnected")

// Throttle is called with the number of bytes read and returns how long to pause reading.
type Throttle func(bytes int) time.Duration

// source is the WebSocket library's read-only view of the socket.
//
// The library would write only replies to close frames and protocol errors. Both also make Reader
// fail, and readLoop then queues the reply. Discarding the library's output leaves the flusher as
// the only writer, so frames cannot interleave or overtake each other.
type source struct {
	net.Conn
	ctx         context.Context
	r           io.Reader // bytes sent together with the handshake, then Conn
	throttle    Throttle
	extra       int         // frame costs that have not been charged yet
	failed      bool        // a Read has failed
	unthrottled atomic.Bool // turns the throttle off for the closing handshake
}

// Read applies the throttle below the framing layer, so that TCP slows a client down regardless of
// how it splits its data into frames.
func (s *source) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if err != nil {
		s.failed = true
		return n, errDisconnected
	}
	s.charge(n)
	return n, nil
}

// chargeFrame adds the fixed cost of one frame. One Read can return hundreds of frames, so the cost
// is not always left for the next Read.
func (s *source) chargeFrame() {
	s.extra += frameCost
	if s.extra >= 8*frameCost {
		s.charge(0)
	}
}

func (s *source) charge(n int) {
	if s.unthrottled.Load() {
		return
	}
	if pause := s.throttle(n + s.extra); pause > 0 {
		lifecycle.Sleep(s.ctx, pause)
	}
	s.extra = 0
}

func (s *source) Write(p []byte) (int, error) { return len(p), nil }

// Close interrupts reading but leaves the socket open for the flusher.
func (s *source) Close() error { return s.SetReadDeadline(time.Now()) }

// hijacker is a ResponseWriter that hands the library a source instead of the socket.
type hijacker struct {
	http.ResponseWriter
	source *source
}

func (h hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	socket, rw, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	// Do not keep rw: it references the HTTP server's state for this connection.
	pipelined, _ := rw.Peek(rw.Reader.Buffered())
	s := h.source
	s.Conn = socket
	s.r = io.MultiReader(bytes.NewReader(pipelined), socket)
	return s, bufio.NewReadWriter(bufio.NewReader(s), bufio.NewWriterSize(s, 16)), nil
}
