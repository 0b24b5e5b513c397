package client

import (
	"bytes"
	"cmp"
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
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Authorization returns the NIP-98 Authorization header for one request to an absolute URL. Pass a
// nil body for a request that has none. Apiary accepts each header once, within two minutes.
func (c Config) Authorization(method, url string, body []byte) (string, error) {
	// Without the nonce, two identical requests in the same second would look like a replay.
	tags := nostr.Tags{{"u", url}, {"method", method}, {"nonce", rand.Text()}}
	if body != nil {
		sum := sha256.Sum256(body)
		tags = append(tags, nostr.Tag{"payload", hex.EncodeToString(sum[:])})
	}
	event, err := c.signAuth(nostr.KindHTTPAuth, "", tags)
	if err != nil {
		return "", err
	}
	return "Nostr " + base64.StdEncoding.EncodeToString(event.AppendJSON(nil)), nil
}

// HTTPClient calls a relay's HTTP API and signs each request with Config.Key, if set (NIP-98). It
// has no timeout other than the request's context. It is safe for concurrent use.
type HTTPClient struct {
	cfg  Config
	http *http.Client
}

// NewHTTP returns an HTTPClient. It treats a ws:// or wss:// URL as http:// or https://.
func NewHTTP(cfg Config) *HTTPClient {
	if rest, ok := strings.CutPrefix(cfg.URL, "ws"); ok {
		cfg.URL = "http" + rest
	}
	if cfg.Transport == nil {
		cfg.Transport = cfg.transport()
	}
	return &HTTPClient{cfg: cfg, http: &http.Client{
		Transport: cfg.Transport,
		// A token is valid for one URL and must not leak to another.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Close closes idle connections.
func (c *HTTPClient) Close() { c.http.CloseIdleConnections() }

// Unauthenticated returns the underlying client, for a library that makes its own requests to the relay.
func (c *HTTPClient) Unauthenticated() *http.Client { return c.http }

// URL returns the absolute URL for path, which starts with a slash and may include a query.
func (c *HTTPClient) URL(path string) string { return strings.TrimSuffix(c.cfg.URL, "/") + path }

// Response is an HTTP response whose body has been read.
type Response struct {
	StatusCode int
	Header     http.Header
	Body       []byte
}

// Do sends a request and returns the response, whatever its status. header and body may be nil.
// Redirects are not followed. A response body over 64 MiB yields ErrOverflow.
func (c *HTTPClient) Do(ctx context.Context, method, path string, header http.Header, body []byte) (Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.URL(path), bytes.NewReader(body))
	if err != nil {
		return Response{}, err
	}
	req.Header = c.cfg.header()
	maps.Copy(req.Header, header)
	if c.cfg.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.cfg.Token)
	} else if c.cfg.Key != nil {
		token, err := c.cfg.Authorization(method, req.URL.String(), body)
		if err != nil {
			return Response{}, err
		}
		req.Header.Set("Authorization", token)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return Response{}, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxBufferBytes+1))
	if err != nil {
		return Response{}, fmt.Errorf("read response: %w", err)
	}
	if len(data) > maxBufferBytes {
		return Response{}, ErrOverflow
	}
	return Response{StatusCode: resp.StatusCode, Header: resp.Header, Body: data}, nil
}

// Send implements [api.Client]. An error response in the form of [api.Error] is a *RejectedError,
// wrapped with ErrAuth for status 401. Any other response without a 2xx status is a *StatusError.
func (c *HTTPClient) Send(ctx context.Context, request api.Request, result any) error {
	method := request.Route.Method()
	body := request.Body
	var header http.Header
	if body != nil {
		header = http.Header{"Content-Type": {request.ContentType()}}
	} else if method != http.MethodGet {
		body = []byte{} // the token must cover even an empty body
	}
	resp, err := c.Do(ctx, method, request.Path, header, body)
	if err != nil {
		return err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		return responseError(resp)
	}
	if err := json.Unmarshal(resp.Body, result); err != nil {
		return fmt.Errorf("decode response: %w", err)
	}
	return nil
}

func responseError(resp Response) error {
	var body api.Error
	if json.Unmarshal(resp.Body, &body) != nil || body.Error == "" {
		return &StatusError{resp}
	}
	rejected := &RejectedError{Code: body.Code, Message: cmp.Or(body.Message, body.Error), StatusCode: resp.StatusCode}
	rejected.retryAfter = resp.Header.Get("Retry-After")
	if resp.StatusCode == http.StatusUnauthorized {
		return fmt.Errorf("%w: %w", ErrAuth, rejected)
	}
	return rejected
}

// Publish is like [Client.Publish] but uses POST /events.
func (c *HTTPClient) Publish(ctx context.Context, event *nostr.Event) (string, error) {
	verdict, err := api.PublishEvent.Call(ctx, c, event.AppendJSON(nil))
	if err != nil {
		return "", err
	}
	if !verdict.Accepted {
		return "", &RejectedError{Message: verdict.Message, StatusCode: http.StatusOK}
	}
	return verdict.Message, nil
}

// Query is like [Client.Query] but uses POST /query.
func (c *HTTPClient) Query(ctx context.Context, filters ...nostr.Filter) ([]Event, error) {
	body := []byte{'['}
	for i := range filters {
		if i > 0 {
			body = append(body, ',')
		}
		body = filters[i].AppendJSON(body)
	}
	response, err := api.QueryEvents.Call(ctx, c, append(body, ']'))
	if err != nil {
		return nil, err
	}
	var results []json.RawMessage
	if err := json.Unmarshal(response, &results); err != nil {
		return nil, fmt.Errorf("decode response: %w", err)
	}
	var events []Event
	for _, raw := range results {
		if event, ok := c.cfg.verify(raw); ok {
			events = append(events, event)
		}
	}
	return events, nil
}
