// Package subject builds and parses the names of all NATS streams, subjects and buckets. Other
// packages must not construct these names themselves.
package subject

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// JetStream stream names.
const (
	// StreamEvents keeps committed events on disk for 24 hours, one message per commit and partition.
	StreamEvents = "EVENTS"
	// StreamEphemeral keeps kinds 20000 to 29999 in memory for 60 seconds.
	StreamEphemeral = "EPHEMERAL"
)

// BucketPresence is the key-value bucket of online users.
const BucketPresence = "presence"

const (
	eventsPrefix    = "apiary.v1.ev."
	ephemeralPrefix = "apiary.v1.eph."
	controlPrefix   = "apiary.v1.control."
	pairingPrefix   = "apiary.v1.pair."
	statusPrefix    = "apiary.v1.status."
)

// Wildcards and subjects without a parameter.
const (
	// AllEvents matches Events of every partition.
	AllEvents = eventsPrefix + "*"
	// AllEphemeral matches Ephemeral of every partition.
	AllEphemeral = ephemeralPrefix + "*"
	// AllControl matches Control of every community.
	AllControl = controlPrefix + "*"
	// AllPairing matches Pairing of every community and recipient.
	AllPairing = pairingPrefix + ">"
	// AllStatusRequests matches every StatusRequest.
	AllStatusRequests = statusPrefix + "*"
	// AllStatusReplies matches every StatusReply.
	AllStatusReplies = AllStatusRequests + ".reply"
	// Committed carries empty notifications that wake commit log consumers.
	Committed = "apiary.v1.committed"
	// RolledBack carries the epoch, in decimal, in which StreamEphemeral reused sequence numbers.
	RolledBack = "apiary.v1.rolledback"
	// Usage carries the gateways' reports of community quota usage.
	Usage = "apiary.v1.usage"
)

// ErrSubject is wrapped by all parse errors.
var ErrSubject = errors.New("malformed subject")

// Inbox returns the prefix of a service's reply subjects. Separate inboxes let NATS keep one
// service from reading the messages that JetStream delivers to another.
func Inbox(service string) string { return "_INBOX." + service }

// Events returns the subject for a partition's committed events.
func Events(partition uint32) string {
	return eventsPrefix + strconv.FormatUint(uint64(partition), 10)
}

// Ephemeral returns the subject for a partition's ephemeral events.
func Ephemeral(partition uint32) string {
	return ephemeralPrefix + strconv.FormatUint(uint64(partition), 10)
}

// Control returns the subject for a community's revocations. It is not part of a stream, so
// subscribers must also revalidate periodically.
func Control(community int64) string {
	return controlPrefix + strconv.FormatInt(community, 10)
}

// Pairing returns the subject for the device pairing events (NIP-AB) addressed to a key. It is not
// part of a stream.
func Pairing(community int64, recipient [32]byte) string {
	return pairingPrefix + strconv.FormatInt(community, 10) + "." + hex.EncodeToString(recipient[:])
}

// StatusRequest returns the subject for a status request to all replicas. id is a random token.
func StatusRequest(id string) string { return statusPrefix + id }

// StatusReply returns the subject for the replies to the given StatusRequest subject.
func StatusReply(request string) string { return request + ".reply" }

// PresenceKey returns the BucketPresence key for a user connected to a gateway. The gateway ID must
// satisfy ParseGateway.
func PresenceKey(community int64, pubkey [32]byte, gateway string) string {
	return strconv.FormatInt(community, 10) + "." + hex.EncodeToString(pubkey[:]) + "." + gateway
}

// ParsePresenceKey is the inverse of PresenceKey.
func ParsePresenceKey(s string) (community int64, pubkey [32]byte, gateway string, err error) {
	number, rest, _ := strings.Cut(s, ".")
	digits, gateway, _ := strings.Cut(rest, ".")
	community, _ = strconv.ParseInt(number, 10, 64)
	if len(digits) == hex.EncodedLen(len(pubkey)) {
		_, _ = hex.Decode(pubkey[:], []byte(digits)) // the comparison below catches invalid hex
	}
	// Accept only the canonical form.
	if _, err := ParseGateway(gateway); err != nil || community <= 0 || PresenceKey(community, pubkey, gateway) != s {
		return 0, [32]byte{}, "", fmt.Errorf("parse key %q: %w", s, ErrSubject)
	}
	return community, pubkey, gateway, nil
}

// ParseEvents is the inverse of Events.
func ParseEvents(s string) (uint32, error) {
	return parsePartition(s, eventsPrefix)
}

// ParseEphemeral is the inverse of Ephemeral.
func ParseEphemeral(s string) (uint32, error) {
	return parsePartition(s, ephemeralPrefix)
}

// ParseControl is the inverse of Control.
func ParseControl(s string) (int64, error) {
	digits, ok := strings.CutPrefix(s, controlPrefix)
	if ok {
		n, err := strconv.ParseInt(digits, 10, 64)
		// Accept only the canonical form of a positive ID.
		if err == nil && n > 0 && Control(n) == s {
			return n, nil
		}
	}
	return 0, fmt.Errorf("parse subject %q: %w", s, ErrSubject)
}

// maxGateway is the maximum length of a gateway ID in bytes.
const maxGateway = 64

// ParseGateway returns s if it is a valid gateway ID: 1 to 64 ASCII letters and digits.
func ParseGateway(s string) (string, error) {
	invalid := func(r rune) bool { return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') }
	if s == "" || len(s) > maxGateway || strings.ContainsFunc(s, invalid) {
		return "", fmt.Errorf("parse gateway %q: %w", s, ErrSubject)
	}
	return s, nil
}

func parsePartition(s, prefix string) (uint32, error) {
	digits, ok := strings.CutPrefix(s, prefix)
	if ok {
		n, err := strconv.ParseUint(digits, 10, 32)
		if err == nil && strconv.FormatUint(n, 10) == digits {
			return uint32(n), nil
		}
	}
	return 0, fmt.Errorf("parse subject %q: %w", s, ErrSubject)
}
