package oidc

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

const (
	// maxAnswerBytes limits the query with which a provider answers a test.
	maxAnswerBytes = 16 << 10
	// trialTimeout limits a test's requests, so that the report precedes the operation's own deadline.
	trialTimeout = 20 * time.Second
)

const trialPage = `This is a test of company sign-in at %s. You have not been signed in.

If you started the test, enter this code within a minute:

    %s

If someone sent you here, close this page. The code would let an owner of the community see
what your company's provider says about you.
`

var (
	errTrialState = fault.New(fault.Invalid, "this test has expired, or the settings have changed; start it again").
			WithCode(errcode.SignInExpired)
	errConfirmation = fault.New(fault.Invalid, "the confirmation code is wrong or has been used").
			WithCode(errcode.CodeWrong)
)

// trial is a sign-in test. It travels sealed in the state parameter.
type trial struct {
	Owner    nostr.PubKey `json:"o"`
	Nonce    string       `json:"n"`
	Verifier string       `json:"v"`
	Redirect string       `json:"r"`
	Expiry   int64        `json:"e"` // Unix seconds
}

// trialLabel differs from the label of a sign-in, so that a test cannot end in a session.
func trialLabel(p account.Provider) []string { return append(p.StateLabel(), "test") }

// answerLabel binds the provider's answer to a confirmation code, which the relay does not keep.
func (t trial) answerLabel(confirmation string) []string {
	return []string{"test answer", t.Nonce, strings.ToUpper(strings.TrimSpace(confirmation))}
}

func (s *Server) startTrial(ctx context.Context, caller httpapi.Caller, _ api.Empty) (out api.SignInTest, err error) {
	if err := s.authorize(ctx, caller, access.RoleOwner); err != nil {
		return out, err
	}
	c, err := s.clientOf(ctx, caller.Community)
	if err != nil {
		return out, err
	}
	t := trial{
		Owner: caller.PubKey, Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(),
		Redirect: caller.BaseURL() + api.SignInCallback.Path(), Expiry: time.Now().Add(stateTTL).Unix(),
	}
	encoded, _ := json.Marshal(t) // always succeeds
	sealed, err := s.Keyring.Seal(string(encoded), trialLabel(c.Provider)...)
	if err != nil {
		return out, err
	}
	out.State = api.SignInTestPrefix + base64.RawURLEncoding.EncodeToString(sealed)
	c.oauth.RedirectURL = t.Redirect
	out.URL = c.page(out.State, t.Nonce, t.Verifier, false)
	return out, nil
}

func (s *Server) openTrial(p account.Provider, state string) (t trial, err error) {
	sealed, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(state, api.SignInTestPrefix))
	if err != nil {
		return t, errTrialState
	}
	opened, err := s.Keyring.Open(sealed, trialLabel(p)...)
	if err != nil || json.Unmarshal([]byte(opened), &t) != nil || time.Now().Unix() >= t.Expiry {
		return t, errTrialState
	}
	return t, nil
}

// confirmTrial stores the provider's answer, and shows the code that unlocks it. It does not redeem the
// answer, because the person may not know of the test, and some providers would revoke their refresh token.
func (s *Server) confirmTrial(ctx context.Context, w http.ResponseWriter, answer *url.URL) error {
	caller := httpapi.CallerFrom(ctx)
	p, err := s.People.Provider(ctx, caller.Community)
	if err != nil {
		return err
	}
	t, err := s.openTrial(p, answer.Query().Get("state"))
	if err != nil {
		return err
	}
	if len(answer.RawQuery) > maxAnswerBytes {
		return fault.New(fault.Invalid, "the provider's answer is too long")
	}
	random := rand.Text()
	confirmation := random[:4] + "-" + random[4:8] + "-" + random[8:12] // 60 bits
	sealed, err := s.Keyring.Seal(answer.RawQuery, t.answerLabel(confirmation)...)
	if err != nil {
		return err
	}
	if err := s.People.SetTestAnswer(ctx, p.Community, sealed); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	fmt.Fprintf(w, trialPage, caller.Host, confirmation)
	return nil
}

