// Package subject builds and parses the names of all NATS subjects and buckets. Other
// packages must not construct these names themselves. On NATS, every subject except Keys and Inbox follows
// a Prefix.
package subject

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

// BucketPresence is the key-value bucket of online users.
const BucketPresence = "apiary-presence"

// Keys is the subject on which the replicas of every installation agree on their bus keys.
const Keys = "apiary.v2.keys"

// Prefix returns the start of an installation's subjects, given the namespace of its bus key.
func Prefix(namespace string) string { return "apiary.v2." + namespace + "." }

// Conceal replaces the part of a subject that contains a user's public key with the result of blind.
func Conceal(name string, blind func(string) string) string {
	if recipient, ok := strings.CutPrefix(name, pairingPrefix); ok {
		return pairingPrefix + blind(recipient)
	}
	return name
}

const (
	logPrefix       = "log."
	ephemeralPrefix = "eph."
	controlPrefix   = "control."
	huddlePrefix    = "huddle."
	pairingPrefix   = "pair."
	replicasPrefix  = "replicas."
	statusPrefix    = "status."
)

// Wildcards and subjects without a parameter.
const (
	// AllLogs matches Log of every community.
	AllLogs = logPrefix + "*"
	// AllEphemeral matches Ephemeral of every community.
	AllEphemeral = ephemeralPrefix + "*"
	// AllControl matches Control of every community.
	AllControl = controlPrefix + "*"
	// AllHuddles matches Huddle of every room.
	AllHuddles = huddlePrefix + ">"
	// AllHuddleAudio matches HuddleAudio of every room.
	AllHuddleAudio = huddlePrefix + "*.audio"
	// AllHuddleRosters matches HuddleRoster of every room.
	AllHuddleRosters = huddlePrefix + "*.roster"
	// AllPairing matches Pairing of every community and recipient. It is only for permissions.
	AllPairing = pairingPrefix + ">"
	// AllStatusRequests matches every StatusRequest.
	AllStatusRequests = statusPrefix + "*"
	// AllStatusReplies matches every StatusReply.
	AllStatusReplies = AllStatusRequests + ".reply"
	// Committed carries the busv1.Committed messages that wake commit log consumers.
	Committed = "committed"
	// Demand carries the messages of package demand, which say that a replica is serving people, or has committed.
	Demand = "demand"
	// LoginQueue carries the gateways' notices about users who log in or wait to.
	LoginQueue = "admission"
	// Presence carries the ingestv1.Announcements messages that tell gateways about changed statuses.
	Presence = "presence"
	// Tokens carries the busv1.TokenClaims messages with which gateways prevent the replay of reads.
	Tokens = "tokens"
	// Usage carries the reports of community quota usage.
	Usage = "usage"
)

// ErrSubject is wrapped by all parse errors.
var ErrSubject = errors.New("malformed subject")

// Inbox returns the prefix of a service's reply subjects. Separate inboxes let NATS keep one
// service from reading the messages that JetStream delivers to another.
func Inbox(service string) string { return "_INBOX." + service }

// Log returns the subject for a community's committed events, as busv1.LogBatch messages.
func Log(community tenant.ID) string { return logPrefix + community.String() }

// Ephemeral returns the subject for a community's ephemeral events, as busv1.EnvelopeBatch messages.
func Ephemeral(community tenant.ID) string { return ephemeralPrefix + community.String() }

// Control returns the subject for a community's revocations. They can be lost, so
// subscribers must also revalidate periodically.
func Control(community tenant.ID) string {
	return controlPrefix + community.String()
}

// Huddle matches HuddleAudio and HuddleRoster of a room. One subscription to both keeps them in order.
func Huddle(room string) string { return huddlePrefix + room + ".*" }

// HuddleAudio returns the subject for a room's audio. A payload is the sender's admission, as a 16-byte
// UUID, followed by the client's frame.
func HuddleAudio(room string) string { return huddlePrefix + room + ".audio" }

// HuddleRoster returns the subject for a room's busv1.HuddleRoster messages.
func HuddleRoster(room string) string { return huddlePrefix + room + ".roster" }

// Pairing returns the subject for the device pairing events (NIP-AB) addressed to a key.
func Pairing(community tenant.ID, recipient [32]byte) string {
	return pairingPrefix + community.String() + "." + hex.EncodeToString(recipient[:])
}

// Replicas returns the subject on which a service's replicas report to each other.
func Replicas(service string) string { return replicasPrefix + service }

// StatusRequest returns the subject for a status request to all replicas. id is a random token.
func StatusRequest(id string) string { return statusPrefix + id }

// StatusReply returns the subject for the replies to the given StatusRequest subject.
func StatusReply(request string) string { return request + ".reply" }

// PresenceKey returns the BucketPresence key for a user connected to a gateway. The gateway ID must
// satisfy ParseGateway.
func PresenceKey(community tenant.ID, pubkey [32]byte, gateway string) string {
	return community.String() + "." + hex.EncodeToString(pubkey[:]) + "." + gateway
}

// DeparturePrefix starts every DepartureKey.
const DeparturePrefix = "departed."

// DepartureKey returns the BucketPresence key with which a replica claims the announcement of the
// departure that the given entry caused.
func DepartureKey(epoch, revision uint64) string {
	return fmt.Sprintf("%s%d.%d", DeparturePrefix, epoch, revision)
}

// ParsePresenceKey is the inverse of PresenceKey.
func ParsePresenceKey(s string) (community tenant.ID, pubkey [32]byte, gateway string, err error) {
	number, rest, _ := strings.Cut(s, ".")
	digits, gateway, _ := strings.Cut(rest, ".")
	n, _ := strconv.ParseInt(number, 10, 64)
	community = tenant.ID(n)
	if len(digits) == hex.EncodedLen(len(pubkey)) {
		_, _ = hex.Decode(pubkey[:], []byte(digits)) // the comparison below catches invalid hex
	}
	// Accept only the canonical form.
	if _, err := ParseGateway(gateway); err != nil || community <= 0 || PresenceKey(community, pubkey, gateway) != s {
		return 0, [32]byte{}, "", fmt.Errorf("parse key %q: %w", s, ErrSubject)
	}
	return community, pubkey, gateway, nil
}

// ParseControl is the inverse of Control.
func ParseControl(s string) (tenant.ID, error) {
	digits, ok := strings.CutPrefix(s, controlPrefix)
	if ok {
		n, err := strconv.ParseInt(digits, 10, 64)
		// Accept only the canonical form of a positive ID.
		if err == nil && n > 0 && Control(tenant.ID(n)) == s {
			return tenant.ID(n), nil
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
