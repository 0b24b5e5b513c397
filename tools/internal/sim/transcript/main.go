// Command transcript prints the requests of the simulated web app, so that services/web/e2e/simulation.spec.ts can
// compare them with those of the real one.
//
//	transcript ORIGIN SECRET_KEY FIRST_CHANNEL SECOND_CHANNEL CONVERSATION CROWD...
//
// CROWD lists the public keys of people whom the user does not know, and who cause a burst of live events.
//
// The output is a JSON object with a list for each step. An element is a WebSocket frame, or the method, URL and
// body of an HTTP request.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/internal/cli"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

func main() { cli.Main("transcript", run) }

// recorder is an http.RoundTripper that collects requests and frames.
type recorder struct {
	http.Transport
	mu   sync.Mutex
	sent []any // guarded by mu
}

func (r *recorder) add(request any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent = append(r.sent, request)
}

// take returns what was sent since the previous call.
func (r *recorder) take() []any {
	r.mu.Lock()
	defer r.mu.Unlock()
	sent := r.sent
	r.sent = []any{}
	return sent
}

func (r *recorder) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	var body []byte
	if req.Body != nil {
		if body, err = io.ReadAll(req.Body); err != nil {
			return nil, err
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
	}
	r.add([]string{req.Method, req.URL.String(), string(body)})
	return r.Transport.RoundTrip(req)
}

func run(ctx context.Context, args []string, out, _ io.Writer) error {
	if len(args) < 6 {
		return cli.Usage(errors.New("want an origin, a secret key, two channels, a conversation and a crowd"))
	}
	origin, originErr := url.Parse(args[0])
	key, keyErr := nostr.ParseSecretKey(args[1])
	if err := errors.Join(originErr, keyErr); err != nil {
		return cli.Usage(err)
	}
	var crowd []nostr.PubKey
	for _, text := range args[5:] {
		person, err := nostr.ParsePubKey(text)
		if err != nil {
			return cli.Usage(err)
		}
		crowd = append(crowd, person)
	}
	addr := net.JoinHostPort("127.0.0.1", origin.Port())
	r := &recorder{}
	r.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	app := sim.NewWeb(sim.NewUser(client.Config{URL: "ws://" + origin.Host, Addr: addr, Key: key, Transport: r}))
	defer app.Close()
	app.OnSend = func(frame []byte) { r.add(json.RawMessage(frame)) }
	if err := app.Connect(ctx); err != nil {
		return err
	}
	r.take()
	transcript := map[string][]any{}
	for _, s := range steps(ctx, app, args[2], args[3], args[4], crowd) {
		if err := s.run(); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		transcript[s.name] = r.take()
	}
	return json.NewEncoder(out).Encode(transcript)
}

type step struct {
	name string
	run  func() error
}

func steps(ctx context.Context, app *sim.Web, first, second, conversation string, crowd []nostr.PubKey) []step {
	open := func(channel string) error {
		_, err := app.Visit(ctx, channel)
		return err
	}
	read := func(channel string) error { return errors.Join(open(channel), app.MarkRead(ctx, channel, nostr.ID{})) }
	publish := func(kind nostr.Kind, content string) error {
		_, err := app.Publish(ctx, kind, content, nostr.Tag{"h", second})
		return err
	}
	// The first event of a burst arrives alone, and the others while any request for it is in flight.
	burst := func(kind nostr.Kind) error {
		var events []*nostr.Event
		for _, person := range crowd {
			events = append(events, &nostr.Event{Kind: kind, PubKey: person, Tags: nostr.Tags{{"h", second}}})
		}
		return errors.Join(app.Receive(ctx, events[0]), app.Receive(ctx, events[1:]...))
	}
	return []step{
		{"start", func() error { return errors.Join(app.Start(ctx), open(first)) }},
		{"conversation", func() error { return read(conversation) }},
		{"switch", func() error { return read(second) }},
		{"post", func() error { return errors.Join(publish(nostr.KindTyping, ""), publish(nostr.KindChat, "hello")) }},
		{"arrival", func() error { return app.MarkRead(ctx, second, nostr.ID{}) }},
		{"idle minute", func() error { return nil }},
		{"return", func() error { return app.Return(ctx) }},
		{"reopen", func() error { return open(first) }},
		{"reopen again", func() error { return open(second) }},
		{"burst of reactions", func() error { return burst(nostr.KindReaction) }},
		{"burst of messages", func() error { return burst(nostr.KindChat) }},
	}
}
