package clientapi

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
)

// maxSignInBody is the maximum body of a sign-in request in bytes. Some providers issue long codes.
const maxSignInBody = 16 << 10

var errSignInAttempts = fault.New(fault.RateLimited, "too many sign-ins from your network, try again in a minute")

// RequireKey is like RequireMember for a sign-in, whose key need not have access. Keys are free, so the
// rate limit is that of the client's IP address.
func (a *API) RequireKey(next http.HandlerFunc) http.HandlerFunc {
	policy := a.policy(maxSignInBody, func(_ context.Context, req request) error {
		if !req.client.AllowSignIn(time.Now()) {
			return errSignInAttempts
		}
		return nil
	})
	return a.require(policy, next)
}

// SignInCallback passes a provider's answer on to the client that started the sign-in: the web app, or
// a native client on the loopback port with which the state begins. Nothing else in the request affects
// the destination, so this is not an open redirect.
func SignInCallback(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	prefix, _, _ := strings.Cut(query.Get("state"), ".")
	port, err := strconv.ParseUint(prefix, 10, 16)
	if err != nil {
		httpapi.Error(w, http.StatusBadRequest, "state is not valid; start the sign-in again")
		return
	}
	answer := url.Values{"host": {httpapi.CallerFrom(r.Context()).Host}}
	for _, name := range []string{"state", "code", "error"} {
		if query.Has(name) {
			answer.Set(name, query.Get(name))
		}
	}
	client := "../../#/sign-in?"
	if port != 0 {
		client = "http://127.0.0.1:" + strconv.FormatUint(port, 10) + "/?"
	}
	w.Header().Set("Location", client+answer.Encode())
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.WriteHeader(http.StatusSeeOther)
}
