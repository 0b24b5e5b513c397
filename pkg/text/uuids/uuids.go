// Package uuids derives UUIDs from other data, which the standard package uuid cannot do. The results are
// stored, so they must never change.
package uuids

import (
	"crypto/sha1" //nolint:gosec // RFC 9562 defines version 5 with SHA-1
	"slices"
	"uuid"
)

// NewV5 returns the version 5 UUID of name within namespace.
func NewV5(namespace uuid.UUID, name []byte) uuid.UUID {
	sum := sha1.Sum(slices.Concat(namespace[:], name)) //nolint:gosec // see the import
	return withVersion(uuid.UUID(sum[:]), 5)
}

// V4FromHash returns the version 4 UUID whose random bits come from hash.
func V4FromHash(hash [32]byte) uuid.UUID { return withVersion(uuid.UUID(hash[:]), 4) }

// Valid reports whether [uuid.Parse] accepts text.
func Valid(text string) bool {
	_, err := uuid.Parse(text)
	return err == nil
}

func withVersion(u uuid.UUID, version byte) uuid.UUID {
	u[6] = u[6]&0x0f | version<<4
	u[8] = u[8]&0x3f | 0x80 // the variant of RFC 9562
	return u
}
