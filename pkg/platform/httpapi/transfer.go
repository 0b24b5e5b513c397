package httpapi

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

const (
	// stallTimeout is how long a transfer may go without progress.
	stallTimeout = time.Minute
	// minProgress is how many uploaded bytes count as progress. It stops a client from keeping a
	// request open by sending one byte at a time.
	minProgress = 32 << 10
	// lingerTimeout is how long an unused request body is discarded after the response.
	lingerTimeout = time.Second
)

// Linger sends a response that closes the connection, and then discards the rest of r's body for up to a second.
// Closing during an upload would reset the connection, and the sender could see that error in place of the
// response. Call it after the handler has returned.
func Linger(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength == 0 || w.Header().Get("Connection") != "close" {
		return
	}
	rc := http.NewResponseController(w)
	_ = rc.Flush()
	_ = rc.SetReadDeadline(time.Now().Add(lingerTimeout))
	_, _ = io.Copy(io.Discard, r.Body)
}

// transfer wraps the client side of a proxied request: it is both the request body and the
// http.ResponseWriter. It replaces the server's total timeouts with a stall timeout.
//
// Errors from setting deadlines are ignored. They mean that the connection is closed, which the
// next read or write reports.
type transfer struct {
	w    http.ResponseWriter
	rc   *http.ResponseController
	body io.Reader
	// header is separate from w's because ReverseProxy clears it after a 1xx response.
	header   http.Header
	cancel   context.CancelCauseFunc
	watchdog *time.Timer

	// mu is needed because the transport reads the body on its own goroutine, possibly after the
	// handler has returned.
	mu        sync.Mutex
	uploading bool // the body has not been read to its end
	reading   bool // a Read is waiting for the client
	progress  int  // bytes read since the watchdog was last reset
	finished  bool
}

func startTransfer(w http.ResponseWriter, r *http.Request, cancel context.CancelCauseFunc) *transfer {
	t := &transfer{
		w: w, rc: http.NewResponseController(w), body: r.Body, header: make(http.Header),
		cancel: cancel, uploading: r.ContentLength != 0,
	}
	_ = t.rc.EnableFullDuplex() // the backend may respond before the upload ends
	_ = t.rc.SetReadDeadline(time.Time{})
	t.extendWriteDeadline()
	t.watchdog = time.AfterFunc(stallTimeout, t.abort)
	return t
}

// abort cancels a stalled transfer with a cause that identifies the side that stalled.
func (t *transfer) abort() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reading {
		t.cancel(os.ErrDeadlineExceeded)
	} else {
		t.cancel(fault.New(fault.Timeout, ""))
	}
	t.stopUploadLocked()
}

// finish must be called before the handler returns.
func (t *transfer) finish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watchdog.Stop()
	t.stopUploadLocked()
}

// stopUploadLocked fails later Reads and gives a pending Read a second to return. Interrupting it
// immediately would break the body, which Linger still has to read.
func (t *transfer) stopUploadLocked() {
	if t.uploading && !t.finished {
		_ = t.rc.SetReadDeadline(time.Now().Add(lingerTimeout))
	}
	t.finished = true
}

func (t *transfer) Read(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !t.uploading:
		return 0, io.EOF
	case t.finished:
		return 0, http.ErrBodyReadAfterClose
	}
	t.reading = true
	t.mu.Unlock()
	n, err := t.body.Read(p)
	t.mu.Lock()
	t.reading = false

	t.progress += n
	switch {
	case t.finished:
	case errors.Is(err, io.EOF):
		t.uploading = false
		t.watchdog.Reset(stallTimeout)
	case err != nil:
		t.cancel(fault.Wrap(fault.Invalid, "the body could not be read", err))
	case t.progress >= minProgress:
		t.progress = 0
		t.watchdog.Reset(stallTimeout)
	}
	return n, err
}

func (t *transfer) Header() http.Header { return t.header }

func (t *transfer) WriteHeader(status int) {
	if status < http.StatusOK {
		return // the server sends its own 100 Continue on the first Read
	}
	h := t.w.Header()
	maps.Copy(h, t.header)
	h.Del("Connection")
	t.mu.Lock()
	if t.uploading {
		h.Set("Connection", "close")
	}
	t.mu.Unlock()
	t.watchdog.Reset(stallTimeout)
	t.extendWriteDeadline()
	t.w.WriteHeader(status)
}

func (t *transfer) Write(p []byte) (int, error) {
	t.watchdog.Reset(stallTimeout)
	t.extendWriteDeadline()
	return t.w.Write(p)
}

// FlushError is called by http.ResponseController.
func (t *transfer) FlushError() error { return t.rc.Flush() }

func (t *transfer) extendWriteDeadline() { _ = t.rc.SetWriteDeadline(time.Now().Add(stallTimeout)) }
