package fleet

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/sim/report"
)

const lagInterval = 100 * time.Millisecond

// watchLag measures the generator's own delay until ctx is done. Each probe waits for a timer and then for
// input, as a request and its answer do. A timer alone would miss that a busy process is late to read its
// sockets, because the runtime runs expired timers first.
func (r *Fleet) watchLag(ctx context.Context) error {
	reader, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	defer reader.Close()
	defer writer.Close()
	for due := time.Now(); sleepUntil(ctx, due); due = due.Add(lagInterval) {
		written := make(chan error, 1)
		go func() { // runs when the read blocks, unless a CPU is idle
			_, err := writer.Write([]byte{0})
			written <- err
		}()
		_, err := reader.Read(make([]byte, 1))
		if err := errors.Join(err, <-written); err != nil {
			return err
		}
		r.recorder.record(report.OpLag, time.Since(due), nil)
	}
	return nil
}
