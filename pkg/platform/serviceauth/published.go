package serviceauth

import (
	"crypto/ed25519"
	"encoding/hex"
	"slices"

	"github.com/apiary-relay/apiary/pkg/platform/config"
)

// PublishedPrefix starts each caller's key in the Compose file and in the chart's evaluation mode. The
// caller's name follows it.
const PublishedPrefix = "insecure-evaluation-only-key-"

// PublishedCallers returns the sorted names of the callers that are trusted with a key that anyone
// can derive from PublishedPrefix.
func (c *Credentials) PublishedCallers() (callers []string) {
	for pubkey, caller := range c.callers {
		if pubkey == publicKey(config.NewSecret(PublishedPrefix+caller)) {
			callers = append(callers, caller)
		}
	}
	slices.Sort(callers)
	return callers
}

// Caller returns the name under which this process's own key is trusted, or "" if it is not listed.
func (c *Credentials) Caller() string { return c.callers[publicKey(c.cfg.Key)] }

func publicKey(key config.Secret) string {
	return hex.EncodeToString(signingKey(key)[ed25519.SeedSize:])
}
