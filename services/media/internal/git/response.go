package git

import (
	"bufio"
	"io"
	"strconv"
	"sync"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
)

var errResponseTooLarge = fault.New(fault.Invalid, "the response would be too large; fetch without --depth")

// fetchResponse holds git's response to a fetch on disk until it is complete. Git can then run again
// with more memory, and a slow client does not keep it running. It implements gitdir.Output.
type fetchResponse struct {
	client  io.Writer
	maxSize int64 // in bytes

	mu   sync.Mutex
	file *gitdir.TempFile
	// sent is the length of the preamble, once the client has it. The preamble is what precedes the first
	// side-band packet. It depends only on the request and the refs, so each attempt writes the same one.
	sent int64
}

func (r *fetchResponse) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file.Size()+int64(len(p)) > r.maxSize {
		return 0, errResponseTooLarge
	}
	return r.file.Write(p)
}

// Reset first sends the preamble, so that keepalives can follow while git waits for memory.
func (r *fetchResponse) Reset() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sendPreambleLocked()
	return r.file.Reset()
}

// send writes the rest of the response. Git and the keepalives must have stopped.
func (r *fetchResponse) send() {
	rest := io.NewSectionReader(r.file.Reader(), r.sent, r.file.Size()-r.sent)
	_, _ = io.Copy(r.client, rest) // fails only if the client is gone
}

// sendPreambleLocked sends the preamble if it is complete and has not been sent.
func (r *fetchResponse) sendPreambleLocked() {
	if r.sent == 0 {
		r.sent = preambleSize(r.file.Reader())
		_, _ = io.CopyN(r.client, r.file.Reader(), r.sent) // fails only if the client is gone
	}
}

// preambleSize returns the offset of the first side-band packet, or 0 if there is none.
func preambleSize(response io.Reader) int64 {
	packets := bufio.NewReader(response)
	var offset int64
	for {
		header, err := packets.Peek(len(flushPacket) + 1)
		if err != nil {
			return 0
		}
		size, err := strconv.ParseUint(string(header[:len(flushPacket)]), 16, 16)
		if err != nil {
			return 0 // a pack without side-bands
		}
		if band := string(header[len(flushPacket):]); band == bandData || band == bandMessage {
			return offset
		}
		n, _ := packets.Discard(max(int(size), len(flushPacket))) // at the end, the next Peek fails
		offset += int64(n)
	}
}

// keepaliveWriter passes side-band packets to the client, and drops them until that is valid.
type keepaliveWriter struct{ response *fetchResponse }

func (w keepaliveWriter) Write(p []byte) (int, error) {
	r := w.response
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sendPreambleLocked()
	if r.sent == 0 {
		return len(p), nil
	}
	return r.client.Write(p)
}
