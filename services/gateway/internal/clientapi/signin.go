package clientapi

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
)

// signInCallback passes a provider's answer on to the web app, or to ingest if it belongs to a test. Nothing
// else in the request affects the destination, so this is not an open redirect.
func signInCallback(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	answer := url.Values{}
	for _, name := range []string{"state", "code", "error"} {
		if query.Has(name) {
			answer.Set(name, query.Get(name))
		}
	}
	destination := "/#/sign-in?" + answer.Encode()
	if strings.HasPrefix(query.Get("state"), api.SignInTestPrefix) {
		destination = api.SignInTestCallback.Path() + "?" + query.Encode()
	}
	w.Header().Set("Location", "../.."+destination)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.WriteHeader(http.StatusSeeOther)
	return nil
}
