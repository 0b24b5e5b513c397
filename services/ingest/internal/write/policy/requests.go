package policy

import (
	"encoding/json"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// allRelays in a relay tag means every relay (NIP-62).
const allRelays = "ALL_RELAYS"

// maxVanishHosts is the maximum number of relay tags considered in a vanish request.
const maxVanishHosts = 512

// parseVanish sets ve.Vanish. Authorize checks whether one of the hosts belongs to the community.
func (ve *ValidatedEvent) parseVanish() Verdict {
	v := &Vanish{}
	for t := range ve.Event.Tags.All("relay") {
		if t.Value() == allRelays {
			v.All = true
			continue
		}
		host, ok := auth.RelayHost(t.Value())
		if ok && len(v.Hosts) < maxVanishHosts && !slices.Contains(v.Hosts, host) {
			v.Hosts = append(v.Hosts, host)
		}
	}
	if !v.All && len(v.Hosts) == 0 {
		return WrongRelay
	}
	ve.Vanish = v
	return Verdict{}
}

// protectedTag marks an event that only its author may publish (NIP-70).
const protectedTag = "-"

func isProtected(tags nostr.Tags) bool { return tags.Count(protectedTag) > 0 }

// embedsProtected reports whether a repost's content is a protected event. It is lenient about
// everything except the tags, because clients serialize reposts differently.
func embedsProtected(content string) bool {
	var embedded struct {
		Tags [][]any `json:"tags"`
	}
	// Unmarshal skips values of the wrong type, and invalid JSON leaves Tags empty.
	_ = json.Unmarshal([]byte(content), &embedded)
	return slices.ContainsFunc(embedded.Tags, func(t []any) bool { return len(t) > 0 && t[0] == protectedTag })
}
