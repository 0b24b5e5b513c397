package company

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/nostr"
	nostrclient "github.com/apiary-relay/apiary/pkg/nostr/client"
)

const (
	// retryDelay follows a temporary failure, as in the web app.
	retryDelay = 2 * time.Second
	// answerTimeout limits a request with its retries.
	answerTimeout = 5 * time.Minute
)

// object is a JSON object.
type object = map[string]any

// relay is a gateway, and counts what all of its clients have received.
type relay struct {
	// host names the community, and addr is where to connect.
	host, addr string
	http       *http.Client
	// check takes the failures of all clients. It ignores nil.
	check func(error)

	bytes, events, presences atomic.Int64
	// sessions holds the secret of each user's session by key, as their browser would.
	sessions sync.Map
}

func newRelay(addr string, check func(error)) *relay {
	return &relay{
		host: "localhost" + addr[strings.LastIndexByte(addr, ':'):], addr: addr, check: check,
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}},
	}
}

// client is one user's socket and HTTP requests. Its methods are for one goroutine.
type client struct {
	*relay
	key *nostr.SecretKey
	me  string
	// bearer authorizes HTTP requests. If it is empty, the first request starts a session.
	bearer string

	mu      sync.Mutex
	conn    *nostrclient.Conn
	waiting map[string]chan struct{} // by event or subscription ID
	filters map[string][]object
	cursors map[string]string
	lastID  int
}

func (r *relay) client(user int) *client {
	key := keyOf(user)
	return &client{
		relay: r, key: key, me: key.PubKey().String(),
		waiting: map[string]chan struct{}{}, filters: map[string][]object{}, cursors: map[string]string{},
	}
}

func (c *client) sign(kind nostr.Kind, content string, tags ...nostr.Tag) *nostr.Event {
	ev := &nostr.Event{
		Kind: kind, Content: content, CreatedAt: time.Now().Unix(), Tags: append(tags, nostr.Tag{"nonce", rand.Text()}),
	}
	c.check(ev.Sign(c.key))
	return ev
}

// call makes an HTTP request, and decodes the response into result unless that is nil.
func (c *client) call(ctx context.Context, method, path string, request, result any) {
	if c.bearer == "" {
		secret, ok := c.sessions.Load(c.me)
		if !ok {
			var session struct{ Token string }
			c.retry(ctx, http.MethodPost, "/api/session", object{"name": "browser"}, &session)
			secret = session.Token
			c.sessions.Store(c.me, secret)
		}
		c.bearer, _ = secret.(string)
	}
	c.retry(ctx, method, path, request, result)
}

func (c *client) retry(ctx context.Context, method, path string, request, result any) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	status, body, err := c.send(ctx, method, path, request)
	overloaded := []int{http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	for slices.Contains(overloaded, status) && lifecycle.Sleep(ctx, retryDelay) {
		status, body, err = c.send(ctx, method, path, request)
	}
	if err == nil && status >= http.StatusMultipleChoices {
		err = fmt.Errorf("status %d: %.300s", status, body)
	}
	if err == nil && result != nil {
		err = json.Unmarshal(body, result)
	}
	if err != nil {
		c.check(fmt.Errorf("%s %s: %w", method, path, err))
	}
}

