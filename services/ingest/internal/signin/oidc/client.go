// Package oidc is the OpenID Connect client behind company sign-in (ADR 89). It serves the routes of
// package signin and renews leases. Package people stores the results.
//
// Ingest redeems every code itself, and never accepts an ID token from a client.
package oidc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/pkg/safehttp"
	"github.com/apiary-relay/apiary/services/ingest/internal/signin/account"
)

const (
	// providerTimeout limits one request to a provider.
	providerTimeout = 10 * time.Second
	// pictureTimeout limits how long a first sign-in waits for the person's picture.
	pictureTimeout = 3 * time.Second
	// maxResponseBytes limits a provider's response, and a picture.
	maxResponseBytes = 256 << 10
	// discoveryTTL is how long a provider's endpoints and signing keys are cached.
	discoveryTTL  = time.Hour
	cachedIssuers = 256
)

var errInsecure = errors.New("a provider's URLs must use https")

// directory reaches providers, and caches their discovery documents. It is safe for concurrent use.
type directory struct {
	http    *http.Client
	allowed []string
	cache   *lru.Cache[string, discovered]
}

type discovered struct {
	*oidc.Provider
	authStyle oauth2.AuthStyle
	expiry    time.Time
}

func newDirectory(allowed []string) (*directory, error) {
	client, err := safehttp.New(safehttp.Config{
		Timeout: providerTimeout, MaxResponseBytes: maxResponseBytes, Allow: allowed, AllowFlag: "--ingest.sign-in-allow",
	})
	if err != nil {
		return nil, err
	}
	cache, _ := lru.New[string, discovered](cachedIssuers) // fails only if the size is not positive
	return &directory{http: client, allowed: allowed, cache: cache}, nil
}

// checkURL accepts https. It accepts http for loopback and for hosts that the operator has named.
func (d *directory) checkURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil {
		return errInsecure
	}
	host := strings.ToLower(u.Hostname())
	addr, _ := netip.ParseAddr(host)
	if u.Scheme == "https" || u.Scheme == "http" && (addr.IsLoopback() || slices.Contains(d.allowed, host)) {
		return nil
	}
	return errInsecure
}

// discover fetches an issuer's discovery document, and replaces the cached one.
func (d *directory) discover(ctx context.Context, issuer string) (discovered, error) {
	if err := d.checkURL(issuer); err != nil {
		return discovered{}, err
	}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, d.http), issuer)
	if err != nil {
		return discovered{}, err
	}
	var document struct {
		Keys        string   `json:"jwks_uri"`
		AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
	}
	if err := provider.Claims(&document); err != nil {
		return discovered{}, err
	}
	endpoints := []string{provider.Endpoint().AuthURL, provider.Endpoint().TokenURL, document.Keys}
	if userInfo := provider.UserInfoEndpoint(); userInfo != "" {
		endpoints = append(endpoints, userInfo)
	}
	for _, endpoint := range endpoints {
		if err := d.checkURL(endpoint); err != nil {
			return discovered{}, err
		}
	}
	// Detecting the style would repeat a refused request in the other one, and report that error instead.
	found := discovered{Provider: provider, authStyle: oauth2.AuthStyleInHeader, expiry: time.Now().Add(discoveryTTL)}
	if len(document.AuthMethods) > 0 && !slices.Contains(document.AuthMethods, "client_secret_basic") {
		found.authStyle = oauth2.AuthStyleInParams
	}
	d.cache.Add(issuer, found)
	return found, nil
}

// fetchPicture returns the PNG or JPEG file at a URL, or nil. Clients load no pictures from other
// servers, so they upload a copy.
func (d *directory) fetchPicture(ctx context.Context, address string) []byte {
	ctx, cancel := context.WithTimeout(ctx, pictureTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil || d.checkURL(address) != nil {
		return nil
	}
	resp, err := d.http.Do(req)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	file, err := io.ReadAll(resp.Body)
	if format := http.DetectContentType(file); err != nil || format != "image/png" && format != "image/jpeg" {
		return nil
	}
	return file
}

// client is one community's registration at its provider.
type client struct {
	account.Provider
	remote   *oidc.Provider
	http     *http.Client
	oauth    oauth2.Config
	verifier *oidc.IDTokenVerifier
}

// client returns the client for p.
func (d *directory) client(ctx context.Context, p account.Provider, secret string) (c *client, err error) {
	found, ok := d.cache.Get(p.Issuer)
	if !ok || time.Now().After(found.expiry) {
		if found, err = d.discover(ctx, p.Issuer); err != nil {
			return nil, err
		}
	}
	endpoint := found.Endpoint()
	endpoint.AuthStyle = found.authStyle
	return &client{
		Provider: p, remote: found.Provider, http: d.http, verifier: found.Verifier(&oidc.Config{ClientID: p.ClientID}),
		oauth: oauth2.Config{
			ClientID: p.ClientID, ClientSecret: secret, Endpoint: endpoint,
			Scopes: append([]string{oidc.ScopeOpenID}, p.Scopes...),
		},
	}, nil
}

// context makes package oauth2 use c's HTTP client.
func (c *client) context(ctx context.Context) context.Context { return oidc.ClientContext(ctx, c.http) }

// errorCode matches the error codes of RFC 6749 and its extensions.
var errorCode = regexp.MustCompile(`^[a-z_]{1,32}$`)

// describe explains a failed request to a provider. It never quotes a response, which could repeat a
// secret or come from an internal server.
func describe(err error) string {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return strings.TrimSpace(fmt.Sprintf("the token endpoint returned status %d %s",
			e.Response.StatusCode, errorCode.FindString(e.ErrorCode)))
	}
	_, mismatch := errors.AsType[*oidc.IssuerMismatchError](err)
	_, unreachable := errors.AsType[*url.Error](err)
	switch {
	case errors.Is(err, safehttp.ErrBlocked):
		return "the provider is at an internal address; the operator must list it in --ingest.sign-in-allow"
	case errors.Is(err, errInsecure):
		return errInsecure.Error()
	case errors.Is(err, errBadToken):
		return err.Error()
	case mismatch:
		return "the provider's discovery document names another issuer; check the path and the trailing slash"
	case unreachable:
		return "the provider cannot be reached: " + safehttp.Describe(err)
	}
	return "the provider sent an unexpected response"
}
