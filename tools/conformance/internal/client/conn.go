package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const (
	// maxFrame is the maximum size of a received frame, in bytes.
	maxFrame = 16 << 20
	// maxRecorded is the maximum total size of the frames recorded per connection, in bytes.
	maxRecorded = 128 << 20
)

// ErrClosed is returned, together with the cause, after the connection has closed.
var ErrClosed = errors.New("connection closed")

// Conn is a relay connection that records every frame it receives.
type Conn struct {
	url     string
	ws      *websocket.Conn
	stop    context.CancelFunc
	done    chan struct{} // closed when the reader exits
	lastSub atomic.Int64

	mu      sync.Mutex
	frames  []Frame       // guarded by mu, only appended to
	size    int           // total size of frames; guarded by mu
	changed chan struct{} // guarded by mu; closed and replaced for each new frame
	err     error         // guarded by mu; set before done is closed
}

// Dial connects to url. ctx applies only to the handshake.
func Dial(ctx context.Context, client *http.Client, url string) (*Conn, error) {
	ws, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{ //nolint:bodyclose // the library closes it
		HTTPClient: client, CompressionMode: websocket.CompressionDisabled,
	})
	if err != nil {
		return nil, err
	}
	ws.SetReadLimit(maxFrame)
	readCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	c := &Conn{url: url, ws: ws, stop: stop, done: make(chan struct{}), changed: make(chan struct{})}
	go c.read(readCtx)
	return c, nil
}

// read records frames until the connection closes.
func (c *Conn) read(ctx context.Context) {
	defer close(c.done)
	for {
		_, data, err := c.ws.Read(ctx)
		if err == nil {
			err = c.record(Decode(data))
		}
		if err != nil {
			c.mu.Lock()
			c.err = fmt.Errorf("%w: %w", ErrClosed, err)
			c.mu.Unlock()
			_ = c.ws.CloseNow()
			return
		}
	}
}

func (c *Conn) record(f Frame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.size += len(f.Raw)
	if c.size > maxRecorded {
		return fmt.Errorf("the relay sent more than %d bytes", maxRecorded)
	}
	c.frames = append(c.frames, f)
	close(c.changed)
	c.changed = make(chan struct{})
	return nil
}

// Close closes the connection without a closing handshake and waits for the reader to exit.
func (c *Conn) Close() {
	c.stop()
	_ = c.ws.CloseNow()
	<-c.done
}

// URL returns the URL that was dialed.
func (c *Conn) URL() string { return c.url }

// Done returns a channel that is closed when the connection closes.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns nil while the connection is open, and an error wrapping ErrClosed afterward.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Send sends a text frame.
func (c *Conn) Send(ctx context.Context, frame []byte) error {
	return c.ws.Write(ctx, websocket.MessageText, frame)
}

// SendBinary sends a binary frame.
func (c *Conn) SendBinary(ctx context.Context, frame []byte) error {
	return c.ws.Write(ctx, websocket.MessageBinary, frame)
}

// SendJSON sends elements as a JSON array.
func (c *Conn) SendJSON(ctx context.Context, elements ...any) error {
	frame, err := json.Marshal(elements)
	if err != nil {
		return err
	}
	return c.Send(ctx, frame)
}

// Ping sends a WebSocket ping and waits for the pong.
func (c *Conn) Ping(ctx context.Context) error { return c.ws.Ping(ctx) }

// Mark returns the current position in the recorded frames, for use with Since and Await.
func (c *Conn) Mark() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.frames)
}

// Since returns the frames received after mark.
func (c *Conn) Since(mark int) []Frame {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.frames[mark:len(c.frames):len(c.frames)]
}

// Await waits for the first matching frame after mark and returns it with the position that follows
// it. Recorded frames remain available after the connection closes.
func (c *Conn) Await(ctx context.Context, mark int, match func(*Frame) bool) (*Frame, int, error) {
	for {
		c.mu.Lock()
		frames := c.frames
		changed := c.changed
		c.mu.Unlock()
		for ; mark < len(frames); mark++ {
			if match(&frames[mark]) {
				return &frames[mark], mark + 1, nil
			}
		}
		select {
		case <-changed:
		case <-c.done:
			if c.Mark() == mark {
				return nil, mark, c.Err()
			}
		case <-ctx.Done():
			return nil, mark, ctx.Err()
		}
	}
}

// NewSub returns a subscription ID that this connection has not used.
func (c *Conn) NewSub() string { return fmt.Sprintf("sub-%d", c.lastSub.Add(1)) }

// Verdict is the content of an OK frame.
type Verdict struct {
	OK      bool
	Message string
}

// String formats the verdict for a report.
func (v Verdict) String() string { return fmt.Sprintf("OK %t %q", v.OK, v.Message) }

// Publish sends an event and waits for its OK.
func (c *Conn) Publish(ctx context.Context, e *nostr.Event) (Verdict, error) {
	return c.Submit(ctx, LabelEvent, e.ID, e.AppendJSON(nil))
}

// Submit sends raw in an EVENT or AUTH frame, as given by label, and waits for the matching OK.
func (c *Conn) Submit(ctx context.Context, label string, id nostr.ID, raw []byte) (Verdict, error) {
	mark := c.Mark()
	if err := c.Send(ctx, []byte(`["`+label+`",`+string(raw)+`]`)); err != nil {
		return Verdict{}, err
	}
	return c.Verdict(ctx, mark, id)
}

// Verdict waits for the first OK after mark that has the given ID.
func (c *Conn) Verdict(ctx context.Context, mark int, id nostr.ID) (Verdict, error) {
	text := id.String()
	f, _, err := c.Await(ctx, mark, func(f *Frame) bool { return f.Label == LabelOK && f.ID == text })
	if err != nil {
		return Verdict{}, err
	}
	return Verdict{f.Accepted, f.Message}, nil
}