func (c *client) send(ctx context.Context, method, path string, request any) (status int, response []byte, err error) {
	tags := []nostr.Tag{{"u", "http://" + c.host + path}, {"method", method}}
	var body []byte
	if request != nil {
		if body, err = json.Marshal(request); err != nil {
			return 0, nil, err
		}
		sum := sha256.Sum256(body)
		tags = append(tags, nostr.Tag{"payload", hex.EncodeToString(sum[:])})
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.addr+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Host = c.host
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+c.bearer)
	if c.bearer == "" {
		token := c.sign(nostr.KindHTTPAuth, "", tags...).AppendJSON(nil)
		req.Header.Set("Authorization", "Nostr "+base64.StdEncoding.EncodeToString(token))
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	response, err = io.ReadAll(resp.Body)
	c.bytes.Add(int64(len(response)))
	return resp.StatusCode, response, err
}

// connect opens a socket, which lasts until disconnect is called or ctx is done.
func (c *client) connect(ctx context.Context) {
	cfg := nostrclient.Config{URL: "ws://" + c.host, Addr: c.addr, Key: c.key}
	var err error
	for deadline := time.Now().Add(answerTimeout); time.Now().Before(deadline); {
		var conn *nostrclient.Conn
		if conn, err = nostrclient.Dial(ctx, cfg); err == nil {
			if err = conn.Authenticate(ctx); err == nil {
				c.mu.Lock()
				c.conn = conn
				c.mu.Unlock()
				go c.read(ctx, conn)
				return
			}
			conn.Close()
		}
		if !lifecycle.Sleep(ctx, retryDelay) {
			break
		}
	}
	c.check(fmt.Errorf("connect: %w", err))
}

func (c *client) disconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

func (c *client) read(ctx context.Context, conn *nostrclient.Conn) {
	for {
		_, frame, err := conn.WebSocket().Read(ctx)
		if err != nil {
			return
		}
		c.bytes.Add(int64(len(frame)))
		if !bytes.HasPrefix(frame, []byte(`["EVENT"`)) {
			c.handle(ctx, frame)
			continue
		}
		c.events.Add(1)
		if bytes.Contains(frame, []byte(`"kind":20001`)) {
			c.presences.Add(1)
		}
	}
}

func (c *client) handle(ctx context.Context, frame []byte) {
	var fields []any
	if json.Unmarshal(frame, &fields) != nil || len(fields) < 3 {
		return
	}
	id, _ := fields[1].(string)
	text, _ := fields[len(fields)-1].(string)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case fields[0] == "CURSOR":
		c.cursors[id] = text
	case fields[0] == "OK" && fields[2] == true:
	case fields[0] == "CLOSED" && (strings.HasPrefix(text, "error:") || strings.HasPrefix(text, "rate-limited:")):
		time.AfterFunc(retryDelay, func() { c.request(ctx, id) })
		return
	case c.waiting[id] != nil:
		c.check(fmt.Errorf("the relay answered %.300s", frame))
	}
	if done := c.waiting[id]; done != nil {
		close(done)
		delete(c.waiting, id)
	}
}

func (c *client) write(ctx context.Context, fields ...any) {
	frame, err := json.Marshal(fields)
	c.check(err)
	c.mu.Lock()
	conn := c.conn
	c.mu.Unlock()
	if conn != nil {
		_ = conn.Write(ctx, frame) // whoever waits for the answer reports the failure
	}
}

// expect returns a function that waits for the OK or the next cursor of an ID.
func (c *client) expect(ctx context.Context, id string) (wait func()) {
	done := make(chan struct{})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting[id] = done
	return func() {
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(answerTimeout):
			c.check(fmt.Errorf("no answer for %s within %s", id, answerTimeout))
		}
	}
}

// publish sends an event, waits for its OK and returns its ID.
func (c *client) publish(ctx context.Context, kind nostr.Kind, content string, tags ...nostr.Tag) string {
	ev := c.sign(kind, content, tags...)
	wait := c.expect(ctx, ev.ID.String())
	c.write(ctx, "EVENT", json.RawMessage(ev.AppendJSON(nil)))
	wait()
	return ev.ID.String()
}

// request sends a subscription's REQ with its latest cursor.
func (c *client) request(ctx context.Context, id string) {
	c.mu.Lock()
	fields := []any{"REQ", id}
	for i, filter := range c.filters[id] {
		if i == 0 {
			filter = maps.Clone(filter)
			filter["cursor"] = c.cursors[id]
		}
		fields = append(fields, filter)
	}
	c.mu.Unlock()
	if len(fields) > 2 {
		c.write(ctx, fields...)
	}
}

// subscribe opens a subscription, waits until it has caught up and returns its ID.
func (c *client) subscribe(ctx context.Context, filters ...object) string {
	c.mu.Lock()
	c.lastID++
	id := strconv.Itoa(c.lastID)
	c.filters[id] = filters
	c.mu.Unlock()
	wait := c.expect(ctx, id)
	c.request(ctx, id)
	wait()
	return id
}

// query reads the stored events of filters.
func (c *client) query(ctx context.Context, filters ...object) {
	id := c.subscribe(ctx, filters...)
	c.mu.Lock()
	delete(c.filters, id)
	c.mu.Unlock()
	c.write(ctx, "CLOSE", id)
}

// resume reconnects, and waits until all subscriptions have caught up from their cursors.
func (c *client) resume(ctx context.Context) {
	c.connect(ctx)
	c.mu.Lock()
	ids := slices.Collect(maps.Keys(c.filters))
	c.mu.Unlock()
	var waits []func()
	for _, id := range ids {
		waits = append(waits, c.expect(ctx, id))
		c.request(ctx, id)
	}
	for _, wait := range waits {
		wait()
	}
}
