package nostrtest

import (
	"encoding/base64"
	"testing"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// RecoveryCode returns the code with which a user's key consents, at the given time, to replace
// another key in the community at host.
func RecoveryCode(tb testing.TB, name, host string, at time.Time) string {
	tb.Helper()
	consent := Event(tb, name, Kind(nostr.KindHTTPAuth), CreatedAt(at.Unix()), Tag("recover", host))
	return base64.RawURLEncoding.EncodeToString(Raw(consent))
}

// Recovery returns the tags of a kind 9035 request that replaces the key of old with the key of
// successor.
func Recovery(tb testing.TB, old, successor, host string) []Option {
	tb.Helper()
	return []Option{
		Tag("-"), Tag("transfer"), Tag("p", PubKey(old).String()), Tag("replaced-by", PubKey(successor).String()),
		Tag("recovery-code", RecoveryCode(tb, successor, host, time.Now())),
	}
}
