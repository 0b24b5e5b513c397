package clientcmd

import "github.com/apiary-relay/apiary/pkg/nostr"

// matches reports whether e is a legitimate result for f.
//
// Presence needs special handling. The relay signs it (kind 20001) with its own key and names the
// user in a p tag, even in response to a snapshot query (kind 40902). The client has no independent
// way to learn the relay's key, so it accepts any signer and shows it in the output.
func matches(f *nostr.Filter, e *nostr.Event) bool {
	if f.Match(e) {
		return true
	}
	if e.Kind != nostr.KindPresence {
		return false
	}
	p, _ := e.Tags.First("p")
	subject, err := nostr.ParsePubKey(p)
	if err != nil {
		return false
	}
	asUser := *e
	asUser.PubKey = subject
	if f.Match(&asUser) {
		return true
	}
	asUser.Kind = nostr.KindPresenceSnapshot
	return f.Match(&asUser)
}
