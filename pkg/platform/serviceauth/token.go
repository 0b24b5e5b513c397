package serviceauth

import (
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	// tokenInterval is how long a caller reuses a token, which lets both sides cache the signature.
	tokenInterval = time.Minute
	// tokenWindow is the maximum difference between a token's timestamp and the server's clock.
	tokenWindow = 5 * time.Minute
	// maxVerified is the size of the signature cache.
	maxVerified = 1024
)

type issuedToken struct {
	text      string
	timestamp int64
}

// Token returns a token for calls to service, or "" if there is no key. The format is
// PUBKEY.SERVICE.UNIXTIME.SIGNATURE, where the Ed25519 signature covers the first three fields.
func (c *Credentials) Token(service string) string {
	if c.key == nil {
		return ""
	}
	timestamp := time.Now().Truncate(tokenInterval).Unix()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.issued[service].timestamp != timestamp {
		claims := fmt.Sprintf("%x.%s.%d", c.key.Public(), service, timestamp)
		c.issued[service] = issuedToken{fmt.Sprintf("%s.%x", claims, ed25519.Sign(c.key, []byte(claims))), timestamp}
	}
	return c.issued[service].text
}

// Verify checks a token that service received and returns the caller's name, which is Retired for a
// retired key. Errors are safe to log and to send to the caller.
func (c *Credentials) Verify(token, service string) (caller string, err error) {
	fields := strings.SplitN(token, ".", 4)
	if len(fields) != 4 {
		return "", errors.New("no service token; set APIARY_AUTH_KEY_FILE to the caller's key file")
	}
	caller = c.callerOf(fields[0])
	if caller == "" {
		return "", fmt.Errorf("the caller's key is not in --auth.trusted-keys of %s", service)
	}
	timestamp, err := strconv.ParseInt(fields[2], 10, 64)
	switch {
	case err != nil || !c.verifySignature(token, fields[0], fields[3]):
		return "", errors.New("invalid service token")
	case fields[1] != service:
		return "", fmt.Errorf("the address belongs to %s, not %s", service, fields[1])
	case time.Since(time.Unix(timestamp, 0)).Abs() > tokenWindow:
		return "", fmt.Errorf("the service token is expired or not yet valid; check the clocks of %s and %s", caller, service)
	}
	return caller, nil
}

func (c *Credentials) verifySignature(token, pubkey, signature string) bool {
	c.mu.Lock()
	cached := c.verified[token]
	c.mu.Unlock()
	if cached {
		return true
	}
	key, _ := hex.DecodeString(pubkey) // validated by New or Retire
	sig, err := hex.DecodeString(signature)
	if err != nil || !ed25519.Verify(key, []byte(strings.TrimSuffix(token, "."+signature)), sig) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.verified) >= maxVerified {
		clear(c.verified)
	}
	c.verified[token] = true
	return true
}
