package wsframe

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"
)

// maxTimeouts limits how many timeout periods one batch may take. Otherwise a peer that reads one
// byte per period could keep a full queue in memory forever.
const maxTimeouts = 12

// Writer writes batches of frames. It holds only scratch space, so it can be pooled and used with
// any connection. The zero value is ready to use. It is not safe for concurrent use.
type Writer struct {
	parts, unwritten net.Buffers
}

// Write writes frames to c in order, with one system call if they fit the socket's buffer. It fails
// if the peer reads nothing for timeout, or if the batch takes more than 12 times timeout. After an
// error a partial frame may have been written, so the caller must close c.
func (w *Writer) Write(c net.Conn, timeout time.Duration, frames ...Frame) error {
	w.parts = w.parts[:0]
	for _, f := range frames {
		w.parts = append(w.parts, f.Head)
		if len(f.Body) > 0 {
			w.parts = append(w.parts, f.Body)
		}
	}
	defer clear(w.parts) // do not keep payloads alive

	w.unwritten = tryWrite(c, w.parts)
	for period := 1; len(w.unwritten) > 0; period++ {
		if err := c.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return fmt.Errorf("set write deadline: %w", err)
		}
		n, err := w.unwritten.WriteTo(c)
		if err != nil && (n == 0 || period == maxTimeouts || !errors.Is(err, os.ErrDeadlineExceeded)) {
			return fmt.Errorf("write %d frames: %w", len(frames), err)
		}
	}
	return nil
}

// tryWrite writes as much as possible without blocking and returns the remainder. This avoids the
// cost of a deadline for peers that keep up. Errors are left for the blocking write to report.
func tryWrite(c net.Conn, parts [][]byte) [][]byte {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return parts
	}
	n := 0
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { n = writev(fd, parts) })
	}
	for len(parts) > 0 && n >= len(parts[0]) {
		n -= len(parts[0])
		parts = parts[1:]
	}
	if n > 0 {
		parts[0] = parts[0][n:]
	}
	return parts
}
