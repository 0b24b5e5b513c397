// Package login signs a program in as the person who approves it in a browser, which can be on any
// machine (RFC 8628).
package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"

	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
)

// Run asks for approval, and waits until the person has decided or ctx is done. name identifies the device.
// show must tell the person to open page and type code. Run returns cfg with Token and Issuer set, and with
// Key if the person's browser holds it.
func Run(ctx context.Context, cfg client.Config, name string, show func(page, code string)) (client.Config, error) {
	once, err := nostr.GenerateSecretKey()
	if err != nil {
		return cfg, err
	}
	relay := client.NewHTTP(cfg)
	defer relay.Close()
	ctx = context.WithValue(ctx, oauth2.HTTPClient, relay.Unauthenticated())
	oauth := oauth2.Config{ClientID: "apiary", Endpoint: oauth2.Endpoint{
		DeviceAuthURL: relay.URL(api.AuthorizeDevice.Path()), TokenURL: relay.URL(api.OAuthToken.Path()),
		AuthStyle: oauth2.AuthStyleInParams,
	}}
	request, err := oauth.DeviceAuth(ctx,
		oauth2.SetAuthURLParam("name", name), oauth2.SetAuthURLParam("recipient", once.PubKey().String()))
	if err != nil {
		return cfg, explain(err)
	}
	// The relay's own idea of its URL is not used, so that it cannot have the browser open anything else.
	page, err := url.Parse(request.VerificationURI)
	if err != nil {
		return cfg, errors.New("the relay sent an invalid page")
	}
	show(relay.URL("/#"+page.EscapedFragment()), request.UserCode)
	token, err := oauth.DeviceAccessToken(ctx, request)
	if err != nil {
		return cfg, explain(err)
	}
	cfg.Token = token.AccessToken
	issuer, _ := token.Extra("pubkey").(string)
	if cfg.Issuer, err = nostr.ParsePubKey(issuer); err != nil {
		return cfg, fmt.Errorf("read the relay's response: %w", err)
	}
	sealed, _ := token.Extra("key").(string)
	if sealed == "" {
		return cfg, nil
	}
	text, err := nip44.Decrypt(once, cfg.Issuer, sealed)
	if err != nil {
		return cfg, fmt.Errorf("decrypt key: %w", err)
	}
	cfg.Key, err = nostr.ParseSecretKey(text)
	return cfg, err
}

// explain reduces an OAuth error to its message.
func explain(err error) error {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok && e.ErrorCode != "" {
		return errors.New(cmp.Or(e.ErrorDescription, e.ErrorCode))
	}
	return err
}
