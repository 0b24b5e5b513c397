package clientapi

import (
	"bytes"
	"io"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/overload"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
)

// maxShedBody is the size of the largest query that can be shed. It fits a poll of 256 keys. The server's
// limits on connections bound the memory for such bodies, as they do for headers.
const maxShedBody = 32 << 10

// shedPresencePolls refuses queries for who is online while the gateway is overloaded. It runs before the
// signature check, which would be half of a refusal's cost.
func (a *API) shedPresencePolls(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength <= 0 || r.ContentLength > maxShedBody || api.IsProgram(r) || !a.Overload.Overloaded() {
			next.ServeHTTP(w, r)
			return
		}
		body, err := httpapi.ReadBody(w, r, maxShedBody)
		if err != nil {
			httpapi.Fail(w, err)
			return
		}
		if a.isPresencePoll(body) && a.Overload.Sheds(overload.Presence) {
			w.Header().Del("Connection") // the router sets "close" until the body has been read
			httpapi.Fail(w, overload.ErrShed)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	}
}

// isPresencePoll reports whether a query asks only who is online.
func (a *API) isPresencePoll(body []byte) bool {
	filters, err := wire.DecodeFilters(body, a.cfg.Wire)
	return err == nil && query.IsPoll(filters)
}
