// Package operator implements the commands of the people who run a relay. They call the operator's
// operations in package api, or use direct access to Postgres and the object store.
package operator

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/control"
)

const (
	// reachTimeout is how long a command waits for ingest or Postgres, and reachInterval is its pause between attempts.
	reachTimeout  = 30 * time.Second
	reachInterval = 500 * time.Millisecond
)

// callWhenReachable is like control.Call, but retries while it cannot connect to a cluster. It is for commands that
// the chart runs in a new pod, which a network plugin admits only some seconds after its start. A Job's own
// retries do not help, because each of them is a new pod.
func callWhenReachable[In, Out any](
	ctx context.Context, e control.Endpoint, action string, op api.Operation[In, Out], in In,
) (Out, error) {
	out, err := backoff.Retry(ctx, func() (Out, error) {
		out, err := control.Call(ctx, e, action, op, in)
		if err != nil && !errors.As(err, new(*control.UnreachableError)) {
			return out, backoff.Permanent(err)
		}
		return out, err
	}, backoff.WithBackOff(backoff.NewConstantBackOff(reachInterval)), backoff.WithMaxElapsedTime(reachTimeout))
	return out, backoff.LastError(err)
}

// awaitPostgres waits while no socket to the database can be opened, for the same reason as
// callWhenReachable. It leaves reporting errors to the caller's own connection.
func awaitPostgres(ctx context.Context, url string, env command.Env) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	for attempt := 0; ctx.Err() == nil; attempt++ {
		conn, err := postgres.Session{Name: "apiary"}.Connect(ctx, url)
		if err == nil {
			_ = conn.Close(ctx)
		}
		failure, ok := errors.AsType[*net.OpError](err)
		if !ok || failure.Op != "dial" {
			return
		}
		if attempt == 0 {
			env.Notef("waiting for Postgres: %v", failure)
		}
		lifecycle.Sleep(ctx, reachInterval)
	}
}

// gatewayFlags select an operator host and the Nostr key to use there.
type gatewayFlags struct {
	URL     string `help:"URL of an operator host, such as https://operator.example, to call the relay through its gateway." env:"-" placeholder:"URL" group:"Operator host"`
	Key     string `help:"File with the secret key of one of --gateway.operator-keys. Default: apiary/client.key in the user's configuration directory." placeholder:"FILE" group:"Operator host"`
	Connect string `help:"Address to connect to instead of the host in --url, for example before DNS is set up." placeholder:"HOST:PORT" hostport:"empty" group:"Operator host"`
}

// sendOr sends a request to the operator host, or to direct if there is none.
func (f *gatewayFlags) sendOr(
	ctx context.Context, direct control.Port, action string, request api.Request, result any,
) error {
	switch {
	case f.URL == "":
		return direct.Send(ctx, action, request, result)
	case direct.Address != "":
		return command.Usagef("use either --url or --%s", request.Route.Service)
	}
	cfg, err := f.config()
	if err != nil {
		return err
	}
	gateway := client.NewHTTP(cfg)
	defer gateway.Close()
	if err := (httpapi.Client{Transport: signer{gateway}}).Send(ctx, request, result); err != nil {
		return explainGateway(action, cfg, err)
	}
	return nil
}

func (f *gatewayFlags) config() (cfg client.Config, err error) {
	if u, err := url.Parse(f.URL); err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
		return cfg, command.Usagef("--url %q is not an http:// or https:// URL", f.URL)
	}
	path, err := (&command.KeyFlag{Key: f.Key}).Path()
	if err != nil {
		return cfg, err
	}
	if _, err := os.Stat(path); err != nil { // a generated key would not be an operator's
		return cfg, command.Usagef("--url requires an operator's Nostr key: %v; use --key", err)
	}
	key, _, err := command.LoadKey(path)
	return client.Config{URL: f.URL, Addr: f.Connect, Key: key}, err
}

// signer is a transport that sends only the method, path and body of a request, signed with NIP-98. With
// it, errors from a gateway have the same form as those from an internal port.
type signer struct{ gateway *client.HTTPClient }

func (s signer) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	header := http.Header{"Content-Type": r.Header["Content-Type"]}
	resp, err := s.gateway.Do(r.Context(), r.Method, r.URL.RequestURI(), header, body)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		Status: strconv.Itoa(resp.StatusCode), StatusCode: resp.StatusCode, Header: resp.Header,
		Body: io.NopCloser(bytes.NewReader(resp.Body)),
	}, nil
}

// apiFlags are shared by the commands that call ingest's operations. They implement control.Endpoint.
type apiFlags struct {
	control.Flags `embed:""`
	Ingest        string `help:"Address of an ingest replica, to manage a cluster instead of the local server." env:"-" placeholder:"HOST:PORT"`
	gatewayFlags  `embed:""`
}

// Send implements control.Endpoint.
func (f *apiFlags) Send(ctx context.Context, action string, request api.Request, result any) error {
	return f.sendOr(ctx, f.Direct(f.Ingest), action, request, result)
}
