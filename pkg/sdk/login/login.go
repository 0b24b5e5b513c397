// Package login signs a native client in through a community's company sign-in, with a browser and a
// loopback listener (RFC 8252).
package login

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Result is a completed sign-in.
type Result struct {
	api.SignInFinished
	// SecretKey is the person's key.
	SecretKey *nostr.SecretKey
}

// Run signs in, and waits until the person has finished or ctx is done. It links cfg.Key to the account,
// or gets the key from escrow if cfg.Key is nil. open must show the provider's page in a browser on this
// machine.
func Run(ctx context.Context, cfg sdk.Config, open func(page string)) (result Result, err error) {
	link := cfg.Key != nil
	if !link {
		if cfg.Key, err = nostr.GenerateSecretKey(); err != nil {
			return result, err
		}
	}
	relayURL, err := url.Parse(cfg.URL)
	if err != nil {
		return result, err
	}
	host, err := tenant.NormalizeHost(relayURL.Host)
	if err != nil {
		return result, err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return result, fmt.Errorf("listen for the browser: %w", err)
	}
	defer listener.Close()
	relay := sdk.New(cfg)
	defer relay.Close()
	start := api.SignInStart{Link: link, Port: uint16(listener.Addr().(*net.TCPAddr).Port)}
	started, err := api.StartSignIn.Call(ctx, relay, start)
	if err != nil {
		return result, err
	}
	if page, err := url.Parse(started.URL); err != nil || page.Scheme != "https" && page.Scheme != "http" {
		return result, errors.New("the relay sent an invalid sign-in page")
	}
	answer, err := receive(ctx, listener, host, started.State, func() { open(started.URL) })
	if err != nil {
		return result, err
	}
	if answer.Get("code") == "" {
		return result, fmt.Errorf("the provider refused the sign-in: %q", answer.Get("error"))
	}
	finish := api.SignInFinish{Code: answer.Get("code"), State: started.State}
	if result.SignInFinished, err = api.FinishSignIn.Call(ctx, relay, finish); err != nil {
		return result, err
	}
	result.SecretKey = cfg.Key
	if link {
		return result, nil
	}
	text, err := nip44.Decrypt(cfg.Key, result.PubKey, result.Key)
	if err != nil {
		return result, fmt.Errorf("decrypt key: %w", err)
	}
	result.SecretKey, err = nostr.ParseSecretKey(text)
	return result, err
}

// receive calls open, and returns the parameters with which the browser comes back. They must name host,
// or a malicious relay could pass off another relay's sign-in as its own and be sent the code.
func receive(ctx context.Context, listener net.Listener, host, state string, open func()) (url.Values, error) {
	answers := make(chan url.Values, 1)
	server := &http.Server{
		ReadHeaderTimeout: 10 * time.Second,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			answer := r.URL.Query()
			if answer.Get("state") != state || answer.Get("host") != host {
				http.Error(w, "This page belongs to another sign-in.", http.StatusBadRequest)
				return
			}
			const page = "You can close this page and return to your terminal."
			w.Header().Set("Content-Length", strconv.Itoa(len(page)))
			fmt.Fprint(w, page)
			_ = http.NewResponseController(w).Flush() // the server is about to close
			select {
			case answers <- answer:
			default:
			}
		}),
	}
	defer func() { _ = server.Close() }()
	go func() { _ = server.Serve(listener) }()
	open()
	select {
	case answer := <-answers:
		return answer, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the browser: %w", ctx.Err())
	}
}

// FillProfile publishes the name and picture from the provider, unless the person has a profile. relay
// must use the person's key.
func (r Result) FillProfile(ctx context.Context, relay *sdk.Client) error {
	names, err := relay.Names(ctx, r.PubKey)
	if err != nil || names[r.PubKey] != "" || r.Name == "" {
		return err
	}
	update := sdk.ProfileUpdate{Name: &r.Name}
	if len(r.Picture) > 0 {
		// The name is worth having even if the relay refuses the picture.
		file, err := relay.Upload(ctx, bytes.NewReader(r.Picture), int64(len(r.Picture)), sdk.UploadOptions{})
		if err == nil {
			update.Picture = &file.URL
		}
	}
	_, err = relay.UpdateProfile(ctx, update)
	return err
}
