package clientapi

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

// policyTTL is how long the join policy is cached. Its endpoints need no authentication.
const policyTTL = 10 * time.Second

// noJoinPolicy is the error code for a policy page that does not exist.
const noJoinPolicy = "join_policy_not_configured"

// notAccepted is ingest's error prefix for a wrong policy version or a missing age confirmation.
const notAccepted = "join_policy_not_accepted"

// policyCache caches the join policy.
type policyCache struct {
	loading chan struct{} // a mutex for loading that can be awaited with a context
	cached  atomic.Pointer[cachedPolicy]
}

type cachedPolicy struct {
	policy   *ingestv1.JoinPolicy // nil for none
	loadedAt time.Time
}

// get returns the join policy, or nil if none is configured.
func (j *policyCache) get(ctx context.Context, invites ingestv1.InviteServiceClient) (*ingestv1.JoinPolicy, error) {
	fresh := func() *cachedPolicy {
		if k := j.cached.Load(); k != nil && time.Since(k.loadedAt) < policyTTL {
			return k
		}
		return nil
	}
	if k := fresh(); k != nil {
		return k.policy, nil
	}
	select {
	case j.loading <- struct{}{}:
		defer func() { <-j.loading }()
	case <-ctx.Done():
		return nil, fault.Wrap(fault.Overloaded, "", context.Cause(ctx))
	}
	if k := fresh(); k != nil { // loaded by another request
		return k.policy, nil
	}
	resp, err := invites.GetJoinPolicy(ctx, &ingestv1.GetJoinPolicyRequest{})
	if err != nil {
		return nil, err
	}
	j.cached.Store(&cachedPolicy{resp.GetPolicy(), time.Now()})
	return resp.GetPolicy(), nil
}

func (a *API) joinPolicy(r *http.Request) (*ingestv1.JoinPolicy, error) {
	ctx, cancel := context.WithTimeout(r.Context(), a.cfg.Timeout)
	defer cancel()
	return a.policies.get(ctx, a.Invites)
}

// JoinPolicy serves the policy that invitees must accept: {"policy": {"terms_markdown",
// "privacy_markdown", "age_attestation_required", "version"}}, or {} if there is none.
func (a *API) JoinPolicy(w http.ResponseWriter, r *http.Request) {
	type policy struct {
		Terms   string `json:"terms_markdown"`
		Privacy string `json:"privacy_markdown"`
		Age     bool   `json:"age_attestation_required"`
		Version string `json:"version"`
	}
	var resp struct {
		Policy *policy `json:"policy,omitempty"`
	}
	p, err := a.joinPolicy(r)
	if err == nil && p != nil {
		resp.Policy = &policy{p.GetTermsMarkdown(), p.GetPrivacyMarkdown(), p.GetAgeAttestationRequired(), p.GetVersion()}
	}
	a.reply(w, r, resp, err)
}

// Terms serves the terms of service as an HTML page of unrendered Markdown.
func (a *API) Terms(w http.ResponseWriter, r *http.Request) {
	a.page(w, r, "Terms", (*ingestv1.JoinPolicy).GetTermsMarkdown)
}

// Privacy serves the privacy policy as an HTML page of unrendered Markdown.
func (a *API) Privacy(w http.ResponseWriter, r *http.Request) {
	a.page(w, r, "Privacy", (*ingestv1.JoinPolicy).GetPrivacyMarkdown)
}

func (a *API) page(w http.ResponseWriter, r *http.Request, title string, text func(*ingestv1.JoinPolicy) string) {
	p, err := a.joinPolicy(r)
	if err == nil && text(p) == "" {
		err = fault.New(fault.NotFound, noJoinPolicy)
	}
	if err != nil {
		a.fail(w, r, err)
		return
	}
	a.Metrics.HTTPRequest(r.Context(), nil)
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
	h.Set("Cache-Control", "no-cache")
	// Writing fails only if the client has disconnected.
	_, _ = fmt.Fprintf(w, `<!doctype html>
<meta charset="utf-8">
<title>%s</title>
<pre style="white-space: pre-wrap">%s</pre>
`, title, html.EscapeString(text(p)))
}

// AcceptPolicy takes {"code", "policy_version", "age_confirmed"} and returns the {"receipt"} that
// ClaimInvite requires. It needs no signature and does not reveal whether the code is valid. An
// invalid acceptance gets {"error", "reason"}.
func (a *API) AcceptPolicy(w http.ResponseWriter, r *http.Request) {
	now := time.Now()
	if !a.Limiter.Client(httpapi.CallerFrom(r.Context()).IP, now).AllowClaim(now) {
		a.AccessLog.HTTP(httpapi.CallerFrom(r.Context()), ratelimit.ErrInviteAttempts)
		a.fail(w, r, ratelimit.ErrInviteAttempts)
		return
	}
	var resp *ingestv1.AcceptJoinPolicyResponse
	anonymous := httpapi.Policy{MaxBody: maxInviteBody, Anonymous: true}
	err := a.Auth.Do(w, r, anonymous, func(ctx context.Context, req *httpapi.Request) (err error) {
		var params struct {
			Code    string `json:"code"`
			Version string `json:"policy_version"`
			Age     bool   `json:"age_confirmed"`
		}
		if err := httpapi.DecodeJSON(req.Body, &params); err != nil {
			return err
		}
		resp, err = a.Invites.AcceptJoinPolicy(ctx, &ingestv1.AcceptJoinPolicyRequest{
			Community: int64(req.Community), Code: params.Code, Version: params.Version, AgeConfirmed: params.Age,
		})
		return err
	})
	if reason, ok := strings.CutPrefix(fault.Message(err), notAccepted+": "); ok {
		a.Metrics.HTTPRequest(r.Context(), err)
		httpapi.WriteJSON(w, httpapi.PrepareError(w.Header(), err), map[string]string{"error": notAccepted, "reason": reason})
		return
	}
	a.reply(w, r, map[string]string{"receipt": resp.GetReceipt()}, err)
}