func (s *Server) finishTrial(
	ctx context.Context, caller httpapi.Caller, in api.SignInTestFinish,
) (report api.SignInReport, err error) {
	if err := s.authorize(ctx, caller, access.RoleOwner); err != nil {
		return report, err
	}
	c, err := s.clientOf(ctx, caller.Community)
	if err != nil {
		return report, err
	}
	t, err := s.openTrial(c.Provider, in.State)
	if err != nil || t.Owner != caller.PubKey {
		return report, errTrialState
	}
	sealed, err := s.People.TestAnswer(ctx, c.Community)
	if err != nil {
		return report, err
	}
	query, err := s.Keyring.Open(sealed, t.answerLabel(in.Confirmation)...)
	if err != nil {
		return report, errConfirmation
	}
	if err := s.People.SetTestAnswer(ctx, c.Community, nil); err != nil {
		return report, err
	}
	answer, _ := url.ParseQuery(query) // a damaged answer lacks the code, which the report says
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	report.Error = c.try(ctx, t, answer, &report)
	return report, nil
}

// try redeems an answer and renews the result, as a sign-in would. It fills report as far as it gets, and
// returns what stopped it, or "".
func (c *client) try(ctx context.Context, t trial, answer url.Values, report *api.SignInReport) (problem string) {
	code := answer.Get("code")
	if code == "" {
		return fmt.Sprintf("the provider sent no code, but the error %.64q: %.500q",
			answer.Get("error"), answer.Get("error_description"))
	}
	c.oauth.RedirectURL = t.Redirect
	response, token, err := c.redeemCode(ctx, code, t.Nonce, t.Verifier)
	if err != nil {
		return c.quote(err, code, t.Verifier)
	}
	report.IDToken = token
	found, err := c.gather(ctx, response, token, text(token["sub"], maxClaimBytes))
	if err != nil {
		return describe(err)
	}
	claims := found.parse(c.Provider)
	report.UserInfo = found.userInfo
	report.Subject = claims.Subject
	report.Name = claims.Name
	report.Email = claims.VerifiedEmail
	report.ExternalID = claims.ExternalID
	report.Groups = claims.Groups
	report.Warnings = c.warnings(found, claims)
	role, err := c.Admit(claims)
	if err != nil {
		return fault.Message(err)
	}
	report.Role = string(role)
	if response.RefreshToken == "" {
		report.Warnings = append(report.Warnings, "the provider gave no refresh token, so a disabled account keeps "+
			"its access for a day; allow offline access at the provider, or turn on prompt_consent")
		return ""
	}
	renewed, err := c.refresh(ctx, response.RefreshToken)
	if err == nil {
		claims, err = c.renewedClaims(ctx, renewed, claims)
	}
	if err != nil {
		return "the renewal failed: " + c.quote(err, response.RefreshToken)
	}
	if later, _ := c.Admit(claims); later != role { // a refusal is the empty role
		return fmt.Sprintf("the renewal gave the role %q, with the groups %q", later, claims.Groups)
	}
	report.Renews = true
	return ""
}

// quote is like describe, but adds the token endpoint's own explanation, without the request's secrets.
func (c *client) quote(err error, secrets ...string) string {
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || e.ErrorDescription == "" {
		return describe(err)
	}
	basic := url.QueryEscape(c.ClientID) + ":" + url.QueryEscape(c.oauth.ClientSecret)
	description := e.ErrorDescription
	for _, secret := range append(secrets, base64.StdEncoding.EncodeToString([]byte(basic)), c.oauth.ClientSecret) {
		description = strings.NewReplacer(secret, "[secret]", url.QueryEscape(secret), "[secret]").Replace(description)
	}
	return fmt.Sprintf("%s: %.500q", describe(err), description)
}

// warnings lists what an owner should know about claims that do not prevent a sign-in.
func (c *client) warnings(found sources, claims account.Claims) (list []string) {
	warn := func(condition bool, format string, args ...any) {
		if condition {
			list = append(list, fmt.Sprintf(format, args...))
		}
	}
	warn(c.AdmitAll, "every account at the provider can join; set member groups or domains to limit that")
	unknown := cmp.Or(claims.GroupsUnknown, claims.EmailUnknown)
	warn(unknown != nil, "some claims are unknown: %v", unknown)
	warn(unknown == nil && len(claims.Groups) == 0, "the claim %q names no groups", c.GroupsClaim)
	warn(claims.VerifiedEmail == "" && found.find("email") != nil, "the address is not verified, so it is ignored")
	warn(claims.ExternalID == "", "the claim %q has no value, so SCIM cannot match this account", c.ExternalIDClaim)
	for _, claim := range []string{c.GroupsClaim, c.ExternalIDClaim} {
		warn(editable(claim), "people can edit the claim %q at many providers; choose another", claim)
	}
	return list
}
