package postgres

import "crypto/sha256"

// maxTagKey is the maximum length of a tag value that is stored verbatim, in bytes. It fits typical
// values such as IDs and stays well below the 2,704-byte limit for B-tree entries.
const maxTagKey = 200

// digestPrefix marks a key that is a hash of the value.
const digestPrefix = 0x01

// TagKey returns the event_tags.value column for a tag value. Values of up to 200 bytes are stored
// verbatim. Longer values, and values that start with 0x01, are stored as 0x01 followed by their
// SHA-256, so the two forms cannot collide. The result is never nil, which would be SQL NULL.
func TagKey(value string) []byte {
	if len(value) <= maxTagKey && (value == "" || value[0] != digestPrefix) {
		return append([]byte{}, value...)
	}
	sum := sha256.Sum256([]byte(value))
	return append([]byte{digestPrefix}, sum[:]...)
}
