package company

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	nostrclient "github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// answerTimeout limits a request with its retries.
const answerTimeout = 5 * time.Minute

// object is a JSON object.
type object = map[string]any

// relay is a gateway, and counts what all of its clients have received.
type relay struct {
	// host names the community, and addr is where to connect.
	host, addr string
	transport  *http.Transport
	// check takes the failures of all clients. It ignores nil.
	check func(error)
	// keyOf returns a user's key.
	keyOf func(user int) *nostr.SecretKey

	bytes, events, presences atomic.Int64
	// browsers holds each user's clients. A new client takes over their session, as a new tab would.
	browsers map[int][]*client
}

func newRelay(addr string, check func(error)) *relay {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return &relay{
		host: "localhost" + addr[strings.LastIndexByte(addr, ':'):], addr: addr, check: check, keyOf: keyOf,
		transport: &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: nostrclient.IdleConnTimeout, DialContext: dial},
		browsers:  map[int][]*client{},
	}
}

// RoundTrip counts the bytes of each response body.
func (r *relay) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	r.bytes.Add(int64(len(body)))
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

func (r *relay) countFrame(frame []byte) {
	r.bytes.Add(int64(len(frame)))
	if !bytes.HasPrefix(frame, []byte(`["EVENT"`)) {
		return
	}
	r.events.Add(1)
	if bytes.Contains(frame, []byte(`"kind":20001`)) {
		r.presences.Add(1)
	}
}

// client is a simulated web app whose failures go to check.
type client struct {
	*sim.Web
	check func(error)
}

func (r *relay) config(user int) nostrclient.Config {
	return nostrclient.Config{URL: "ws://" + r.host, Addr: r.addr, Key: r.keyOf(user), Transport: r}
}

// client must not be called concurrently.
func (r *relay) client(user int) *client {
	u := sim.NewUser(r.config(user))
	u.OnFrame = r.countFrame
	c := &client{Web: sim.NewWeb(u), check: r.check}
	for _, earlier := range r.browsers[user] {
		if token := earlier.Token(); token != "" {
			c.UseToken(token)
			break
		}
	}
	r.browsers[user] = append(r.browsers[user], c)
	return c
}

func (c *client) connect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	c.check(c.Connect(ctx))
}

func (c *client) start(ctx context.Context) {
	c.connect(ctx)
	c.check(c.Start(ctx))
}

func (c *client) reconnect(ctx context.Context) {
	c.connect(ctx)
	c.check(c.Reconnect(ctx))
}

func (c *client) openEveryone(ctx context.Context, thread string) []string {
	ids, err := c.Open(ctx, everyone, thread)
	c.check(err)
	return ids
}

func (c *client) call(ctx context.Context, method, path string, request, result any) {
	c.check(c.Call(ctx, method, path, request, result))
}

func (c *client) subscribe(ctx context.Context, filters ...sim.Filter) {
	c.check(c.Subscribe(ctx, &sim.Subscription{Filters: filters, Resumable: true}))
}

// publish sends an event, waits for its OK and returns its ID.
func (c *client) publish(ctx context.Context, kind nostr.Kind, content string, tags ...nostr.Tag) string {
	if ctx.Err() != nil {
		return "" // the client may never have connected
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	id, err := c.Publish(ctx, kind, content, append(tags, sim.Nonce())...)
	c.check(err)
	return id.String()
}

// awaitEndOfOverload types until the relay accepts it. The logins of a whole company can overload a gateway,
// which then refuses typing for ten more seconds.
func (c *client) awaitEndOfOverload(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	for ctx.Err() == nil {
		if _, err := c.Publish(ctx, nostr.KindTyping, "", inChannel(0), sim.Nonce()); !sdk.IsTemporary(err) {
			return // the caller's next request reports any other error
		}
		lifecycle.Sleep(ctx, time.Second)
	}
}

func get[In, Out any](ctx context.Context, c *client, op api.Operation[In, Out], in In) Out {
	out, err := op.Call(ctx, c, in)
	c.check(err)
	return out
}

// each calls fn for the elements of list, with a limit on concurrent calls.
func each[T any](list []T, concurrency int, fn func(T)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for _, element := range list {
		slots <- struct{}{}
		running.Go(func() {
			fn(element)
			<-slots
		})
	}
	running.Wait()
}
