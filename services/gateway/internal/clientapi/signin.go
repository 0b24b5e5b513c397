package clientapi

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
)

// signInCallback passes a provider's answer on to the client that started the sign-in: the web app, or
// a native client on the loopback port with which the state begins. Nothing else in the request affects
// the destination, so this is not an open redirect.
func signInCallback(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	prefix, _, _ := strings.Cut(query.Get("state"), ".")
	port, err := strconv.ParseUint(prefix, 10, 16)
	if err != nil {
		return fault.New(fault.Invalid, "state is not valid; start the sign-in again")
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
	return nil
}
