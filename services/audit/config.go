package audit

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

// Config holds the audit.* settings.
type Config struct {
	SigningKey     config.Secret `help:"Secret for signing audit checkpoints, as 64 hex digits. Without it, database access is enough to forge checkpoints. The all-in-one generates one by default." placeholder:"HEX"`
	PreviousKeyID  string        `help:"ID of the key that --audit.signing-key replaces. Setting it starts a rotation. A replica that lacks it prints the ID, and exits." placeholder:"ID" advanced:""`
	Retention      time.Duration `help:"Age at which audit entries are deleted, at least 720h. 0 keeps them forever." default:"0s" min:"0"`
	VerifyInterval time.Duration `help:"Time between runs that verify all audit logs and apply the retention period." default:"24h" advanced:""`
}

// Validate reports all invalid settings.
func (c *Config) Validate() error {
	_, err := c.signingKey()
	if c.Retention > 0 && c.Retention < store.MinRetention {
		err = errors.Join(err, fmt.Errorf("retention must be 0 or at least %.0fh", store.MinRetention.Hours()))
	}
	return errors.Join(err, config.CheckRanges(c))
}

// signingKey decodes SigningKey. The result is empty if it is unset.
func (c *Config) signingKey() ([]byte, error) {
	key, err := hex.DecodeString(strings.TrimSpace(c.SigningKey.Reveal()))
	if err != nil || (c.SigningKey.IsSet() && len(key) != 32) {
		return nil, errors.New(`signing-key must be 64 hex digits; generate one with "openssl rand -hex 32"`)
	}
	return key, nil
}

// keyIDBytes is the length of a key's ID.
const keyIDBytes = 8

// KeyID returns the ID under which the database records a value of Config.SigningKey: the first 8
// bytes of the key's SHA-256 hash, in hex. It returns "" for the empty value.
func KeyID(signingKey string) (string, error) {
	key, err := (&Config{SigningKey: config.NewSecret(signingKey)}).signingKey()
	if err != nil || len(key) == 0 {
		return "", err
	}
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:keyIDBytes]), nil
}
