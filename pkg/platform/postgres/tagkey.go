package postgres

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// maxTagKey is the maximum length of a tag value that is stored verbatim, in bytes. It fits typical
// values such as addresses and stays well below the 2,704-byte limit for B-tree entries.
const maxTagKey = 200

// Prefixes of the keys that are not verbatim values.
const (
	digestPrefix = 0x01
	idPrefix     = 0x02
)

// TagKey returns the compact form of a tag value. The d columns of ingest.addresses and
// ingest.address_tombstones hold it, and commitlog.IndexKey hashes it.
//
//   - An event ID or public key in lowercase hex is stored as 0x02 followed by its 32 bytes.
//   - A value that is longer than 200 bytes, or starts with 0x01 or 0x02, is stored as 0x01
//     followed by its SHA-256, so the forms cannot collide.
//   - Any other value is stored verbatim.
//
// The SQL function ingest.tag_key computes the first form from the 32 bytes.
//
// The result is never nil, which would be SQL NULL.
func TagKey(value string) []byte {
	if len(value) == hex.EncodedLen(sha256.Size) && value == strings.ToLower(value) {
		if key, err := hex.AppendDecode([]byte{idPrefix}, []byte(value)); err == nil {
			return key
		}
	}
	if value == "" || (len(value) <= maxTagKey && value[0] != digestPrefix && value[0] != idPrefix) {
		return append([]byte{}, value...)
	}
	sum := sha256.Sum256([]byte(value))
	return append([]byte{digestPrefix}, sum[:]...)
}
