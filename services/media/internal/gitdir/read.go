package gitdir

import (
	"context"
	"errors"
)

// readTiers is the number of memory limits that Read tries. The largest has one slot, which pushes and
// repacks need.
const readTiers = 2

var errOutputFull = errors.New("output limit reached")

// Read runs a command that changes nothing, and returns up to limit bytes of its output. It stops git at
// the limit. Paths in args are literal, and must follow "--". No other argument may come from a client,
// except for hex digits. It returns ErrOutOfMemory if git needs more than a medium share of memory.
func (d *Dir) Read(ctx context.Context, limit int, args ...string) (out []byte, truncated bool, err error) {
	buffer := &limitedBuffer{limit: limit}
	_, err = d.run(ctx, command{
		args: args, env: []string{"GIT_LITERAL_PATHSPECS=1"}, stdout: buffer, tiers: d.cache.memory[:readTiers],
	})
	if errors.Is(err, errOutputFull) {
		return buffer.outputBuffer, true, nil
	}
	return buffer.outputBuffer, false, err
}

// limitedBuffer is an Output that fails once it is full, which closes git's pipe.
type limitedBuffer struct {
	outputBuffer
	limit int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	n, _ := b.outputBuffer.Write(p[:min(len(p), b.limit-len(b.outputBuffer))]) // never fails
	if n < len(p) {
		return n, errOutputFull
	}
	return n, nil
}
