package config

import "log/slog"

const redacted = "redacted"

// Secret is a string that prints, logs and marshals as "redacted" unless it is empty. The zero
// value is empty.
type Secret struct{ value string }

// NewSecret wraps s.
func NewSecret(s string) Secret { return Secret{s} }

// Reveal returns the plaintext.
func (s Secret) Reveal() string { return s.value }

// IsSet reports whether the secret is not empty.
func (s Secret) IsSet() bool { return s.value != "" }

// String returns "redacted" or the empty string.
func (s Secret) String() string {
	if s.value == "" {
		return ""
	}
	return redacted
}

// GoString redacts the secret for the %#v verb.
func (s Secret) GoString() string { return "config.Secret(" + s.String() + ")" }

// LogValue redacts the secret in logs.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// MarshalText returns the redacted form.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText stores b as the plaintext.
func (s *Secret) UnmarshalText(b []byte) error {
	s.value = string(b)
	return nil
}
