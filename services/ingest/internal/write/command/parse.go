package command

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// maxTimestamp is 9999-12-31T23:59:59Z in Unix seconds.
const maxTimestamp = 253402300799

// InvalidTarget rejects a command whose p tag is missing or has no public key.
var InvalidTarget = policy.Invalid("missing or invalid p tag")

// ParseTarget returns the public key in the only p tag. It rejects multiple p tags, because OK
// would imply that all of them were applied.
func ParseTarget(ve *policy.ValidatedEvent) (nostr.PubKey, policy.Verdict) {
	if ve.Event.Tags.Count("p") > 1 {
		return nostr.PubKey{}, policy.Invalid("only one p tag is allowed")
	}
	p, _ := ve.Event.Tags.First("p")
	key, err := nostr.ParsePubKey(p)
	if err != nil {
		return key, InvalidTarget
	}
	return key, policy.Verdict{}
}

// ParseExpiration returns the expiration tag in Unix seconds, or 0 if there is none. policy.Check
// has already rejected times in the past.
func ParseExpiration(ve *policy.ValidatedEvent) (int64, policy.Verdict) {
	if ve.ExpiresAt > maxTimestamp {
		return 0, policy.Invalid("expiration is too far in the future")
	}
	return ve.ExpiresAt, policy.Verdict{}
}
