// Package kind is the registry of event kinds. It defines each kind's name, storage class, channel
// scope, and read and write permissions.
//
// All services consult this registry: ingest to authorize writes (Sender, Scope), search and fanout
// to authorize reads (AudienceOf), and the gateway to validate filters (FilterRejection).
// services/docs/reference/kinds.md is generated from it. An unregistered kind has the storage class
// of its NIP-01 range and no further restrictions.
//
// NIP-29 allows any event in a channel, so an h tag also confines notes, articles and git events to
// that channel. Some other relays ignore the tag and make such events public. Apiary ignores it
// (see Global) only for per-author state and for events addressed to the relay or specific users.
//
// The registry is immutable and safe for concurrent use.
package kind
