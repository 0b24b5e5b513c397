package clientapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

const (
	// maxTokenBody is the maximum size of an api.TokenRequest in bytes.
	maxTokenBody = 8 << 10
	// maxTokenChecks limits concurrent lookups, which unauthenticated clients can cause.
	maxTokenChecks = 8
)

// AllowToken lets a route accept API tokens that have at least one of scopes. It sets PubKey and
// Grant in the request's [httpapi.Caller]. next must still check the key's access and enforce
// Grant.Channels. Requests without an API token pass through unchanged.
func (a *API) AllowToken(next http.HandlerFunc, scopes ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		secret, ok := api.TokenSecret(r)
		if !ok {
			next(w, r)
			return
		}
		caller := httpapi.CallerFrom(r.Context())
		err := a.verifyToken(r.Context(), &caller, secret)
		if err == nil && !slices.ContainsFunc(scopes, caller.Grant.HasScope) {
			err = fault.New(fault.Restricted, "the API token lacks the scope "+strings.Join(scopes, " or "))
		}
		a.Metrics.TokenChecked(r.Context(), fault.ReasonOf(err))
		if err != nil {
			if _, _, basic := r.BasicAuth(); basic {
				w.Header().Set("WWW-Authenticate", `Basic realm="apiary"`)
			}
			a.AccessLog.HTTP(caller, err)
			a.fail(w, r, err)
			return
		}
		r = r.Clone(httpapi.WithCaller(r.Context(), caller))
		r.Header.Del("Authorization") // other services have no use for the secret
		next(w, r)
	}
}

func (a *API) verifyToken(ctx context.Context, caller *httpapi.Caller, secret string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, a.cfg.Timeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	slot, err := a.tokenChecks.Acquire(ctx, caller.Payer(), 1)
	if err != nil {
		return err
	}
	defer slot.Release()
	resp, err := a.Tokens.VerifyToken(ctx,
		&ingestv1.VerifyTokenRequest{Community: int64(caller.Community), Secret: []byte(secret)})
	if err != nil {
		return err
	}
	token := tokenFromProto(resp.GetToken())
	caller.PubKey = token.Issuer
	caller.Grant = &token.Grant
	return nil
}

// checkTokenRead rejects filters that could match events outside the channels of the request's API
// token.
func (r request) checkTokenRead(filters ...nostr.Filter) error {
	if !r.Grant.LimitsChannels() {
		return nil
	}
	for i := range filters {
		channels, _ := filters[i].Tag('h')
		if len(channels) == 0 || slices.ContainsFunc(channels, func(h string) bool { return !r.Grant.HasChannel(h) }) {
			return fault.New(fault.Restricted, "every filter must have #h with only the API token's channels")
		}
	}
	return nil
}

// checkTokenWrite rejects events that the request's API token may not publish.
func (r request) checkTokenWrite(ev *nostr.Event) error {
	rules := kind.Of(ev.Kind)
	switch {
	case r.Grant == nil:
		return nil
	case ev.PubKey != r.PubKey:
		return fault.New(fault.Restricted, "the event must be signed by the API token's issuer")
	case rules.Sender != kind.AnyWriter || ev.Kind == nostr.KindVanish:
		return fault.New(fault.Restricted, "this kind cannot be published with an API token")
	}
	channel, _ := ev.Tags.First("h")
	// A deletion can have targets in any channel.
	if rules.Scope == kind.Global || ev.Kind == nostr.KindDeletion || ev.Tags.Count("h") != 1 {
		channel = ""
	}
	if !r.Grant.HasChannel(channel) {
		return fault.New(fault.Restricted, "the event must belong to one of the API token's channels")
	}
	return nil
}

// CreateToken takes an [api.TokenRequest] and returns an [api.Token] with its secret.
func (a *API) CreateToken(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(maxTokenBody), func(ctx context.Context, req request) (any, error) {
		var params api.TokenRequest
		if err := httpapi.DecodeJSON(req.Body, &params); err != nil {
			return nil, err
		}
		if params.Channels != nil && len(params.Channels) == 0 {
			return nil, fault.New(fault.Invalid, "channels must not be empty; omit it to allow all channels")
		}
		resp, err := a.Tokens.CreateToken(ctx, &ingestv1.CreateTokenRequest{
			Community: req.community.ID, Actor: req.PubKey[:],
			Name: params.Name, Scopes: params.Scopes, Channels: params.Channels, TtlSeconds: params.TTLSeconds,
		})
		token := tokenFromProto(resp.GetToken())
		token.Secret = resp.GetSecret()
		return token, err
	})
}

// ListTokens returns an [api.TokenList] for the signing key, or for the key in the issuer
// parameter.
func (a *API) ListTokens(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(0), func(ctx context.Context, req request) (any, error) {
		issuer := req.PubKey
		if text := r.URL.Query().Get("issuer"); text != "" && issuer.UnmarshalText([]byte(text)) != nil {
			return nil, fault.New(fault.Invalid, "issuer must be a hex public key")
		}
		resp, err := a.Tokens.ListTokens(ctx,
			&ingestv1.ListTokensRequest{Community: req.community.ID, Actor: req.PubKey[:], Issuer: issuer[:]})
		list := api.TokenList{Tokens: []api.Token{}}
		for _, t := range resp.GetTokens() {
			list.Tokens = append(list.Tokens, tokenFromProto(t))
		}
		return list, err
	})
}

// RevokeToken deletes the token with the ID in the path and returns {}.
func (a *API) RevokeToken(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(0), func(ctx context.Context, req request) (any, error) {
		_, err := a.Tokens.RevokeToken(ctx, &ingestv1.RevokeTokenRequest{
			Community: req.community.ID, Actor: req.PubKey[:], Id: strings.ToValidUTF8(r.PathValue("id"), "?"),
		})
		return struct{}{}, err
	})
}

func tokenFromProto(m *ingestv1.Token) api.Token {
	t := api.Token{
		ID: m.GetId(), Name: m.GetName(), Grant: api.Grant{Scopes: m.GetScopes(), Channels: m.GetChannels()},
		CreatedAt: m.GetCreatedAt(), ExpiresAt: m.GetExpiresAt(), LastUsedAt: m.GetLastUsedAt(),
	}
	copy(t.Issuer[:], m.GetIssuer())
	return t
}
