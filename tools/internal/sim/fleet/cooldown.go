package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// How long Buzz's desktop app pauses after a rate limit whose text does not match exactHint.
const (
	socketPause   = 5 * time.Second
	presencePause = 24 * time.Hour
	httpPause     = time.Minute
)

// maxSubscribeRetries is how often the app repeats a REQ that met a rate limit.
const maxSubscribeRetries = 3

var exactHint = regexp.MustCompile(`^rate-limited: quota exceeded; retry in \d+s$`)

// errPaused fails a read that the app has not sent.
var errPaused = fmt.Errorf("not sent after an earlier refusal: %w", client.ErrRateLimited)

// cooldown is the pause that Buzz's desktop app makes after a rate limit. The app has one for everything on
// its socket, and one for all its HTTP reads. So the refusal of unimportant work also holds up important work.
// A nil cooldown never pauses. It is safe for concurrent use.
type cooldown struct {
	mu    sync.Mutex
	until time.Time
}

func (c *cooldown) remaining() time.Duration {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Until(c.until)
}

// wait returns when the pause is over, or with the error of ctx.
func (c *cooldown) wait(ctx context.Context) error {
	for c.remaining() > 0 {
		if !lifecycle.Sleep(ctx, c.remaining()) {
			return ctx.Err()
		}
	}
	return nil
}

// pausesSocket reports whether err, from an OK or a CLOSED, starts a pause.
func (c *cooldown) pausesSocket(err error) bool {
	return c != nil && errors.Is(err, client.ErrRateLimited)
}

// afterFrame notes the outcome of an EVENT or a REQ.
func (c *cooldown) afterFrame(err error, fallback time.Duration) {
	if c.pausesSocket(err) {
		c.extend(hintOr(err, fallback))
	}
}

// afterResponse notes the outcome of an HTTP read.
func (c *cooldown) afterResponse(err error) {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	switch {
	case c == nil || !ok || rejected.StatusCode != http.StatusTooManyRequests:
	case rejected.Code == errcode.RateLimited: // Message names the limit, and the app reads the fixed text beside it
		c.extend(max(client.RetryAfter(rejected), time.Second) + time.Second)
	case strings.HasPrefix(rejected.Message, "rate-limited: quota exceeded"):
		c.extend(hintOr(rejected, httpPause) + time.Second)
	}
}

func (c *cooldown) extend(pause time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if until := time.Now().Add(pause); until.After(c.until) {
		c.until = until
	}
}

func hintOr(err error, fallback time.Duration) time.Duration {
	if exactHint.MatchString(err.Error()) {
		return client.RetryAfter(err)
	}
	return fallback
}
