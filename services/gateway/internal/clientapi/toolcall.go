package clientapi

import (
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// toolCalls limits the requests that call the API themselves, while they work. The reserve is for communities that
// have few such requests.
var toolCalls = limit.Capped(
	limit.Cap{Per: limit.PerKnownPerson, Max: 16},
	limit.Cap{Per: limit.PerCommunity, Max: 96, Light: 4},
	limit.Cap{Per: limit.Total, Max: 128, Reserve: 32},
)

// waitUnit is the size of a request body, in bytes, that counts as one more waiting request.
const waitUnit = 64 << 10

// toolWaits limits those requests while they wait for an approval, and hold little but their bodies.
var toolWaits = limit.Capped(
	limit.Cap{Per: limit.PerKnownPerson, Max: 64, Unit: waitUnit},
	limit.Cap{Per: limit.PerCommunity, Max: 512, Light: 16, Unit: waitUnit},
	limit.Cap{Per: limit.Total, Max: 1024, Reserve: 256, Unit: waitUnit},
)

var errTooManyToolCalls = fault.New(fault.RateLimited, "too many concurrent tool calls").After(time.Second)

// awaitPath is the start of the path of api.AwaitApproval.
var awaitPath = strings.TrimSuffix(api.AwaitApproval.Route.Path(), "{id}")

// toolCall is the http.RoundTripper of one request that calls the API itself. It holds a slot of toolCalls, except
// while it waits for a person. A few waiting agents could otherwise take every slot.
type toolCall struct {
	api        *API
	quotaOwner limit.QuotaOwner
	size       int64 // of the request's body
	next       http.RoundTripper

	mu    sync.Mutex
	slot  *limit.Permit
	ended bool
}

func (c *toolCall) start() error {
	slot, refusal := c.api.toolCalls.TryAcquire(c.quotaOwner, 1)
	if refusal != nil {
		return errTooManyToolCalls
	}
	c.hold(slot)
	return nil
}

// hold replaces c's slot with another, which may be nil. A canceled tool can still call it after end.
func (c *toolCall) hold(slot *limit.Permit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slot.Release()
	c.slot = slot
	if c.ended {
		slot.Release()
	}
}

func (c *toolCall) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	c.slot.Release()
}

func (c *toolCall) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet || !strings.Contains(r.URL.Path, awaitPath) {
		return c.next.RoundTrip(r)
	}
	wait, refusal := c.api.toolWaits.TryAcquire(c.quotaOwner, c.size)
	if refusal != nil {
		return nil, errTooManyToolCalls
	}
	defer wait.Release()
	c.hold(nil)
	resp, err := c.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	slot, err := c.api.toolCalls.Acquire(r.Context(), c.quotaOwner, 1)
	if err != nil {
		resp.Body.Close()
		return nil, err
	}
	c.hold(slot)
	return resp, nil
}
