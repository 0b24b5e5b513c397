// Package audit declares the actions of all services' audit records, and builds the records. In ingest, write
// one with txn.Tx.Audit.
//
// The audit log cannot be edited, so records hold only identifiers, enumerated values and numbers.
// They never hold free text, such as content, names or reasons, or secrets, such as invite codes.
package audit

import (
	"maps"
	"net/netip"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog/eventhash"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// Object is the target of an action, with optional details. Its methods return modified copies.
type Object struct {
	Type, ID string

	channel string
	details map[string]string
}

// Community refers to the record's own community.
func Community() Object { return Object{Type: "community"} }

// Clock refers to the time by which the relay deletes old data.
func Clock() Object { return Object{Type: "clock"} }

// Channel refers to the channel or conversation with the given h value.
func Channel(h string) Object { return Object{Type: "channel", ID: h, channel: h} }

// User refers to a user or agent.
func User(pubkey nostr.PubKey) Object { return Object{Type: "pubkey", ID: pubkey.String()} }

// Event refers to an event.
func Event(id nostr.ID) Object { return Object{Type: "event", ID: id.String()} }

// Host refers to a hostname.
func Host(host string) Object { return Object{Type: "host", ID: host} }

// Network refers to an IP prefix.
func Network(network netip.Prefix) Object { return Object{Type: "network", ID: network.String()} }

// In sets the channel in which the action took place.
func (o Object) In(h string) Object {
	o.channel = h
	return o
}

// With adds a detail, unless value is empty.
func (o Object) With(key, value string) Object {
	if value != "" {
		details := make(map[string]string, len(o.details)+1)
		maps.Copy(details, o.details)
		details[key] = value
		o.details = details
	}
	return o
}

// Until adds an expires_at detail in Unix seconds, if expiresAt is positive.
func (o Object) Until(expiresAt int64) Object {
	if expiresAt <= 0 {
		return o
	}
	return o.With("expires_at", strconv.FormatInt(expiresAt, 10))
}

// NewRecord builds a record. actor is zero if no key is responsible for the action, and cause is
// nil if no event requested it.
func NewRecord(
	community tenant.ID, actor nostr.PubKey, cause *nostr.Event, action Action, o Object,
) *busv1.AuditRecord {
	r := &busv1.AuditRecord{
		Community: int64(community), Action: string(action),
		ObjectType: o.Type, ObjectId: o.ID, Channel: o.channel, Details: o.details,
	}
	if actor != (nostr.PubKey{}) {
		r.Actor = actor[:]
	}
	if cause != nil {
		r.EventId = cause.ID[:]
		r.Details = o.With(eventhash.Detail, eventhash.Of(cause)).details
	}
	return r
}
