package clientapi

import (
	"bytes"
	"io"
	"net/http"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/admission"
)

// maxShedBody is the size of the largest query that can be shed. It fits a poll of 256 keys. The server's
// limits on connections bound the memory for such bodies, as they do for headers.
const maxShedBody = 32 << 10

// shedPresencePolls refuses queries for who is online while their community is overloaded. It runs before the
// signature check, which would be half of a refusal's cost, so its answer does not depend on the key.
func (a *API) shedPresencePolls(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		community := httpapi.CallerFrom(r.Context()).Community
		if r.ContentLength <= 0 || r.ContentLength > maxShedBody || api.IsProgram(r) ||
			!a.Admission.MayShed(community, admission.PresencePoll) {
			next.ServeHTTP(w, r)
			return
		}
		body, err := httpapi.ReadBody(w, r, maxShedBody)
		if err != nil {
			httpapi.Fail(w, err)
			return
		}
		if a.hasOnly(body, isPresencePoll) && a.Admission.ShedsUnverified(community, admission.PresencePoll) {
			w.Header().Del("Connection") // the router sets "close" until the body has been read
			httpapi.Fail(w, admission.ErrShed)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	}
}

// shedsRefresh reports whether to refuse a query that Buzz's apps repeat on a timer, because their community
// is overloaded. The answer depends on whether the key is online, so the token must have been verified.
func (a *API) shedsRefresh(req *httpapi.Request) bool {
	return len(req.Body) <= maxShedBody && a.Admission.MayShed(req.Community, admission.Refresh) &&
		a.hasOnly(req.Body, func(f *nostr.Filter) bool { return isPresencePoll(f) || isRefresh(f, req.PubKey) }) &&
		a.Admission.Sheds(admission.User{Community: req.Community, Key: req.PubKey}, admission.Refresh)
}

// hasOnly reports whether all filters of a query match. It returns false if a person may be waiting for it.
func (a *API) hasOnly(body []byte, match func(*nostr.Filter) bool) bool {
	_, extensions, err := splitExtensions(body)
	if err != nil || len(extensions) > 0 {
		return false
	}
	filters, err := wire.DecodeFilters(body, a.cfg.Wire)
	if err != nil || len(filters) == 0 {
		return false
	}
	return !slices.ContainsFunc(filters, func(f nostr.Filter) bool {
		return len(f.IDs) > 0 || f.Search != "" || f.Until != nil || !match(&f)
	})
}

func isPresencePoll(f *nostr.Filter) bool { return hasOnlyKind(f, nostr.KindPresence) }

// isRefresh reports whether f reloads what the app of key also follows live.
func isRefresh(f *nostr.Filter, key nostr.PubKey) bool {
	if len(f.Tags) != 1 {
		return false
	}
	switch tag := f.Tags[0]; tag.Name {
	case 'p': // the user's channels
		return hasOnlyKind(f, nostr.KindGroupMembers) && slices.Equal(tag.Values, []string{key.String()})
	case 't': // the user's read positions
		return hasOnlyKind(f, nostr.KindReadState) && slices.Equal(tag.Values, []string{"read-state"})
	case 'h': // recent messages, for unread counts. A person opens one channel at a time.
		return len(tag.Values) > 1 && f.Since != nil && len(f.Authors) == 0 && slices.Contains(f.Kinds, nostr.KindChat)
	}
	return false
}

func hasOnlyKind(f *nostr.Filter, k nostr.Kind) bool { return len(f.Kinds) == 1 && f.Kinds[0] == k }
