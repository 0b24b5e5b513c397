package clientapi

import (
	"net/http"
	"net/url"
)

// signInCallback passes a provider's answer on to the web app. Nothing in the request affects the
// destination, so this is not an open redirect.
func signInCallback(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	answer := url.Values{}
	for _, name := range []string{"state", "code", "error"} {
		if query.Has(name) {
			answer.Set(name, query.Get(name))
		}
	}
	w.Header().Set("Location", "../../#/sign-in?"+answer.Encode())
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.WriteHeader(http.StatusSeeOther)
	return nil
}
