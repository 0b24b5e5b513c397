package clientapi

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/admission"
)

// maxShedBody is the size of the largest query that can be shed. It fits a poll of 256 keys.
const maxShedBody = 32 << 10

// shedsQuery reports whether to refuse a query that Buzz's apps send on a timer, because their community is
// overloaded. The answer depends on whether the key is online, so the token must have been verified.
func (a *API) shedsQuery(req *httpapi.Request) bool {
	if len(req.Body) > maxShedBody || !a.Admission.MayShed(req.Community, admission.PresencePoll) {
		return false
	}
	work, ok := a.backgroundWork(req.Body, req.PubKey)
	return ok && a.Admission.Sheds(admission.User{Community: req.Community, Key: req.PubKey}, work)
}

// backgroundWork classifies the body of a query by key. It returns false if a person may be waiting for it.
func (a *API) backgroundWork(body []byte, key nostr.PubKey) (admission.Work, bool) {
	_, extensions, err := splitExtensions(body)
	if err != nil || len(extensions) > 0 {
		return 0, false
	}
	filters, err := wire.DecodeFilters(body, a.cfg.Wire)
	if err != nil || len(filters) == 0 {
		return 0, false
	}
	work := admission.PresencePoll
	for i := range filters {
		switch f := &filters[i]; {
		case len(f.IDs) > 0, f.Search != "", f.Until != nil:
			return 0, false
		case hasOnlyKind(f, nostr.KindPresence):
		case isRefresh(f, key):
			work = admission.Refresh
		default:
			return 0, false
		}
	}
	return work, true
}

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
