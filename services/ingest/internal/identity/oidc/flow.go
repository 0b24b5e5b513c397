package oidc

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"time"

	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

const (
	// stateTTL is how long a person has to sign in at the provider.
	stateTTL = 10 * time.Minute
	// maxLogoutAge is how long after it was issued a logout token is accepted.
	maxLogoutAge = time.Hour
)

var (
	errState = fault.New(fault.Invalid, "this sign-in has expired or was started elsewhere; sign in again").
			WithCode(errcode.SignInExpired)
	errLogout = fault.New(fault.Invalid, "logout_token is not valid")
)

// state is what the relay must remember during a sign-in. It travels sealed in the state parameter,
// so that any replica can finish the sign-in.
type state struct {
	// Key signed the start request.
	Key      nostr.PubKey `json:"k"`
	Link     bool         `json:"l"`
	Again    nostr.PubKey `json:"a,omitzero"`
	Ask      bool         `json:"q,omitempty"`
	Move     bool         `json:"m,omitempty"`
	Nonce    string       `json:"n"`
	Verifier string       `json:"v"`
	Redirect string       `json:"r"`
	Expiry   int64        `json:"e"` // Unix seconds
}

func (s *Server) start(
	ctx context.Context, caller httpapi.Caller, req api.SignInStart,
) (out api.SignInStarted, err error) {
	c, err := s.clientOf(ctx, caller.Community)
	if err != nil {
		return out, err
	}
	if caller.Grant != nil {
		return out, httpapi.ErrSignatureRequired // a session does not prove that its client holds a key
	}
	if c.ForbidEscrow && !req.Link {
		return out, account.ErrNoEscrow
	}
	st := state{
		Key: caller.PubKey, Link: req.Link, Again: req.Again, Ask: req.Ask, Move: req.Move,
		Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(),
		Redirect: caller.BaseURL() + api.SignInCallback.Path(), Expiry: time.Now().Add(stateTTL).Unix(),
	}
	encoded, _ := json.Marshal(st) // always succeeds
	sealed, err := s.Keyring.Seal(string(encoded), c.StateLabel()...)
	if err != nil {
		return out, err
	}
	text := base64.RawURLEncoding.EncodeToString(sealed)
	c.oauth.RedirectURL = st.Redirect
	return api.SignInStarted{URL: c.page(text, st.Nonce, st.Verifier, req.Move || !req.Again.IsZero()), State: text}, nil
}

// openState returns the state of a sign-in that key has started at c, or errState.
func (s *Server) openState(c *client, text string, key nostr.PubKey) (st state, err error) {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return st, errState
	}
	opened, err := s.Keyring.Open(sealed, c.StateLabel()...)
	if err != nil || json.Unmarshal([]byte(opened), &st) != nil || st.Key != key || time.Now().Unix() >= st.Expiry {
		return st, errState
	}
	return st, nil
}

func (s *Server) finish(
	ctx context.Context, caller httpapi.Caller, req api.SignInFinish,
) (api.SignInFinished, error) {
	result, err := s.redeem(ctx, caller, req)
	reason := fault.ReasonOf(err)
	switch {
	case err == nil:
		count(ctx, s.SignIns, outcomeOK)
	case reason == fault.InternalFault, fault.Retryable(reason):
		count(ctx, s.SignIns, outcomeFailed)
	default:
		count(ctx, s.SignIns, outcomeRefused)
	}
	return result, err
}

func (s *Server) redeem(
	ctx context.Context, caller httpapi.Caller, req api.SignInFinish,
) (result api.SignInFinished, err error) {
	c, err := s.clientOf(ctx, caller.Community)
	if err != nil {
		return result, err
	}
	st, err := s.openState(c, req.State, caller.PubKey)
	if err != nil {
		return result, err
	}
	l, err := c.exchange(ctx, st, req.Code)
	if err != nil {
		return result, s.providerFault(ctx, fault.Restricted, err)
	}
	if err := s.checkEarlierSignIn(ctx, c, l.Claims.Subject); err != nil {
		return result, err
	}
	l.Device = cmp.Or(req.Device, "Company sign-in")
	admitted, err := s.People.SignIn(ctx, l)
	if err != nil {
		return result, err
	}
	result = api.SignInFinished{
		PubKey: admitted.PubKey, Role: string(admitted.Role), Escrowed: admitted.Escrowed, Name: l.Claims.Name,
		Session: admitted.Session,
	}
	if admitted.First {
		result.Picture = c.fetchPicture(ctx, l.Claims.Picture)
	}
	return result, nil
}

// exchange redeems a code and verifies the ID token.
func (c *client) exchange(ctx context.Context, st state, code string) (l account.Login, err error) {
	c.oauth.RedirectURL = st.Redirect
	response, token, err := c.redeemCode(ctx, code, st.Nonce, st.Verifier)
	if err != nil {
		return l, err
	}
	l = account.Login{
		Provider: c.Provider, Nonce: account.Once{ID: st.Nonce, Expiry: time.Unix(st.Expiry, 0)},
		RefreshToken: response.RefreshToken, Again: st.Again, Ask: st.Ask, Move: st.Move,
		HasAuthTime: token["auth_time"] != nil, AuthAge: token.authAge(time.Now()),
	}
	if st.Link {
		l.OwnKey = st.Key
	}
	l.Claims, err = c.claims(ctx, response, token, text(token["sub"], maxClaimBytes))
	return l, err
}

// logOut implements OpenID Connect Back-Channel Logout 1.0.
func (s *Server) logOut(ctx context.Context, raw string) error {
	if raw == "" {
		return errLogout
	}
	c, err := s.clientOf(ctx, httpapi.CallerFrom(ctx).Community)
	if err != nil {
		return err
	}
	token, err := c.logouts.VerifyLogout(ctx, raw)
	if err != nil || time.Since(token.IssuedAt).Abs() > maxLogoutAge {
		return errLogout
	}
	once := account.Once{ID: "logout " + token.TokenID, Expiry: token.IssuedAt.Add(maxLogoutAge)}
	return s.People.LogOut(ctx, c.Provider,
		text(token.Subject, maxClaimBytes), text(token.SessionID, maxClaimBytes), once)
}
